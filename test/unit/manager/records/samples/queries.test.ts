/** What rounds add up to, and who may read it. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { sharedUsageSamples } from '../../../../../src/manager/records/samples/core/query.ts';
import { OWN_CALLER } from '../../../../../src/model/access/caller.ts';
import { aTaskSpec } from '../../../../support/fixtures/builders.ts';
import { change, restart, SampledCluster, SHOP_VIEWER, START_MS } from './sampled-cluster.ts';

const CLUSTER = { kind: 'cluster' } as const;
const WEB = { kind: 'service', id: 'web' } as const;
const NODE = { kind: 'node', id: 'a' } as const;
const DAY_MS = 86_400_000;

describe('usage', () => {
  it('sums tasks by service, stack, node and cluster', () => {
    const cluster = new SampledCluster();
    cluster.run();
    const scopes = [{ kind: 'task', id: 'web2' }, WEB, { kind: 'stack', name: 'bank' }, NODE, CLUSTER];
    const totals = scopes.map((scope) => Object.values(cluster.usage(scope).total).flat());
    assert.deepEqual(totals, [
      [2, 200, 10, 20, 0],
      [3, 300, 20, 40, 0],
      [4, 50, null, null, 0],
      [5, 150, 10, 20, 0],
      [7, 350, 20, 40, 0],
    ]);
    const { startMs, stepMs, points, capacity } = cluster.usage(CLUSTER);
    assert.deepEqual([startMs, stepMs, points], [START_MS, 15_000, 1]);
    assert.deepEqual(capacity, { cpu: 8, memoryBytes: 16e9 });
  });

  it('has a gap, not a lower sum, while a node is silent or no round runs', () => {
    const cluster = new SampledCluster();
    cluster.run();
    cluster.run(1, { silent: ['b'] });
    cluster.log.nowMs += 15_000;
    cluster.run();
    assert.deepEqual(cluster.usage(WEB).total.cpu, [3, null, null, 3]);
    assert.deepEqual(cluster.usage(NODE).total.cpu, [5, 5, null, 5]);
  });

  it('shares an answer until the next step, but not with a caller that has stack patterns', () => {
    const cluster = new SampledCluster();
    const { store, log } = cluster;
    const ask = (caller = OWN_CALLER) =>
      sharedUsageSamples(
        { store, view: log.store, caller, nowMs: log.nowMs, isStored: true },
        { scope: CLUSTER },
      );
    const step = cluster.measure();
    assert.equal(ask().total.cpu.at(-1), null);
    store.add(step, log.nowMs);
    assert.equal(ask(), ask());
    assert.deepEqual([ask().total.cpu.at(-1), ask(SHOP_VIEWER).total.cpu.at(-1)], [7, 3]);
  });

  it('ranks members by CPU or memory', () => {
    const cluster = new SampledCluster();
    cluster.run(2);
    const largest = (rankBy: string) => cluster.usage(NODE, { members: 1, rankBy });
    assert.deepEqual([largest('cpu').members[0].name, largest('memory').members[0].name], ['db.1', 'web.1']);
    assert.deepEqual([largest('cpu').members.length, largest('cpu').memberCount], [1, 2]);
  });

  it('has a limit only where every task has one', () => {
    const cluster = new SampledCluster();
    const { log } = cluster;
    const resources = { limits: { memoryBytes: 500 }, reservations: { nanoCpus: 5e8 } };
    const limited = { spec: aTaskSpec({ resources }) };
    cluster.log.apply(['web1', 'web2'].map((id) => change(log, 'task', id, limited)));
    cluster.run();
    const [web, all] = [cluster.usage(WEB), cluster.usage(CLUSTER)];
    assert.deepEqual([web.limit, web.reserved], [{ memoryBytes: 1_000 }, { cpu: 1 }]);
    assert.deepEqual([all.limit, all.reserved], [{}, { cpu: 1 }]);
  });

  it('averages a coarse step over the known rounds, and sums its restarts', () => {
    const cluster = new SampledCluster();
    cluster.run(5);
    cluster.run(10, { silent: ['b'] });
    restart(cluster.log, 'web1', 'web3');
    restart(cluster.log, 'web3', 'web4');
    cluster.run(5, { usage: { web4: [3, 100, 0, 0] } });
    cluster.run(2);
    assert.ok(cluster.store.get([1, START_MS]));
    const { stepMs, points, total, members } = cluster.usage(WEB, { rangeMs: DAY_MS, members: 9 });
    assert.deepEqual([stepMs, points], [300_000, 288]);
    // The last point has not been rolled up yet.
    assert.deepEqual(total.cpu.slice(-3), [null, 4, 3]);
    assert.deepEqual(total.restarts.slice(-3), [null, 2, 0]);
    assert.deepEqual(Object.fromEntries(members.map(({ id, cpu }) => [id, cpu.at(-2)])), {
      web1: 0.75,
      web2: 2,
      web3: null,
      web4: 0.75,
    });
    const week = cluster.usage(WEB, { rangeMs: 7 * DAY_MS });
    assert.deepEqual([week.points, week.total.restarts.at(-1)], [336, 2]);
  });
});

describe('restarts and deployments', () => {
  it('counts the replacement of an ended task by its origin, and no move off a drained node', () => {
    const cluster = new SampledCluster();
    cluster.log.apply([{ kind: 'raise-level', level: 4 }]);
    const origin = { taskId: 'web1', nodeId: 'a' };
    restart(cluster.log, 'web1', 'web3', {
      origin: { ...origin, kind: 'ended', state: 'failed', error: '' },
    });
    restart(cluster.log, 'db1', 'db2', { origin: { ...origin, kind: 'node-drained' } });
    cluster.run();
    for (const scope of [CLUSTER, NODE, WEB, { kind: 'stack', name: 'shop' }, { kind: 'task', id: 'web1' }])
      assert.deepEqual(cluster.usage(scope).total.restarts, [1], scope.kind);
  });

  for (const isLate of [false, true]) {
    it(`counts once what two leaders counted, if the earlier step arrives ${isLate ? 'last' : 'first'}`, () => {
      const cluster = new SampledCluster();
      restart(cluster.log, 'web1', 'web3');
      const steps = [cluster.measure(), cluster.measure()];
      for (const step of isLate ? steps.reverse() : steps) cluster.store.add(step, cluster.log.nowMs);
      assert.deepEqual(cluster.usage(WEB).total.restarts, [0, 1]);
    });
  }

  it('marks updates and rollbacks, but no scaling', () => {
    const cluster = new SampledCluster();
    const { log } = cluster;
    const { spec } = log.store.get('service', 'web');
    const task = { ...spec.task, container: { ...spec.task.container, image: 'web:2' } };
    const updateStatus = { state: 'rollback_started', startedAt: 1, message: '' };
    for (const over of [
      { specVersion: 2, spec: { ...spec, mode: { kind: 'replicated', replicas: 9 } } },
      { specVersion: 3, spec: { ...spec, task } },
      { specVersion: 4, spec, updateStatus },
    ])
      log.apply([change(log, 'service', 'web', over)]);
    cluster.run();
    const mark = { atMs: START_MS, serviceId: 'web', name: 'web' };
    assert.deepEqual(cluster.usage(CLUSTER).deployments, [
      { ...mark, kind: 'update' },
      { ...mark, kind: 'rollback' },
    ]);
    assert.deepEqual(cluster.usage({ kind: 'stack', name: 'bank' }).deployments, []);
  });
});

describe('traffic', () => {
  const fast = ['web', 'shop.test/', [0, 90, 0, 0, 0, 0, 0, 0, 0]] as const;
  const slow = ['web', 'shop.test/', [2, 0, 0, 0, 0, 10, 0, 0, 0]] as const;
  const api = ['web', 'shop.test/api', [0, 5, 0, 0, 0, 0, 0, 0, 0]] as const;

  it('takes percentiles from the merged histograms of all routers', () => {
    const cluster = new SampledCluster();
    cluster.run(1, { routes: { a: [fast, api], b: [slow] } });
    const one = cluster.traffic({ serviceId: 'web', route: 'shop.test/' });
    assert.deepEqual(
      [one.requestsPerSecond, one.errorsPerSecond, one.p50Ms, one.p95Ms, one.p99Ms].flat(),
      [100, 2, 2.778, 625, 925],
    );
    assert.deepEqual(cluster.traffic({ serviceId: 'web' }).requestsPerSecond, [105]);
  });

  it('is zero without requests, and unknown without the router that had them', () => {
    const cluster = new SampledCluster();
    cluster.run(1, { routes: {} });
    cluster.run(1, { routes: { a: [fast] } });
    cluster.run(1, { routes: {}, silent: ['a'] });
    cluster.run(1, { routes: {}, silent: ['a'] });
    cluster.run(1, { routes: {} });
    const { requestsPerSecond, p50Ms } = cluster.traffic({ serviceId: 'web' });
    assert.deepEqual(requestsPerSecond, [0, 90, null, null, 0]);
    assert.deepEqual(p50Ms, [null, 2.5, null, null, null]);
  });

  it('ignores routes that no service has', () => {
    const invented = [
      ['web', 'other.test/', fast[2]],
      ['absent', 'shop.test/', fast[2]],
    ];
    assert.equal(new SampledCluster().measure({ routes: { a: invented } }).tables.routes.keys.length, 0);
  });
});

describe('a caller with stack patterns', () => {
  it('gets totals and members of its own stacks alone', () => {
    const cluster = new SampledCluster();
    restart(cluster.log, 'db1', 'db2');
    cluster.run();
    const seen = [CLUSTER, NODE].map((scope) => {
      const { total, members, notices } = cluster.usage(scope, { members: 9 }, SHOP_VIEWER);
      return [
        total.cpu,
        total.restarts,
        members.map(({ name }) => name),
        notices.map(({ kind }) => kind),
      ].flat();
    });
    assert.deepEqual(seen, [
      [3, 0, 'web', 'partial'],
      [1, 0, 'web.1', 'partial'],
    ]);
  });

  it('reads nothing of a team that had the name of its stack', () => {
    const cluster = new SampledCluster();
    const { log } = cluster;
    cluster.run();
    log.apply([
      ...['web1', 'web2'].map((id) => change(log, 'task', id, null)),
      change(log, 'service', 'web', null),
    ]);
    const heir = { ...SHOP_VIEWER, tenures: [{ pattern: 'shop', at: log.nowMs + 1 }] };
    const seen = [SHOP_VIEWER, heir].map((caller) => {
      const { total, members } = cluster.usage({ kind: 'stack', name: 'shop' }, { members: 9 }, caller);
      return [total.cpu, members.length, cluster.usage(CLUSTER, {}, caller).total.cpu].flat();
    });
    assert.deepEqual(seen, [
      [3, 1, 3],
      [null, 0, null],
    ]);
    assert.throws(() => cluster.traffic({ serviceId: 'web' }, heir), { code: 'PERMISSION_DENIED' });
  });

  it("reads its own removed objects, and never a neighbour's", () => {
    const cluster = new SampledCluster();
    const { log } = cluster;
    cluster.run();
    for (const isRemoved of [false, true]) {
      if (isRemoved) {
        log.apply(['web1', 'web2', 'db1'].map((id) => change(log, 'task', id, null)));
        log.apply(['web', 'db'].map((id) => change(log, 'service', id, null)));
      }
      assert.equal(log.store.count('service'), isRemoved ? 0 : 2);
      assert.deepEqual(cluster.usage({ kind: 'task', id: 'web2' }, {}, SHOP_VIEWER).total.cpu, [2]);
      assert.deepEqual(cluster.usage(WEB, {}, SHOP_VIEWER).total.cpu, [3]);
      const denied = { code: 'PERMISSION_DENIED' };
      for (const scope of [
        { kind: 'task', id: 'db1' },
        { kind: 'task', id: 'absent' },
        { kind: 'service', id: 'db' },
        { kind: 'stack', name: 'bank' },
      ])
        assert.throws(() => cluster.usage(scope, {}, SHOP_VIEWER), denied);
      assert.throws(() => cluster.traffic({ serviceId: 'db' }, SHOP_VIEWER), denied);
    }
  });
});
