/** Updates with canaries: the wait, the old version meanwhile, promotion, rollback, failures and further changes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { readinessOf } from '../../../../../src/manager/planning/dependencies/readiness.ts';
import { endpointOf } from '../../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { forecastChange } from '../../../../../src/manager/planning/forecast/forecast.ts';
import { demandOf } from '../../../../../src/manager/admission/quotas/demand.ts';
import { startPromotion } from '../../../../../src/manager/planning/update/canary-changes.ts';
import { startUpdate } from '../../../../../src/manager/planning/update/start.ts';
import type { CanaryConfig } from '../../../../../src/model/canary/config.ts';
import { ownerOf } from '../../../../../src/model/canary/endpoints.ts';
import { awaitsPromotion, canaryCount, isCanary } from '../../../../../src/model/canary/status.ts';
import { defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import type { UpdateConfig } from '../../../../../src/model/spec.ts';
import { taskSpecsInUse } from '../../../../../src/model/status/dependency-status.ts';
import { FakeCluster, withImage } from '../../../../support/fakes/cluster.ts';

const MINUTE_MS = 60_000;

/** Three tasks of `app`, and the ready canaries of `v2`. */
function withCanaries(
  canary: CanaryConfig = { replicas: 1 },
  update: Partial<UpdateConfig> = {},
  seed = 1,
): FakeCluster {
  const cluster = new FakeCluster({ seed });
  cluster.create({
    mode: { kind: 'replicated', replicas: 3 },
    update: { ...defaultUpdateConfig, ...update },
    canary,
  });
  cluster.fate = (task) => (imageOf(task) === 'bad' ? 'failed' : 'run');
  cluster.settle();
  cluster.updateImage('v2');
  cluster.advance(MINUTE_MS);
  return cluster;
}

const imageOf = (task: Task): string => task.spec.container.image;
const images = (cluster: FakeCluster): string => cluster.up().map(imageOf).toSorted().join(' ');
const tasksOf = (cluster: FakeCluster, image: string): Task[] =>
  cluster.up().filter((task) => imageOf(task) === image);
const idsOf = (cluster: FakeCluster, image: string): string[] =>
  tasksOf(cluster, image)
    .map(({ id }) => id)
    .toSorted();

function crash(cluster: FakeCluster, image: string): void {
  cluster.report(tasksOf(cluster, image)[0] ?? assert.fail(`no task of ${image}`), 'failed');
  cluster.advance(MINUTE_MS);
}

function promote(cluster: FakeCluster): void {
  const promoted = startPromotion(cluster.service());
  assert.ok(promoted.ok, JSON.stringify(promoted));
  cluster.setService(promoted.value);
}

function refusal(cluster: FakeCluster): string {
  const promoted = startPromotion(cluster.service());
  return promoted.ok ? '' : promoted.reason;
}

test('a promotion keeps the canaries running and rolls the rest, also under a new leader', () => {
  const cluster = withCanaries();
  cluster.failOver();
  cluster.advance(60 * MINUTE_MS);
  assert.equal(images(cluster), 'app app app v2');
  const [canary = ''] = idsOf(cluster, 'v2');
  promote(cluster);
  cluster.failOver();
  cluster.advance(MINUTE_MS);
  assert.equal(images(cluster), 'v2 v2 v2');
  assert.ok(idsOf(cluster, 'v2').includes(canary));
  assert.deepEqual(
    cluster
      .up()
      .map(({ slot }) => slot)
      .toSorted((a, b) => a - b),
    [1, 2, 3],
  );
  assert.equal(cluster.service().updateStatus?.state, 'completed');
  assert.match(refusal(cluster), /has no canaries that wait/);
});

test('a promotion is refused until the canaries have been up for the monitor period', () => {
  const cluster = withCanaries();
  cluster.updateImage('v3');
  cluster.advance(defaultUpdateConfig.monitorMs - 1);
  assert.match(refusal(cluster), /are not ready/);
  cluster.advance(1);
  assert.equal(refusal(cluster), '');
});

test('blue-green switches all traffic in one entry', () => {
  const cluster = withCanaries({ replicas: 'all', weight: 0 });
  const serving = (): string =>
    cluster
      .tasks()
      .filter((task) => endpointOf(cluster.store, task)?.serviceId === 'svc')
      .map(imageOf)
      .join(' ');
  const seen = new Set([serving()]);
  cluster.afterApply = () => seen.add(serving());
  const green = idsOf(cluster, 'v2');
  promote(cluster);
  cluster.advance(MINUTE_MS);
  assert.deepEqual([...seen], ['app app app', 'v2 v2 v2']);
  assert.deepEqual(idsOf(cluster, 'v2'), green);
});

