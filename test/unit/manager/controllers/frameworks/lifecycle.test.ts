/** Streams, launches, statuses and failovers of frameworks that behave. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { clusterMetrics } from '../../../../../src/manager/api/cluster-metrics.ts';
import {
  ENDED_TASKS_KEPT,
  FRAMEWORK_HEARTBEAT_MS,
  RESUBSCRIBE_GRACE_MS,
  STATUS_RETRY_MS,
} from '../../../../../src/model/frameworks/limits.ts';
import { aLaunch, bedOf, statusText } from '../../../../support/frameworks.ts';

const HOUR_MS = 3_600_000;

describe('a subscription', () => {
  it('begins with its ids, is offered each node, and gets heartbeats', async (t) => {
    const bed = bedOf(t, 2);
    await bed.changeNode('n2', ({ spec }) => ({ spec: { ...spec, labels: { zone: 'b' } } }));
    const f = await bed.subscribe();
    assert.deepEqual(f.events[0], { kind: 'subscribed', ...f.ref, heartbeatMs: FRAMEWORK_HEARTBEAT_MS });
    assert.deepEqual(
      [...f.offers.values()].map(({ hostname, attributes, resources }) => [
        hostname,
        attributes,
        resources.nanoCpus,
      ]),
      [
        ['n1', {}, 4e9],
        ['n2', { zone: 'b' }, 4e9],
      ],
    );
    await bed.pass(FRAMEWORK_HEARTBEAT_MS);
    assert.deepEqual(f.events.at(-1), { kind: 'heartbeat' });
  });

  it('ends the older stream, whose id and offers are then refused', async (t) => {
    const bed = bedOf(t);
    const old = await bed.subscribe();
    const f = await bed.subscribe();
    old.subscription.close(true);
    assert.deepEqual([old.ended?.code, f.ref.frameworkId], ['CONFLICT', old.ref.frameworkId]);
    await assert.rejects(old.call('revive'), { code: 'FAILED_PRECONDITION', details: { reason: 'stream' } });
    await f.call('accept', { offerIds: [...old.offers.keys()], launches: [aLaunch('a')] });
    assert.deepEqual([await f.drain(), f.offeredCpus], [['a lost invalid-offer'], 4]);
  });

  it('is refused below feature level 7', async (t) => {
    await assert.rejects(bedOf(t, 1, 6).subscribe(), /a framework needs feature level 7/);
  });

  it('gets no offers while suppressed, and declined ones again when revived', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    await f.call('suppress');
    await f.call('decline', { offerIds: [...f.offers.keys()], refuseMs: HOUR_MS });
    f.offers.clear();
    await bed.pass(2 * HOUR_MS);
    assert.equal(f.offeredCpus, 0);
    await f.call('revive');
    assert.equal(f.offeredCpus, 4);
  });

  it('loses the offers of a node that is paused or tainted', async (t) => {
    const bed = bedOf(t, 2);
    const f = await bed.subscribe();
    await bed.changeNode('n1', ({ spec }) => ({ spec: { ...spec, availability: 'pause' } }));
    await bed.changeNode('n2', ({ spec }) => ({
      spec: { ...spec, taints: [{ key: 'k', value: '', effect: 'no-schedule' }] },
    }));
    assert.equal(f.offers.size, 0);
  });
});

describe('a launch', () => {
  it('runs once on the offered node, and its resources are offered again without delay', async (t) => {
    const bed = bedOf(t, 2);
    const f = await bed.subscribe();
    await f.accept([aLaunch('a', 3)], 'n2');
    assert.deepEqual(
      bed.tasksOf('f_a').map(({ nodeId, status }) => [nodeId, status.state]),
      [['n2', 'assigned']],
    );
    assert.equal(f.offeredCpus, 5);
    const { tasks, dominantShare } = await bed.call('framework.inspect', { ref: 'f' });
    assert.deepEqual([tasks, dominantShare], [1, 3 / 8]);
    await bed.report('f_a', 'failed', { error: 'boom', container: { containerId: '', pid: 0, exitCode: 3 } });
    assert.equal(f.offeredCpus, 8);
    await f.call('acknowledge', { uuids: f.take().map(({ uuid }) => uuid) });
    assert.partialDeepStrictEqual(f.take(), [{ state: 'failed', message: 'boom', exitCode: 3 }]);
    await bed.pass(HOUR_MS);
    assert.equal(bed.tasksOf('f_a').length, 1);
    const { conditions } = await bed.call('service.inspect', { ref: 'f_a' });
    assert.equal(conditions?.[0].message, 'has ended: failed');
  });

  it('has its statuses repeated, in order, until each is acknowledged', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    await f.accept([aLaunch('a')]);
    for (const healthy of [false, true, false, true]) await bed.report('f_a', 'running', { healthy });
    await bed.report('f_a', 'complete');
    const counts = [];
    for (let period = 0; period < 4; period++) {
      counts.push(f.take().map(statusText).join());
      await bed.pass(STATUS_RETRY_MS);
    }
    assert.deepEqual(counts, ['a starting', 'a starting', '', 'a starting']);
    await bed.pass(3 * STATUS_RETRY_MS);
    assert.deepEqual(await f.drain(), ['a starting', 'a running', 'a finished']);
    await bed.pass(HOUR_MS);
    assert.deepEqual(f.take(), []);
  });

  it('says why it was stopped, and is never replaced', async (t) => {
    const bed = bedOf(t, 4);
    const f = await bed.subscribe();
    await f.accept([
      aLaunch('a'),
      aLaunch('b'),
      aLaunch('c', 1, { placement: { constraints: ['node.role==manager'] } }),
    ]);
    for (const node of ['n2', 'n3', 'n4']) await f.accept([aLaunch(node)], node);
    assert.ok((await f.drain()).includes('c lost unschedulable'));
    await f.call('kill', { name: 'a' });
    await bed.call('service.remove', { ref: 'f_b' });
    await bed.changeNode('n2', ({ spec }) => ({ spec: { ...spec, availability: 'drain' } }));
    assert.deepEqual(f.take(), []);
    for (const name of ['a', 'b', 'n2']) {
      assert.notEqual(bed.tasksOf(`f_${name}`)[0]?.desiredState, 'running');
      await bed.report(`f_${name}`, 'shutdown');
    }
    await bed.changeNode('n3', ({ status }) => ({ status: { ...status, state: 'down' } }));
    bed.log.apply([{ kind: 'delete', table: 'node', id: 'n4', expect: null }]);
    await f.call('kill', { name: 'other' });
    assert.deepEqual((await f.drain()).sort(), [
      'a killed requested',
      'b killed removed',
      'n2 killed node-drained',
      'n3 lost node-lost',
      'n4 lost node-lost',
      'other lost unknown-task',
    ]);
    assert.deepEqual(
      [...bed.store.all('task')].filter(({ desiredState }) => desiredState === 'running'),
      [],
    );
  });

  it('is reconciled by name or with all others, without uuids', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    await f.accept([aLaunch('a'), aLaunch('b')]);
    await bed.report('f_b', 'running');
    await f.drain();
    await f.call('reconcile', { names: ['b', 'x'] });
    await f.call('reconcile');
    const statuses = f.take();
    assert.deepEqual(statuses.map(statusText), [
      'b running',
      'x lost unknown-task',
      'a starting',
      'b running',
    ]);
    assert.ok(statuses.every(({ uuid }) => uuid === undefined));
  });

  it('is kept for its logs among the last few, and gives its name to the next', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe();
    for (const name of [...Array.from({ length: ENDED_TASKS_KEPT + 2 }, (_, n) => `t${n}`), 't5']) {
      await f.accept([aLaunch(name)]);
      await bed.report(`f_${name}`, 'complete');
      assert.deepEqual(await f.drain(), [`${name} starting`, `${name} finished`]);
    }
    assert.deepEqual(
      [bed.store.count('service'), bed.store.count('task')],
      [ENDED_TASKS_KEPT, ENDED_TASKS_KEPT],
    );
    assert.deepEqual(
      ['f_t1', 'f_t2'].map((name) => bed.tasksOf(name).length),
      [0, 1],
    );
  });

  it("is in its framework's metrics, and not in those of services", async (t) => {
    const bed = bedOf(t);
    await (await bed.subscribe()).accept([aLaunch('a')]);
    assert.partialDeepStrictEqual(bed.context.frameworks.metrics(), {
      swarmd_framework_tasks: [[1, 'f']],
      swarmd_framework_dominant_share: [[0.25, 'f']],
      swarmd_framework_unacknowledged_tasks: [[1, 'f']],
    });
    assert.deepEqual(clusterMetrics(bed.store, new Map()).swarmd_service_desired_tasks, []);
  });

  it('cannot be scaled or updated as a service', async (t) => {
    const bed = bedOf(t);
    await (await bed.subscribe()).accept([aLaunch('a')]);
    const { spec, meta } = await bed.call('service.inspect', { ref: 'f_a' });
    const update = {
      ref: 'f_a',
      version: meta.version,
      spec: { ...spec, mode: { kind: 'replicated', replicas: 2 } },
    };
    await assert.rejects(
      bed.call('service.update', update),
      /is a task of a framework and cannot be changed/,
    );
  });
});

describe('failover', () => {
  it('of the leader loses no terminal status, even of a removed service, and repeats no acknowledged one', async (t) => {
    const bed = bedOf(t);
    const old = await bed.subscribe();
    await old.accept(['a', 'b', 'c', 'd'].map((name) => aLaunch(name)));
    await bed.report('f_a', 'complete');
    await old.drain();
    await bed.report('f_b', 'complete');
    await bed.call('service.remove', { ref: 'f_b' });
    await bed.failOver();
    assert.equal(old.ended?.code, 'UNAVAILABLE');
    await bed.report('f_c', 'failed');
    await bed.pass(RESUBSCRIBE_GRACE_MS - 1);
    const f = await bed.subscribe({ name: 'f', frameworkId: old.ref.frameworkId });
    assert.deepEqual((await f.drain()).sort(), ['b finished', 'c failed', 'd starting']);
    assert.deepEqual([f.offeredCpus, bed.store.count('service')], [3, 3]);
  });

  it('of the framework keeps its tasks for the timeout, across leaders, and then spends its id', async (t) => {
    const bed = bedOf(t);
    const f = await bed.subscribe({ name: 'f', failoverTimeoutMs: HOUR_MS });
    await f.accept([aLaunch('a')]);
    f.subscription.close(true);
    await bed.settle();
    const other = await bed.subscribe({ name: 'g' });
    assert.equal(other.offeredCpus, 3);
    await bed.pass(HOUR_MS / 2);
    await bed.failOver();
    await bed.pass(HOUR_MS / 2 - 1);
    assert.equal(bed.tasksOf('f_a')[0]?.desiredState, 'running');
    await bed.pass(1);
    await bed.report('f_a', 'shutdown');
    assert.deepEqual([bed.store.count('framework'), bed.store.count('service')], [0, 0]);
    await assert.rejects(bed.subscribe({ name: 'f', frameworkId: f.ref.frameworkId }), { code: 'NOT_FOUND' });
  });

  it('without a timeout removes a framework that leaves, but not one whose manager does', async (t) => {
    const bed = bedOf(t);
    (await bed.subscribe({ name: 'left' })).subscription.close(true);
    (await bed.subscribe({ name: 'cut' })).subscription.close(false);
    await bed.settle();
    assert.partialDeepStrictEqual(await bed.call('framework.list', {}), [
      { name: 'cut', isConnected: false },
    ]);
    assert.equal(bed.store.count('framework'), 1);
    await bed.pass(RESUBSCRIBE_GRACE_MS);
    assert.equal(bed.store.count('framework'), 0);
    const { records } = await bed.call('audit.list', {});
    assert.equal(records.filter(({ operation }) => operation === 'framework.remove').length, 2);
  });
});

it('a teardown ends the stream and removes every task, acknowledged or not', async (t) => {
  const bed = bedOf(t);
  const f = await bed.subscribe();
  await f.accept([aLaunch('a'), aLaunch('b')]);
  await bed.report('f_a', 'complete');
  await f.call('teardown');
  await bed.report('f_b', 'shutdown');
  assert.deepEqual([f.ended?.code, bed.store.count('service'), bed.store.count('task')], ['NOT_FOUND', 0, 0]);
  assert.equal((await bed.subscribe()).offeredCpus, 4);
});
