import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import {
  throttleProgress,
  FIRST_PROGRESS_MS,
  PROGRESS_MS,
  PullProgress,
} from '../../../../src/worker/runtime/pull-progress.ts';

test('the lines of an engine add up to layers and megabytes', () => {
  const progress = new PullProgress('app:1');
  const read = (id: string, status: string, current?: number, total?: number): void =>
    progress.read(JSON.stringify({ id, status, progressDetail: { current, total } }));
  read('1', 'Pulling from library/app');
  progress.read('{"status":"Digest: sha256:0"}');
  progress.read('no JSON');
  progress.read('null');
  assert.equal(progress.text, '');
  read('a', 'Pulling fs layer');
  read('b', 'Already exists');
  read('a', 'Downloading', 5_000_000, 20_000_000);
  read('c', 'Downloading', 1_000_000);
  assert.equal(progress.text, 'pulling app:1: 1 of 3 layers, 6 of 21 MB');
  read('a', 'Download complete');
  read('a', 'Extracting', 1, 20_000_000);
  assert.equal(progress.text, 'pulling app:1: 2 of 3 layers, 21 of 21 MB');
});

test('progress is reported only for slow fetches, then at intervals, and only when it changes', () => {
  const clock = new ManualClock();
  const told: string[] = [];
  let text = '';
  const telling = throttleProgress(
    clock.setTimer.bind(clock),
    () => text,
    (line) => told.push(line),
  );
  text = 'a';
  telling.changed();
  assert.deepEqual(told, []);
  clock.advance(FIRST_PROGRESS_MS);
  assert.deepEqual(told, ['a']);
  for (const next of ['b', 'c']) {
    text = next;
    telling.changed();
  }
  assert.deepEqual(told, ['a']);
  clock.advance(PROGRESS_MS);
  assert.deepEqual(told, ['a', 'c']);
  clock.advance(10 * PROGRESS_MS);
  assert.deepEqual(told, ['a', 'c']);
  text = 'd';
  telling.changed();
  telling.stop();
  text = 'e';
  clock.advance(10 * PROGRESS_MS);
  assert.deepEqual(told, ['a', 'c', 'd']);
});