test('an old task that crashes, is drained or is added by scaling gets the old spec', () => {
  const cluster = withCanaries();
  const canary = tasksOf(cluster, 'v2')[0] as Task;
  cluster.report(tasksOf(cluster, 'app').find(({ slot }) => slot === canary.slot) as Task, 'failed');
  cluster.setNode(canary.nodeId === 'n1' ? 'n2' : 'n1', 'ready', 'drain');
  cluster.scale(4);
  cluster.advance(MINUTE_MS);
  assert.equal(images(cluster), 'app app app app v2');
  assert.deepEqual(idsOf(cluster, 'v2'), [canary.id]);
  assert.deepEqual(
    taskSpecsInUse(cluster.service()).map(({ container }) => container.image),
    ['v2', 'app'],
  );
});

test('a rollback after changes of weight and scale restarts no old task, and the canaries never join them', () => {
  const cluster = withCanaries({ replicas: 1, weight: 10 });
  const [canary] = tasksOf(cluster, 'v2') as [Task];
  cluster.scale(2);
  cluster.update((spec) => ({ ...spec, canary: { replicas: 1, weight: 50 } }));
  cluster.advance(MINUTE_MS);
  assert.deepEqual(idsOf(cluster, 'v2'), [canary.id]);
  const endpoint = endpointOf(cluster.store, canary) ?? assert.fail();
  assert.deepEqual([endpoint.canary, ownerOf(endpoint)], [true, 'svc']);
  const old = idsOf(cluster, 'app');
  cluster.afterApply = () => {
    for (const task of tasksOf(cluster, 'v2'))
      assert.notEqual(endpointOf(cluster.store, task)?.serviceId, 'svc');
  };
  cluster.rollback();
  cluster.advance(MINUTE_MS);
  assert.equal(images(cluster), 'app app');
  assert.deepEqual(idsOf(cluster, 'app'), old);
  assert.equal(cluster.service().updateStatus?.state, 'rollback_completed');
});

test('a second update replaces the canaries and keeps the stable spec to return to', () => {
  const cluster = withCanaries({ replicas: 2 });
  cluster.updateImage('v3');
  cluster.advance(MINUTE_MS);
  assert.equal(images(cluster), 'app app app v3 v3');
  cluster.rollback();
  cluster.advance(MINUTE_MS);
  assert.equal(images(cluster), 'app app app');
});

test('an update to the stable spec ends the canaries, and turning them off promotes them', () => {
  const back = withCanaries();
  const old = idsOf(back, 'app');
  back.updateImage('app');
  back.advance(MINUTE_MS);
  assert.deepEqual([images(back), idsOf(back, 'app')], ['app app app', old]);
  const off = withCanaries();
  off.update(({ canary: _off, ...spec }) => spec);
  off.advance(MINUTE_MS);
  assert.equal(images(off), 'v2 v2 v2');
  assert.equal(off.service().previousSpec?.task.container.image, 'app');
});

test('a canary that fails long after its start is handled by the failure action', () => {
  const rolledBack = withCanaries({ replicas: 1 }, { failureAction: 'rollback' });
  const old = idsOf(rolledBack, 'app');
  crash(rolledBack, 'v2');
  assert.deepEqual([images(rolledBack), idsOf(rolledBack, 'app')], ['app app app', old]);
  assert.equal(rolledBack.service().updateStatus?.state, 'rollback_completed');

  const paused = withCanaries();
  crash(paused, 'v2');
  assert.equal(images(paused), 'app app app');
  assert.match(refusal(paused), /its update is paused/);
  paused.update((spec) => spec);
  paused.advance(MINUTE_MS);
  assert.deepEqual([images(paused), refusal(paused)], ['app app app v2', '']);
});

test('the failures of replacements count towards the ratio, and ignored ones leave a bounded history', () => {
  const tolerant = withCanaries({ replicas: 2 }, { maxFailureRatio: 0.5 });
  crash(tolerant, 'v2');
  assert.equal(refusal(tolerant), '');
  tolerant.report(
    tasksOf(tolerant, 'v2').find(({ origin, delayedStart }) => origin ?? delayedStart) as Task,
    'failed',
  );
  tolerant.settle();
  assert.equal(tolerant.service().updateStatus?.state, 'paused');

  const continued = withCanaries({ replicas: 1 }, { failureAction: 'continue' });
  continued.updateImage('bad');
  continued.advance(10 * MINUTE_MS);
  assert.equal(images(continued), 'app app app');
  assert.ok(continued.tasks().length <= 3 + 5, `${continued.tasks().length} tasks`);
});

test('an update that would change how the old tasks are reached is refused', () => {
  const cluster = withCanaries();
  const routes = [{ scheme: 'http', host: 'a.test', path: '/', targetPort: 80 }] as const;
  assert.throws(() => cluster.update((spec) => ({ ...spec, routes })), /an update that routes to a new port/);
});

