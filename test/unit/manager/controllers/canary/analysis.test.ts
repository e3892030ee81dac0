/** The verdict on canaries, from their responses and those of the old tasks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { analyzeCanaries, type Verdict } from '../../../../../src/manager/controllers/canary/verdict.ts';
import { defaultCanaryAnalysis } from '../../../../../src/model/canary/config.ts';
import {
  addResponses,
  LATENCY_BOUNDS_MS,
  NO_RESPONSES,
  type Responses,
} from '../../../../../src/model/routes/traffic.ts';

const { periodMs } = defaultCanaryAnalysis;

function responses(requests: number, errors = 0, latencyMs = 20): Responses {
  const bucket = LATENCY_BOUNDS_MS.findIndex((bound) => latencyMs <= bound);
  return { requests, errors, latency: NO_RESPONSES.latency.with(bucket, requests) };
}

function analyze(canary: Responses, stable = responses(1_000), elapsedMs = periodMs): Verdict {
  return analyzeCanaries(defaultCanaryAnalysis, { canary, stable, elapsedMs });
}

test('without enough requests there is no verdict, however long it takes and however they end', () => {
  assert.deepEqual(analyze(NO_RESPONSES), {
    kind: 'wait',
    reason: 'no request has reached the canaries yet',
  });
  assert.match(analyze(responses(99, 99)).reason, /must each answer 100 requests/);
  assert.equal(analyze(responses(500), responses(99)).kind, 'wait');
});

test('good canaries are promoted only after the period', () => {
  assert.equal(analyze(responses(100), responses(1_000), periodMs - 1).kind, 'wait');
  assert.deepEqual(analyze(responses(100)), {
    kind: 'promote',
    reason:
      'within the limits (canaries: 0% errors in 100 requests, p95 22 ms; old tasks: 0% errors in 1000 requests, p95 22 ms)',
  });
});

test('errors count against those of the old tasks, and a few are not taken for proof', () => {
  assert.match(
    analyze(responses(100, 20), responses(1_000), 0).reason,
    /^too many errors \(canaries: 20% errors/,
  );
  assert.equal(analyze(responses(100, 20), responses(1_000, 200)).kind, 'promote');
  assert.match(analyze(responses(100, 2)).reason, /not chance/);
  assert.equal(analyze(responses(10_000, 200), responses(10_000)).kind, 'rollback');
});

test('latency counts at the 95th percentile, and small differences do not', () => {
  assert.match(analyze(responses(100, 0, 80)).reason, /^too slow/);
  assert.equal(analyze(responses(100, 0, 35)).kind, 'promote');
  assert.equal(analyze(addResponses(responses(97), responses(3, 0, 900))).kind, 'promote');
  assert.equal(analyze(addResponses(responses(93), responses(7, 0, 900))).kind, 'wait');
  assert.equal(analyze(responses(100, 0, 5), responses(1_000, 0, 1)).kind, 'promote');
});

test('canaries that fail as often as the old tasks are not rolled back by chance, although tested at every poll', () => {
  const random = seededRandom(1);
  const draw = (count: number): Responses =>
    responses(count, Array.from({ length: count }).filter(() => random.uint32() % 20 === 0).length);
  for (let trial = 0; trial < 100; trial++) {
    let [canary, stable] = [NO_RESPONSES, NO_RESPONSES];
    for (let poll = 0; poll < 100; poll++) {
      [canary, stable] = [addResponses(canary, draw(5)), addResponses(stable, draw(45))];
      assert.notEqual(analyze(canary, stable, 0).kind, 'rollback');
    }
  }
});
