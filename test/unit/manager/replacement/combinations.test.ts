/** Settings that meet each other, reduced from runs of the simulator's mix. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { taskCountsOf } from '../../../../src/manager/api/services.ts';
import { serviceConditions } from '../../../../src/model/status/service-conditions.ts';
import { makeTaskSpec } from '../../../support/fixtures/planner.ts';
import { currentCluster, replicated } from '../../../support/fixtures/rollout.ts';

const HOUR_MS = 3_600_000;

it('a service that is created again with a fence waits for the unfenced task of its slot', () => {
  const cluster = currentCluster();
  cluster.create({ name: 'db', mode: replicated(1) });
  cluster.settle();
  cluster.stopsAtOnce = false;
  cluster.remove();
  cluster.create({ name: 'db', mode: replicated(1), task: makeTaskSpec({ whenCutOff: 'stop' }) }, 'next');
  cluster.advance(HOUR_MS);
  cluster.failOver();
  cluster.settle();
  assert.equal(cluster.up('next').length, 0);
  cluster.finishStopping();
  cluster.settle();
  assert.equal(cluster.up('next').length, 1);
});

for (const mode of [
  replicated(1),
  { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } as const,
]) {
  it(`a ${mode.kind} service shows its crash loop without a task history`, () => {
    const cluster = currentCluster();
    cluster.fate = () => 'failed';
    cluster.create({ mode });
    cluster.advance(30_000);
    const service = { ...cluster.service(), taskCounts: taskCountsOf(cluster.store, cluster.service()) };
    const [{ reason, cause }] = serviceConditions(service, cluster.active(), [], cluster.nowMs);
    assert.deepEqual({ reason, cause }, { reason: 'CrashLoop', cause: 'task: failed' });
  });
}
