/** Which tasks of a project outlast a failed health check. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isKeptUnhealthy, keepsUnhealthy } from '../../../../src/model/workload/unhealthy.ts';
import { awaitedCheck } from '../../../../src/presentation/awaited-check.ts';
import type { Observation } from '../../../../src/worker/core/local-task.ts';
import { TaskProbes } from '../../../../src/worker/tasks/probes.ts';
import { PROJECT_LABEL } from '../../../../src/model/stack/project.ts';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { FakeRuntime } from '../../../support/fakes/runtime.ts';
import { load } from '../../../support/fixtures/stack-files.ts';
import { makeTask } from '../../../support/fixtures/worker.ts';

for (const [keys, isKept, isProject = true] of [
  ['volumes: [/data]', true],
  ['volumes: ["/srv:/data"]', true],
  ['volumes: ["/srv:/data:ro"], tmpfs: /tmp', false],
  ['volumes: [/data], scale: 2', false],
  ['volumes: [/data], deploy: {labels: [swarmd.replace-unhealthy=true]}', false],
  ['volumes: [/data], deploy: {labels: [swarmd.slow-start=false]}', false],
  ['volumes: [/data]', false, false],
] as const)
  test(`an unhealthy task of a ${isProject ? 'project' : 'stack'} with ${keys} is kept: ${isKept}`, () => {
    const spec = load(`services: {db: {image: db, ${keys}}}`, { isProject }).services[0] ?? assert.fail();
    const task = { ...makeTask({}), spec: spec.task };
    const labels = { ...spec.labels, [PROJECT_LABEL]: String(isProject) };
    const clock = new ManualClock(0);
    const probes = new TaskProbes({
      clock,
      specOf: () => task.spec,
      taskOf: () => task,
      serviceOf: () => (keepsUnhealthy({ ...spec, labels }) ? { keepsUnhealthy: true } : {}),
      hasStarted: () => true,
      changed: () => {},
    });
    const container = { containerId: 'c', pid: 1 };
    const seen: Observation = {
      taskId: task.id,
      phase: 'running',
      container,
      ports: [],
      error: '',
      health: 'unhealthy',
    };
    const { health, reason = '' } = probes.apply(new FakeRuntime({ clock }), task.id, seen) ?? assert.fail();
    assert.equal(health, isKept ? 'unready' : 'unhealthy');
    assert.equal(isKeptUnhealthy({ status: { ...task.status, state: 'running', error: reason } }), isKept);
  });

test('a wait names the program of the health check, and none of its passwords', () => {
  const textOf = (words: string[]): string => {
    const task = makeTask({ container: { healthCheck: { test: words } } });
    return awaitedCheck({ ...task, status: { ...task.status, state: 'starting', healthy: false } });
  };
  assert.equal(textOf(['CMD', 'pg_isready', '-q']), 'waiting for its health check: pg_isready');
  assert.equal(textOf(['CMD-SHELL', 'redis-cli -a pw ping']), 'waiting for its health check: redis-cli');
  assert.equal(textOf(['CMD-SHELL', "PGPASSWORD='p w' psql"]), 'waiting for its health check');
  assert.equal(textOf([]), "waiting for its image's health check");
});

test('a wait after a restart in place assumes no health check', () => {
  const task = makeTask({});
  const members = [{ name: '', state: 'running', isReady: false, restarts: 1 }] as const;
  const status = { ...task.status, state: 'running', healthy: false, members } as const;
  assert.equal(awaitedCheck({ ...task, status }), 'waiting for its restarted container to be ready');
});
