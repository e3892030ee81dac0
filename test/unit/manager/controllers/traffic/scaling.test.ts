/** Scaling by traffic and to zero: the autoscaler with the real counters of two routers. */
import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { ROUTES_LEVEL } from '../../../../../src/base/feature-level.ts';
import { silentLogger } from '../../../../../src/base/log.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { Traffic } from '../../../../../src/ingress/traffic/traffic.ts';
import { Autoscaler } from '../../../../../src/manager/controllers/autoscaling/autoscaler.ts';
import { TRAFFIC_INTERVAL_MS } from '../../../../../src/manager/planning/orchestrator/autoscale.ts';
import { TrafficSampler } from '../../../../../src/manager/controllers/traffic/sampler.ts';
import { STACK_LABEL } from '../../../../../src/model/objects.ts';
import type { AutoscaleConfig } from '../../../../../src/model/spec.ts';
import { aNode, aService, aServiceSpec, aTask } from '../../../../support/fixtures/builders.ts';
import { MemoryLog } from '../../../../support/fixtures/manager.ts';

const route = { scheme: 'http', host: 'a.test', path: '/', targetPort: 80 } as const;
const routedServices = new Map([['web', { id: 'web', name: 'web', stack: '', routes: [route] }]]);

function setUp(t: TestContext, config: Partial<AutoscaleConfig>, replicas: number, taskState = 'running') {
  const clock = new ManualClock(1_000_000);
  const log = new MemoryLog();
  const create = (table: string, object: object) => log.apply([{ kind: 'create', table, object }]);
  const change = (table: string, id: string, over: object) => {
    const before = log.store.get(table, id);
    log.apply([{ kind: 'update', table, object: { ...before, ...over }, expect: before.meta.version }]);
  };
  const autoscale = { min: 1, max: 10, shrinkAfterMs: 30_000, ...config };
  const mode = { kind: 'replicated', replicas };
  const spec = aServiceSpec('web', { autoscale, mode, routes: [route], labels: { [STACK_LABEL]: 'shop' } });
  create('service', aService('web', { spec }));
  create('task', aTask('t', 'web', taskState, { slot: 1, nodeId: 'n1' }));
  const routers: Record<string, Traffic> = {};
  const restart = (id: string): void => {
    routers[id] = new Traffic({ clock });
    routers[id].update({ routedServices });
  };
  for (const id of ['n1', 'n2']) {
    create('node', { ...aNode(id), description: { ...aNode(id).description, featureLevel: ROUTES_LEVEL } });
    restart(id);
  }
  /** Replaces the answer of `n2`. */
  const state = { answer: null as (() => unknown) | null, calls: 0 };
  const connectionOf = (id: string) => ({
    call: async (method: string, ids: string[]) => {
      if (method === 'worker.stats') return [];
      state.calls++;
      return id === 'n2' && state.answer !== null
        ? state.answer()
        : routers[id].services(ids, method === 'worker.traffic');
    },
  });
  const dependencies = {
    view: log.store,
    proposer: log,
    clock,
    random: seededRandom(1),
    log: silentLogger,
    connectionOf,
  };
  const scaler = new Autoscaler(dependencies);
  log.onApplied = (changes) => scaler.changed(changes);
  t.after(() => scaler.stop());
  const meter = (id: string) => routers[id].meterOf(route);
  /** Lets time pass with `rps` requests a second at each router. */
  const run = async (seconds: number, rps = 0): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      clock.advance(500);
      for (let i = 0; i < 2 * rps; i++) {
        meter(i < rps ? 'n1' : 'n2').admit();
        meter(i < rps ? 'n1' : 'n2').end(200, 0, true);
      }
      clock.advance(500);
      await setImmediate();
    }
  };
  const web = () => log.store.get('service', 'web');
  const count = (): number => web().spec.mode.replicas;
  return { log, create, change, state, scaler, dependencies, restart, meter, run, web, count };
}

const POLL = TRAFFIC_INTERVAL_MS / 1_000;

it('scales up by the sum of the routers within one poll, and down after the window', async (t) => {
  const { run, web, count } = setUp(t, { rps: 100 }, 1);
  await run(1 + POLL, 150);
  assert.deepEqual([count(), web().autoscaleStatus.reason], [3, 'rps 300 (target 100)']);
  await run(25, 10);
  assert.equal(count(), 3);
  await run(120);
  assert.equal(count(), 1);
});

it('scales by open requests, but not while no task runs', async (t) => {
  for (const [taskState, expected] of [
    ['running', 4],
    ['starting', 1],
  ]) {
    const { run, meter, count } = setUp(t, { concurrency: 5 }, 1, taskState);
    for (let i = 0; i < 20; i++) meter('n1').admit();
    await run(1 + POLL);
    assert.equal(count(), expected);
  }
});

