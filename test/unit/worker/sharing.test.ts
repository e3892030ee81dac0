/** The worker's order of creation and removal for tasks that share, and what they take from their providers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Task } from '../../../src/model/objects.ts';
import type { Share } from '../../../src/model/placement/sharing.ts';
import type { Mount } from '../../../src/model/spec.ts';
import type { Observation, Operation, WorkerEvent } from '../../../src/worker/core/local-task.ts';
import { initialWorkerState, reconcile } from '../../../src/worker/core/reconcile.ts';
import { borrowed, withMounts } from '../../../src/worker/core/sharing.ts';
import { makeTask } from '../../support/fixtures/worker.ts';

function seen({ id }: Task, phase: Observation['phase']): Observation & { readonly health?: never } {
  return { taskId: id, phase, container: { containerId: `c-${id}`, pid: 1 }, ports: [], error: '' };
}

/** A prepared sharer and its provider. `done` ends an operation and returns those that begin. */
function waiting(kind: Share['kind']) {
  const provider = makeTask();
  const sharer = makeTask({
    spec: { shares: [{ kind, service: 'vpn' }] },
    providers: [{ service: 'vpn', taskId: provider.id }],
  });
  let state = initialWorkerState();
  const feed = (event: WorkerEvent): string[] => {
    const step = reconcile(state, event, 1_000);
    state = step.state;
    return step.effects.flatMap((effect) =>
      effect.kind === 'run'
        ? [`${effect.operation} ${effect.taskId === sharer.id ? 'sharer' : 'provider'}`]
        : [],
    );
  };
  const done = (task: Task, operation: Operation, observed: Observation | null): string[] =>
    feed({ kind: 'done', taskId: task.id, operation, observed });
  feed({ kind: 'assignments', complete: true, put: [sharer, provider], remove: [] });
  assert.deepEqual(done(sharer, 'prepare', null), []);
  assert.equal(state.tasks.get(sharer.id)?.status.message, 'preparing: waiting for vpn to start');
  return { provider, sharer, feed, done };
}

function prepared(kind: Share['kind']) {
  const { provider, sharer, feed, done } = waiting(kind);
  done(provider, 'prepare', null);
  assert.deepEqual(done(provider, 'create', seen(provider, 'created')), ['start provider']);
  return { provider, sharer, feed, done };
}

test("a sharer is created when its provider's container runs, before that is healthy", () => {
  const { provider, done } = prepared('network');
  assert.deepEqual(done(provider, 'start', { ...seen(provider, 'running'), health: 'starting' }), [
    'create sharer',
  ]);
});

test('a provider whose image is missing has no volumes to lend', () => {
  const { provider, feed } = waiting('volumes');
  const failure = { code: 'NOT_FOUND', message: 'no such image', waits: false } as const;
  assert.deepEqual(feed({ kind: 'failed', taskId: provider.id, operation: 'prepare', failure }), []);
});

test('a provider that has exited has no namespace to join', () => {
  const { provider, done } = prepared('network');
  assert.deepEqual(done(provider, 'start', seen(provider, 'exited')), []);
});

test('a provider that has exited lends its volumes, and is removed after the task that mounted them', () => {
  const { provider, sharer, feed, done } = prepared('volumes');
  assert.deepEqual(done(provider, 'start', seen(provider, 'exited')), ['create sharer']);
  done(sharer, 'create', seen(sharer, 'created'));
  done(sharer, 'start', seen(sharer, 'exited'));
  assert.deepEqual(feed({ kind: 'assignments', complete: true, put: [], remove: [] }), ['remove sharer']);
  assert.deepEqual(done(sharer, 'remove', null), ['remove provider']);
});

test("the task's own mounts win over borrowed ones, and rw does not lift the provider's ro", () => {
  const mount = (source: string, target: string, readOnly = false): Mount => ({
    type: 'volume',
    source,
    target,
    readOnly,
  });
  const task = makeTask({
    spec: { shares: [{ kind: 'volumes', service: 'data' }] },
    container: { mounts: [mount('own', '/a/')] },
  });
  const state = { ...seen(task, 'exited'), mounts: [mount('x', '/a'), mount('y', '/b', true)] };
  const { mounts } = borrowed(task, new Map([['data', state]]));
  assert.deepEqual(withMounts(task, mounts).spec.container.mounts, [
    mount('y', '/b', true),
    mount('own', '/a/'),
  ]);
  assert.throws(() => borrowed(task, new Map([['data', null]])), /service update --force data/);
});
