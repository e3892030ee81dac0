/** Many clients may follow one task: without new output, none is woken and the disk is not read. */
import assert from 'node:assert/strict';
import { appendFile, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { systemClock } from '../../../../../src/base/clock.ts';
import { readLogs } from '../../../../../src/worker/runtime/process/log-reader.ts';
import { LogRecorder } from '../../../../../src/worker/runtime/process/logs.ts';

it('followers are woken only by new output, and miss none', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'swarmd-logs-'));
  t.after(() => rm(directory, { recursive: true }));
  for (const stream of ['stdout', 'stderr']) await writeFile(join(directory, `${stream}.log`), '');
  const clock = systemClock();
  const recorder = new LogRecorder(directory, { clock });
  t.after(() => recorder.close());
  const stop = new AbortController();
  const request = { follow: true, tail: null, sinceMs: null };
  const follow = (): AsyncGenerator<{ readonly records: readonly { readonly line: string }[] }> =>
    readLogs(directory, recorder, request, { clock, signal: stop.signal });
  await recorder.poll();
  let woken = 0;
  const release = recorder.onGrowth(() => woken++);
  const followers = Array.from({ length: 20 }, follow);
  const first = followers.map((follower) => follower.next());
  await recorder.poll();
  assert.equal(woken, 0);
  await appendFile(join(directory, 'stdout.log'), 'one\n');
  for (const step of await Promise.all(first)) assert.equal(step.value?.records[0]?.line, 'one');
  assert.ok(woken > 0);
  release();
  const second = followers.map((follower) => follower.next());
  await appendFile(join(directory, 'stderr.log'), 'two\n');
  for (const step of await Promise.all(second)) assert.equal(step.value?.records[0]?.line, 'two');
  stop.abort();
  for (const follower of followers) await follower.return(undefined);
});
