/** Frameworks beside services: who gets resources, and what a framework that misbehaves can harm. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  OFFER_TIMEOUT_MS,
  REFUSE_MIN_MS,
} from '../../../../../src/manager/controllers/frameworks/allocation/allocator.ts';
import { subscribe } from '../../../../../src/manager/controllers/frameworks/subscribe.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import {
  CALL_ITEMS_MAX,
  EVENTS_QUEUED_MAX,
  FRAMEWORK_HEARTBEAT_MS,
  FRAMEWORK_TASKS_MAX,
  LAUNCHES_PER_ACCEPT_MAX,
  STREAM_STALL_MS,
} from '../../../../../src/model/frameworks/limits.ts';
import type { ServiceId } from '../../../../../src/model/ids.ts';
import { target } from '../../../../support/fixtures/stack-cluster.ts';
import { aLaunch, bedOf, type FrameworkBed } from '../../../../support/frameworks.ts';

async function createWeb(bed: FrameworkBed, cpus: number, more: object = {}): Promise<void> {
  await bed.call('service.create', { spec: { ...aLaunch('web', cpus), ...more } });
}

const stateOfWeb = (bed: FrameworkBed): string =>
  bed
    .tasksOf('web')
    .map(({ status }) => status.state)
    .join();

describe('a service', () => {
  it('takes offered resources, and an accept that crosses the rescission launches nothing', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    const offerIds = [...f.offers.keys()];
    await createWeb(bed, 3);
    assert.deepEqual([stateOfWeb(bed), f.offeredCpus], ['assigned', 1]);
    await f.call('accept', { offerIds, launches: [aLaunch('a', 4)] });
    assert.deepEqual([await f.drain(), bed.store.count('task')], [['a lost invalid-offer'], 1]);
  });

  it('wins against an accept that is being committed', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    const { promise, resolve } = Promise.withResolvers<void>();
    bed.log.before = async (actions) => {
      if (actions.some((action) => 'object' in action && 'launch' in action.object)) await promise;
    };
    const accepting = f.accept([aLaunch('a', 4)]);
    await createWeb(bed, 3);
    await f.call('reconcile', { names: ['a'] });
    assert.deepEqual(await f.drain(), ['a starting']);
    await assert.rejects(f.call('kill', { name: 'a' }), /is being launched/);
    resolve();
    await accepting;
    assert.deepEqual(await f.drain(), ['a starting', 'a lost unschedulable']);
    await bed.pass(REFUSE_MIN_MS);
    assert.deepEqual([stateOfWeb(bed), f.offeredCpus], ['assigned', 1]);
  });

  it('that is pending gets freed resources before they are offered', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    await f.accept([aLaunch('a', 4)]);
    await createWeb(bed, 3, { preemption: 'never' });
    const seen = f.events.length;
    await bed.report('f_a', 'complete');
    const offers = f.events.slice(seen).flatMap((event) => (event.kind === 'offers' ? event.offers : []));
    assert.deepEqual(
      [stateOfWeb(bed), offers.map(({ resources }) => resources.nanoCpus).filter(Boolean)],
      ['assigned', [1e9]],
    );
  });

  it("preempts a framework's tasks, whose room is not offered meanwhile", async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    await f.accept([aLaunch('a', 2), aLaunch('b', 2)]);
    await f.drain();
    await createWeb(bed, 3);
    await bed.report('f_a', 'shutdown');
    assert.deepEqual([stateOfWeb(bed), f.offeredCpus], ['pending', 0]);
    await bed.report('f_b', 'shutdown');
    assert.deepEqual(await f.drain(), ['a killed preempted', 'b killed preempted']);
    assert.deepEqual([stateOfWeb(bed), f.offeredCpus], ['assigned', 1]);
  });
});

it("deployments of a framework's stack neither remove nor record its tasks", async (t) => {
  const bed = bedOf(t);
  const f = await bed.subscribe();
  await f.accept([aLaunch('a')]);
  for (const image of ['one', 'two'])
    await bed.call('stack.apply', {
      ...target(`services: {scheduler: {image: ${image}}}`, {}, 'f'),
      prune: true,
      digest: null,
    });
  await bed.call('stack.apply', { stack: 'f', definition: null, revision: 1, prune: true, digest: null });
  assert.equal(bed.tasksOf('f_a')[0]?.desiredState, 'running');
  assert.deepEqual(
    (await bed.call('stack.history', { stack: 'f' })).map(({ services }) => services),
    [1, 1, 1],
  );
  assert.deepEqual((await bed.call('stack.inspect', { stack: 'f' })).drifted, []);
  await bed.call('stack.remove', { stack: 'f' });
  await bed.report('f_a', 'shutdown');
  assert.deepEqual(await f.drain(), ['a starting', 'a killed removed']);
});

it('offers go to the role with the lowest share by weight', async (t) => {
  const bed = bedOf(t);
  await bed.call('framework.set-weight', { role: 'b', weight: 3 });
  const all = [
    await bed.subscribe({ name: 'a', roles: ['a'] }),
    await bed.subscribe({ name: 'b', roles: ['b'] }),
  ];
  for (let n = 0; n < 8; n++)
    await all.find(({ offeredCpus }) => offeredCpus > 0)?.accept([aLaunch(`t${n}`, 0.5)]);
  assert.deepEqual(
    (await bed.call('framework.list', {})).map(({ tasks }) => tasks),
    [2, 6],
  );
  assert.deepEqual((await bed.call('framework.roles', {})).at(-1), {
    role: 'b',
    weight: 3,
    frameworks: ['b'],
  });
});

describe('a framework that', () => {
  it('hoards offers loses them to others, and delays no service', async (t) => {
    const bed = bedOf(t);
    const hoarder = await bed.subscribe();
    const other = await bed.subscribe({ name: 'g' });
    await bed.pass(OFFER_TIMEOUT_MS);
    assert.deepEqual([hoarder.offeredCpus, other.offeredCpus], [0, 4]);
    await createWeb(bed, 4);
    assert.equal(stateOfWeb(bed), 'assigned');
  });

  it('launches what cannot be scheduled waits for its next offer, even if it revives', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    await f.accept([aLaunch('a', 4, { placement: { constraints: ['node.role==manager'] } })]);
    assert.ok((await f.drain()).includes('a lost unschedulable'));
    await f.call('revive');
    await bed.pass(REFUSE_MIN_MS - 1);
    assert.equal(f.offeredCpus, 0);
    await bed.pass(1);
    assert.equal(f.offeredCpus, 4);
  });

  it('accepts twice launches once', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    const offerIds = [...f.offers.keys()];
    await Promise.all(
      ['a', 'a', 'b'].map((name) => f.call('accept', { offerIds, launches: [aLaunch(name)] })),
    );
    assert.deepEqual((await f.drain()).sort(), [
      'a error duplicate-name',
      'a starting',
      'b lost invalid-offer',
    ]);
    assert.equal(bed.store.count('task'), 1);
  });

  it('asks for more than was offered launches nothing', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    await f.accept([aLaunch('a', 3), aLaunch('b', 2)]);
    assert.deepEqual(
      [await f.drain(), bed.store.count('service')],
      [['a error exceeds-offer', 'b error exceeds-offer'], 0],
    );
  });

  it('sends invalid launches gets a status for each, and the valid one runs', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    const invalid: readonly (readonly [unknown, RegExp])[] = [
      [{ name: 'a' }, /must be objects/],
      [aLaunch('b c'), /cannot be a DNS name/],
      [aLaunch('c', 1, { resources: {} }), /reservations: must say/],
      [aLaunch('d', 1, { networks: [{ target: 'none-such' }] }), /network none-such not found/],
      [{ ...aLaunch('e'), priority: 5 }, /has no priority/],
      [{ name: 'f', task: { restart: {} } }, /runs once/],
      [{ ...aLaunch('g'), ports: [null] }, /list of objects/],
      [{ ...aLaunch('h'), registryAuth: '!' }, /invalid registryAuth/],
      [aLaunch('i', 1, { container: { image: 'alpine', stopGraceMs: 1e9 } }), /stopGraceMs/],
      [
        aLaunch('j', 1, {
          placement: { affinities: [{ kind: 'anti-affinity', service: 'web', required: true }] },
        }),
        /omit them/,
      ],
    ];
    await f.accept([...invalid.map(([launch]) => launch), aLaunch('ok')]);
    const statuses = f.take();
    for (const [index, [, message]] of invalid.entries()) {
      assert.equal(statuses[index]?.reason, 'invalid-launch');
      assert.match(statuses[index]?.message ?? '', message);
    }
    assert.deepEqual([statuses.at(-1)?.state, bed.store.count('service'), f.offeredCpus], ['starting', 1, 3]);
  });

  it('sends malformed calls is refused, and keeps its offers', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    const offerIds = [...f.offers.keys()];
    const tooMany = Array.from({ length: LAUNCHES_PER_ACCEPT_MAX + 1 }, (_, n) => aLaunch(`t${n}`));
    for (const params of [
      { launches: [null] },
      { launches: tooMany },
      { launches: [], refuseMs: -1 },
      { launches: [], offerIds: [1] },
    ])
      await assert.rejects(f.call('accept', { offerIds, ...params }), { code: 'INVALID_ARGUMENT' });
    for (const params of [
      { name: 'a_b' },
      { name: 'a', roles: [] },
      { name: 'a', roles: [1] },
      { name: 'a', failoverTimeoutMs: -1 },
    ])
      await assert.rejects(bed.subscribe(params), { code: 'INVALID_ARGUMENT' });
    await assert.rejects(bed.call('framework.set-weight', { role: 'a', weight: 0 }), {
      code: 'INVALID_ARGUMENT',
    });
    await f.accept([aLaunch('a')]);
    assert.deepEqual(await f.drain(), ['a starting']);
  });

  it('never acknowledges holds no resources, and launches nothing beyond its limit', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    await f.accept([aLaunch('a')]);
    await bed.report('f_a', 'complete');
    const ended = bed.store.byName('service', 'f_a') ?? assert.fail();
    const copies = Array.from({ length: FRAMEWORK_TASKS_MAX - 1 }, (_, n): Action => {
      const launch = { ...(ended.launch ?? assert.fail()), name: `t${n}`, taskId: `t${n}` as never };
      const object = { ...ended, id: `s${n}` as ServiceId, spec: { ...ended.spec, name: `f_t${n}` }, launch };
      return { kind: 'create', table: 'service', object };
    });
    while (copies.length > 0) bed.log.apply(copies.splice(0, 500));
    await bed.settle();
    assert.deepEqual([f.take().length, f.offeredCpus], [FRAMEWORK_TASKS_MAX, 4]);
    await f.accept([aLaunch('b')]);
    assert.match(f.take()[0]?.message ?? '', /at most 10000 tasks whose end it has not acknowledged/);
    await createWeb(bed, 4);
    assert.equal(stateOfWeb(bed), 'assigned');
  });

  it('does not read its stream is disconnected, after a time or when too much waits', async (t) => {
    const bed = bedOf(t);
    const stalled = await subscribe(bed.context, { name: 'f' });
    await bed.settle();
    await bed.pass(STREAM_STALL_MS + FRAMEWORK_HEARTBEAT_MS);
    await assert.rejects(stalled.next(), { code: 'RESOURCE_EXHAUSTED' });
    assert.equal((await bed.call('framework.inspect', { ref: 'f' })).isConnected, false);

    const flooded = await subscribe(bed.context, { name: 'f' });
    const { frameworkId, streamId } = (await flooded.next()) as { frameworkId: string; streamId: string };
    const names = Array.from({ length: CALL_ITEMS_MAX }, String);
    for (let sent = 0; sent < EVENTS_QUEUED_MAX; sent += names.length)
      await bed.call('framework.reconcile', { frameworkId, streamId, names });
    await assert.rejects(flooded.next(), { code: 'RESOURCE_EXHAUSTED' });
    assert.equal((await bed.subscribe({ name: 'g' })).offeredCpus, 4);
  });
});
