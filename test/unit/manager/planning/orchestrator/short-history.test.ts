/** A service's health when the task history keeps no ended task. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { serviceConditions } from '../../../../../src/model/status/service-conditions.ts';
import { currentCluster } from '../../../../support/fixtures/rollout.ts';

for (const fate of ['failed', 'rejected'] as const)
  test(`a job whose tasks keep being ${fate} is in a crash loop, also between its attempts`, () => {
    const cluster = currentCluster(1);
    cluster.fate = () => fate;
    cluster.create({ mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } });
    cluster.advance(60_000);
    const last = cluster.tasks().find(({ desiredState }) => desiredState === 'ready') ?? assert.fail();
    const next = { ...last, status: { ...last.status, state: 'assigned' as const, error: '' } };
    const service = { ...cluster.service(), taskCounts: { desired: 1, running: 0, completed: 0 } };
    assert.equal(serviceConditions(service, [next], [], cluster.nowMs)[0].reason, 'CrashLoop');
  });
