/** What the API stores to begin an update or a rollback, and which tasks then count as dirty. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { deepEqual } from '../../../../../src/base/deep-equal.ts';
import { dirtyCheck } from '../../../../../src/manager/planning/update/dirty.ts';
import {
  automaticRollback,
  startRollback,
  startUpdate,
} from '../../../../../src/manager/planning/update/start.ts';
import type { Service, UpdateState } from '../../../../../src/model/objects.ts';
import { isUpToDate } from '../../../../../src/model/task-currency.ts';
import type { PortConfig, ServiceSpec, TaskSpec } from '../../../../../src/model/spec.ts';
import { withImage } from '../../../../support/fakes/cluster.ts';
import { makeNode, makeService, makeStore, makeTask, NOW_MS } from '../../../../support/fixtures/planner.ts';

const service = makeService('svc');
const next: ServiceSpec = withImage(service.spec, 'next');

function inState(state: UpdateState): Service {
  return { ...service, updateStatus: { state, startedAt: NOW_MS, message: 'm', slots: 2 } };
}

test('an update keeps the former spec, bumps the version and clears the status of the one before', () => {
  const updated = startUpdate(inState('updating'), next, NOW_MS + 5);
  assert.deepEqual(updated.spec, next);
  assert.deepEqual(updated.previousSpec, service.spec);
  assert.equal(updated.specVersion, 2);
  assert.equal(updated.previousSpecVersion, 1);
  assert.equal('updateStatus' in updated, false);
});

test('after a change of only the replica count, an autoscaled service rolls back to the spec before its last update', () => {
  const first: ServiceSpec = {
    ...service.spec,
    mode: { kind: 'replicated', replicas: 2 },
    autoscale: { min: 1, max: 9, shrinkAfterMs: 300_000 },
  };
  const second = withImage(first, 'next');
  const updated = startUpdate({ ...service, spec: first }, second, NOW_MS);
  const scaled = startUpdate(updated, { ...second, mode: { kind: 'replicated', replicas: 5 } }, NOW_MS);
  assert.deepEqual(scaled.spec.mode, { kind: 'replicated', replicas: 5 });
  assert.equal(scaled.specVersion, 3);
  const back = startRollback(scaled, NOW_MS);
  assert.ok(back.ok);
  assert.deepEqual(back.value.spec, { ...first, mode: { kind: 'replicated', replicas: 5 } });
  const never = startUpdate({ ...service, spec: first }, { ...first, mode: scaled.spec.mode }, NOW_MS);
  assert.equal(startRollback(never, NOW_MS).ok, false);
});

test('the same spec changes nothing, whether its update is in progress or done', () => {
  const copy = structuredClone(service.spec);
  assert.equal(startUpdate(service, copy, NOW_MS), service);
  for (const state of ['updating', 'completed', 'rollback_started', 'rollback_completed'] as const) {
    const before = inState(state);
    assert.equal(startUpdate(before, copy, NOW_MS), before, state);
  }
});

test('the same spec resumes a paused update and keeps its rollback target', () => {
  const paused = { ...inState('paused'), previousSpec: next };
  const resumed = startUpdate(paused, service.spec, NOW_MS);
  assert.equal(resumed.updateStatus, undefined);
  assert.deepEqual(resumed.previousSpec, next);
  assert.equal(resumed.specVersion, service.specVersion);
});

test('the same spec resumes a paused rollback as a rollback', () => {
  const resumed = startUpdate(inState('rollback_paused'), service.spec, NOW_MS);
  assert.equal(resumed.updateStatus?.state, 'rollback_started');
  assert.ok((resumed.updateStatus?.startedAt ?? 0) > NOW_MS, 'its tasks are told from the ones before');
});

test('a job runs again at every update, also with the same spec', () => {
  const mode = { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } as const;
  const job = makeService('job', { spec: { mode } });
  const again = startUpdate(job, job.spec, NOW_MS);
  assert.equal(again.jobIteration, 1);
  const changed = startUpdate(again, withImage(job.spec, 'x'), NOW_MS);
  assert.equal(changed.jobIteration, 2);
});

test('a manual rollback swaps the two specs, twice leads back', () => {
  const updated = startUpdate(service, next, NOW_MS);
  const back = startRollback(updated, NOW_MS);
  assert.ok(back.ok);
  assert.deepEqual(back.value.spec, service.spec);
  assert.deepEqual(back.value.previousSpec, next);
  assert.equal(back.value.specVersion, 3, 'a version is never used twice');
  assert.deepEqual(back.value.updateStatus, {
    state: 'rollback_started',
    startedAt: NOW_MS,
    message: 'manually requested rollback',
  });
  const forward = startRollback(back.value, NOW_MS);
  assert.ok(forward.ok);
  assert.deepEqual(forward.value.spec, next);
  assert.ok((forward.value.updateStatus?.startedAt ?? 0) > NOW_MS);
});

test('without a previous spec a rollback is refused', () => {
  const refused = startRollback(service, NOW_MS);
  assert.equal(refused.ok, false);
  assert.match(refused.ok ? '' : refused.reason, /svc does not have a previous spec/);
  assert.equal(automaticRollback(service, 't', NOW_MS), null);
});

test('an automatic rollback leaves nothing to roll back to', () => {
  const rolledBack = automaticRollback(startUpdate(service, next, NOW_MS), 't1', NOW_MS + 1);
  assert.deepEqual(rolledBack?.spec, service.spec);
  assert.equal(rolledBack === null || 'previousSpec' in rolledBack, false);
  assert.equal(
    rolledBack?.updateStatus?.message,
    'update rolled back due to failure or early termination of task t1',
  );
});

/** The spec with one published port, and how it is changed. */
function published(spec: ServiceSpec, change: Partial<PortConfig> = {}): ServiceSpec {
  const port = { protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'ingress' } as const;
  return { ...spec, endpoint: { mode: 'vip', ports: [{ ...port, ...change }] } };
}