it('does not scale down by traffic while the CPU usage is unknown', async (t) => {
  const { run, count } = setUp(t, { rps: 100, cpu: { amount: 1e9 } }, 4);
  await run(120);
  assert.equal(count(), 4);
});

for (const [name, answer] of Object.entries({
  'does not answer': () => Promise.reject(new Error('timeout')),
  'does not know the service': () => [],
  'sends nonsense': () => [{ serviceId: 'web', requests: Number.NaN }],
})) {
  it(`scales up but not down while a router ${name}, until it is down`, async (t) => {
    const { run, state, count, scaler, change } = setUp(t, { min: 0, rps: 10, idleAfterMs: 9_000 }, 1);
    state.answer = answer;
    await run(1 + POLL, 30);
    await run(120);
    assert.equal(count(), 3);
    assert.match(scaler.views().get('web').held, /not every router has reported/);
    change('node', 'n2', { status: { ...aNode('n2').status, state: 'down' } });
    await run(POLL);
    assert.equal(count(), 0);
  });
}

it('goes to zero only after the idle time without an open request, and then polls nothing', async (t) => {
  const { run, meter, count, web, state, restart } = setUp(t, { min: 0, rps: 100, idleAfterMs: 200_000 }, 2);
  meter('n2').admit();
  await run(400);
  assert.equal(count(), 1);
  meter('n2').end(101, 0, true);
  await run(190);
  // The new process does not know what the old one served after the last poll.
  restart('n1');
  await run(195);
  assert.equal(count(), 1);
  await run(5 + POLL);
  assert.deepEqual([count(), web().autoscaleStatus.reason], [0, 'no request for 3 min']);
  const { calls } = state;
  await run(30);
  assert.equal(state.calls, calls);
});

it('stays above zero while its task starts, during an update, and while canaries wait', async (t) => {
  const config = { min: 0, max: 1, idleAfterMs: 9_000 };
  const starting = setUp(t, config, 1, 'starting');
  await starting.run(60);
  assert.equal(starting.count(), 1);
  const { run, change, count } = setUp(t, config, 1);
  change('service', 'web', { updateStatus: { state: 'updating', startedAt: 1, message: '' } });
  await run(60);
  change('service', 'web', { canaryStatus: { state: 'ready' } });
  await run(60);
  change('service', 'web', { updateStatus: undefined, canaryStatus: undefined });
  await run(8);
  assert.equal(count(), 1);
  await run(2 * POLL);
  assert.equal(count(), 0);
});

it('wakes with one entry for many requests, and gives the service its idle time again', async (t) => {
  const { log, run, scaler, web, count } = setUp(t, { min: 0, max: 1, idleAfterMs: 9_000 }, 1);
  await run(20);
  const entries = log.batches.length;
  await Promise.all([scaler.wake(['web', 'web', 'unknown']), scaler.wake(['web'])]);
  await scaler.wake(['web']);
  assert.deepEqual([count(), web().autoscaleStatus.reason], [1, 'a request arrived']);
  assert.equal(log.batches.length, entries + 1);
  await run(8);
  assert.equal(count(), 1);
  await run(20);
  assert.equal(count(), 0);
});

it('does not wake a service that a user has stopped', async (t) => {
  const { scaler, change, web, count } = setUp(t, { min: 0, max: 1 }, 0);
  change('service', 'web', { spec: { ...web().spec, autoscale: undefined } });
  await scaler.wake(['web']);
  assert.equal(count(), 0);
});

it('wakes only within the quota, and names it meanwhile', async (t) => {
  const { log, create, run, scaler, web, count } = setUp(t, { min: 0, max: 1 }, 0);
  create('quota', { id: 'shop', meta: web().meta, limits: { tasks: 0 } });
  await scaler.wake(['web']);
  await run(10);
  assert.deepEqual([count(), scaler.views().get('web').conditions[0].reason], [0, 'Quota']);
  log.apply([{ kind: 'delete', table: 'quota', id: 'shop', expect: null }]);
  await run(POLL);
  assert.equal(count(), 1);
});

it('samples each response once, across a missed poll and a restart', async (t) => {
  const { dependencies, meter, state, restart } = setUp(t, { cpu: { amount: 1e9 } }, 1);
  const sampler = new TrafficSampler(dependencies);
  const next = async () => {
    meter('n2').responded(true, 500, 1);
    const { canary, isComplete } = (await sampler.sample(['web'], t.signal)).get('web');
    return [canary.errors, isComplete];
  };
  assert.deepEqual(
    [await next(), await next()],
    [
      [0, false],
      [1, true],
    ],
  );
  state.answer = () => null;
  assert.deepEqual(await next(), [0, false]);
  state.answer = null;
  assert.deepEqual(await next(), [2, true]);
  restart('n2');
  assert.deepEqual(
    [await next(), await next()],
    [
      [1, false],
      [1, true],
    ],
  );
});