test('quotas count canaries, dependants need not wait for the promotion, and a dry run shows them', () => {
  const cluster = withCanaries({ replicas: 2 });
  assert.equal(demandOf(cluster.store, cluster.service()).charged.tasks, 5);
  assert.equal(readinessOf(cluster.store, cluster.service(), 'healthy', cluster.nowMs).state, 'ready');
  promote(cluster);
  cluster.advance(MINUTE_MS);
  const service = cluster.service();
  assert.equal(demandOf(cluster.store, service).charged.tasks, 3);
  const object = startUpdate(service, withImage(service.spec, 'v3'), cluster.nowMs);
  const change = { kind: 'update', table: 'service', object, expect: service.meta.version } as const;
  const outcome = forecastChange(cluster.store, [change], { nowMs: cluster.nowMs, random: seededRandom(9) });
  assert.deepEqual(
    outcome.kind === 'forecast' && outcome.forecast.moves.map(({ kind, name }) => `${kind} ${name}`),
    ['create svc.1 (canary)', 'create svc.2 (canary)'],
  );
});

test('under random changes and faults, only canaries run an unpromoted spec, and the service converges', () => {
  for (let seed = 1; seed <= 150; seed++) {
    const random = seededRandom(seed);
    const below = (count: number): number => random.uint32() % count;
    const pick = <T>(...values: readonly T[]): T => values[below(values.length)] as T;
    const update = {
      order: pick('stop-first', 'start-first'),
      failureAction: pick('pause', 'continue', 'rollback'),
    } as const;
    const cluster = withCanaries({ replicas: pick<1 | 2 | 'all'>(1, 2, 'all') }, update, seed);
    const accepted = new Set(['app']);
    const accept = (): unknown => accepted.add(cluster.service().spec.task.container.image);
    cluster.afterApply = () => {
      const service = cluster.service();
      // A rollback of a rollback has no canaries.
      if (service.canaryStatus?.state === 'promoted' || service.updateStatus?.state === 'rollback_started')
        accept();
      // Nor has an update at zero.
      if (
        !awaitsPromotion(service) &&
        service.spec.mode.kind === 'replicated' &&
        service.spec.mode.replicas === 0
      )
        accept();
      for (const task of cluster.active())
        assert.ok(isCanary(service, task) || accepted.has(imageOf(task)), `seed ${seed}: ${imageOf(task)}`);
    };
    let version = 2;
    const steps: readonly (() => unknown)[] = [
      () => cluster.updateImage(`v${++version}`),
      () => cluster.scale(below(5)),
      () => cluster.update((spec) => ({ ...spec, canary: { replicas: 1 + below(3), weight: below(100) } })),
      () => refusal(cluster) === '' && promote(cluster),
      () => cluster.service().previousSpec !== undefined && cluster.rollback(),
      () => cluster.up().length > 0 && cluster.report(pick(...cluster.up()), 'failed'),
      () => cluster.setNode(pick('n1', 'n2'), pick('ready', 'down'), pick('active', 'drain')),
      () => cluster.failOver(),
    ];
    for (let step = 0; step < 25; step++) {
      pick(...steps)();
      pick<() => unknown>(
        () => cluster.advance(MINUTE_MS),
        () => cluster.settle(),
        () => cluster.turn(),
      )();
    }
    cluster.advance(5 * MINUTE_MS);
    cluster.update((spec) => spec);
    cluster.advance(5 * MINUTE_MS);
    const { spec } = cluster.service();
    const replicas = spec.mode.kind === 'replicated' ? spec.mode.replicas : 0;
    if (awaitsPromotion(cluster.service())) {
      assert.equal(cluster.up().length, replicas + canaryCount(spec), `seed ${seed}`);
      promote(cluster);
      cluster.advance(5 * MINUTE_MS);
    }
    assert.deepEqual(
      cluster.active().map(imageOf),
      Array(replicas).fill(spec.task.container.image),
      `seed ${seed}`,
    );
  }
});

test('a drain asks the budget before it stops the canary of a paused trial', () => {
  for (const maxUnavailable of [0, 3]) {
    const cluster = withCanaries();
    cluster.update((spec) => ({ ...spec, disruptionBudget: { maxUnavailable } }));
    cluster.advance(MINUTE_MS);
    const { updateStatus = assert.fail(), ...service } = cluster.service();
    cluster.setService({ ...service, updateStatus: { ...updateStatus, state: 'paused' } });
    cluster.fate = (task) => (imageOf(task) === 'app' ? 'rejected' : 'run');
    for (const task of tasksOf(cluster, 'app')) cluster.report(task, 'failed');
    cluster.setNode(tasksOf(cluster, 'v2')[0]?.nodeId ?? assert.fail(), 'ready', 'drain');
    cluster.advance(MINUTE_MS);
    assert.equal(images(cluster), maxUnavailable === 0 ? 'v2' : '');
  }
});