test('another published port changes no task, unless it is one of the task’s own', () => {
  const host = { publishMode: 'host' } as const;
  const cases: readonly [string, Partial<PortConfig>, (spec: ServiceSpec) => ServiceSpec, boolean][] = [
    ['its number', {}, (spec) => published(spec, { publishedPort: 9090 }), false],
    [
      'one more for the same target',
      {},
      (spec) => {
        const ports = [9090, 8080].flatMap(
          (publishedPort) => published(spec, { publishedPort }).endpoint.ports,
        );
        return { ...spec, endpoint: { ...spec.endpoint, ports } };
      },
      false,
    ],
    [
      'who is sent where',
      {},
      (spec) => ({ ...spec, endpoint: { ...spec.endpoint, sessionAffinity: 'client-ip' } }),
      false,
    ],
    ['its number on the node', host, (spec) => published(spec, { ...host, publishedPort: 9090 }), true],
    ['its mode', {}, (spec) => published(spec, host), true],
    ['its target', {}, (spec) => published(spec, { targetPort: 81 }), true],
    ['none any more', {}, (spec) => ({ ...spec, endpoint: { mode: 'vip', ports: [] } }), true],
  ];
  for (const [title, before, change, dirty] of cases) {
    const old = { ...service, spec: published(service.spec, before) };
    const updated = startUpdate(old, change(old.spec), NOW_MS);
    assert.equal(updated.specVersion, 2, title);
    const task = makeTask('t', { node: 'n', spec: old.spec.task, endpointSpec: old.spec.endpoint });
    const store = makeStore({ nodes: [makeNode('n')], services: [updated], tasks: [task] });
    assert.equal(dirtyCheck(store, updated)(task), dirty, title);
    assert.equal(isUpToDate(updated, task), !dirty, title);
  }
});

const changes: readonly [string, (spec: ServiceSpec) => ServiceSpec, boolean][] = [
  ['the image', (spec) => withImage(spec, 'next'), true],
  ['a forced update', (spec) => ({ ...spec, task: { ...spec.task, forceUpdate: 1 } }), true],
  ['the number of replicas', (spec) => ({ ...spec, mode: { kind: 'replicated', replicas: 9 } }), false],
  ['service labels', (spec) => ({ ...spec, labels: { a: 'b' } }), false],
  ['the update config', (spec) => ({ ...spec, update: { ...spec.update, parallelism: 7 } }), false],
  ['the endpoint mode', (spec) => ({ ...spec, endpoint: { ...spec.endpoint, mode: 'dnsrr' } }), true],
  [
    'a published port',
    (spec) => ({
      ...spec,
      endpoint: {
        mode: 'vip',
        ports: [{ protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'ingress' }],
      },
    }),
    true,
  ],
  ['placement the node still fits', (spec) => placed(spec, ['node.role==worker']), false],
  ['placement the node does not fit', (spec) => placed(spec, ['node.role==manager']), true],
  ['placement and image', (spec) => placed(withImage(spec, 'next'), ['node.role==worker']), true],
];

function placed(spec: ServiceSpec, constraints: readonly string[]): ServiceSpec {
  return { ...spec, task: { ...spec.task, placement: { ...spec.task.placement, constraints } } };
}

for (const [title, change, dirty] of changes) {
  test(`a change of ${title} makes tasks ${dirty ? 'dirty' : 'no different'}`, () => {
    const updated = startUpdate(service, change(service.spec), NOW_MS);
    assert.notEqual(updated, service);
    const task = makeTask('t', {
      node: 'n',
      spec: structuredClone(service.spec.task) as TaskSpec,
      endpointSpec: service.spec.endpoint,
      status: { state: 'running' },
    });
    const store = makeStore({ nodes: [makeNode('n')], services: [updated], tasks: [task] });
    assert.equal(dirtyCheck(store, updated)(task), dirty);
    assert.equal(
      dirtyCheck(store, updated)({ ...task, specVersion: 2 }),
      false,
      'a task of this version never is',
    );
  });
}

test('plain data is compared deeply, in any order of members', () => {
  assert.equal(deepEqual({ a: [1, { b: 2 }], c: undefined }, { a: [1, { b: 2 }] }), true);
  assert.equal(deepEqual({ a: 1, b: 2 }, { b: 2, a: 1 }), true);
  assert.equal(deepEqual([1, 2], [2, 1]), false);
  assert.equal(deepEqual([], {}), false);
  assert.equal(deepEqual({ a: null }, {}), false);
  assert.equal(deepEqual({ a: 0 }, { a: '0' }), false);
});
