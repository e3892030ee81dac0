/** The pulls that a worker makes for tasks that are not assigned yet. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SwarmdError } from '../../../src/base/errors.ts';
import type { Task } from '../../../src/model/objects.ts';
import { PREPARE_ATTEMPTS_MAX, RETRY_CAP_MS } from '../../../src/worker/core/local-task.ts';
import { Prepulls } from '../../../src/worker/tasks/prepulls.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';

const WANTED = new Map([['a', { id: 'a' } as Task]]);

function pulling(pull: (attempt: number, onProgress: () => void) => Promise<void>) {
  const clock = new ManualClock(0);
  const signals: AbortSignal[] = [];
  const reports: string[] = [];
  const prepulls = new Prepulls({
    clock,
    pull: (_, signal, onProgress) => pull(signals.push(signal), onProgress),
    report: (_, { state, error }) => reports.push(`${state} ${error}`.trim()),
  });
  prepulls.update(WANTED);
  const settle = async (): Promise<void> => {
    for (let round = 0; round < 3 * PREPARE_ATTEMPTS_MAX; round++) {
      await setImmediate();
      clock.advance(RETRY_CAP_MS);
    }
  };
  return { prepulls, signals, reports, settle };
}

test('a repeated request joins the pull, and is answered again once that has ended', async () => {
  const { prepulls, reports, settle } = pulling((_, onProgress) => Promise.resolve(onProgress()));
  prepulls.update(WANTED);
  await settle();
  assert.deepEqual(reports.splice(0), ['preparing', 'ready']);
  prepulls.update(WANTED);
  await settle();
  assert.deepEqual(reports, ['preparing', 'ready']);
});

test('a withdrawn pull reports nothing, and its end does not lose the next one', async () => {
  const { prepulls, signals, reports, settle } = pulling((attempt) =>
    attempt === 1 ? Promise.resolve() : new Promise(() => {}),
  );
  prepulls.update(new Map());
  prepulls.update(WANTED);
  await settle();
  prepulls.update(WANTED);
  assert.deepEqual([signals.map(({ aborted }) => aborted), reports], [[true, false], []]);
});

for (const [error, attempts, report] of [
  [new SwarmdError('NOT_FOUND', 'no such image'), 1, 'rejected no such image'],
  [new SwarmdError('UNAVAILABLE', 'no registry'), PREPARE_ATTEMPTS_MAX, 'rejected no registry'],
  [
    new SwarmdError('UNAVAILABLE', 'no engine', { details: { waits: true } }),
    PREPARE_ATTEMPTS_MAX + 2,
    'ready',
  ],
] as const)
  test(`a pull that meets ${error.message} ends with attempt ${attempts}`, async () => {
    const { signals, reports, settle } = pulling((attempt) =>
      attempt < PREPARE_ATTEMPTS_MAX + 2 ? Promise.reject(error) : Promise.resolve(),
    );
    await settle();
    assert.deepEqual([signals.length, reports], [attempts, [report]]);
  });
