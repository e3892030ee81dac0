import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ErrorCode, SwarmdError } from '../../../src/base/errors.ts';
import { failureReply, writeStatusOf } from '../../../src/kubernetes/server/failures.ts';

function answerTo(code: ErrorCode, details = {}): string {
  const job = { kind: 'Job', group: 'batch', plural: 'jobs' };
  const failure = writeStatusOf(new SwarmdError(code, 'why', { details }), job, 'once');
  const { status, retryAfterSeconds } = failureReply(failure, false);
  return retryAfterSeconds === undefined ? String(status) : `${status}, repeat`;
}

test('clients are told to repeat only a change that was certainly not made', () => {
  for (const code of ['OUTCOME_UNKNOWN', 'TIMEOUT', 'UNAVAILABLE', 'CANCELLED'] as const)
    assert.equal(answerTo(code), '504', code);
  assert.equal(answerTo('NO_LEADER'), '503, repeat');
});

test('of the exhausted limits, only a size is "too large"', () => {
  assert.deepEqual(
    [{ bytes: 2, limit: 1 }, { reason: 'busy' }, {}].map((details) =>
      answerTo('RESOURCE_EXHAUSTED', details),
    ),
    ['413', '429, repeat', '403'],
  );
});
