/** Which test files the runner chooses, and how many it runs at a time. */
import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ALONE, canShareProcess, filesOf, groupsOf, QUICK, SLOW, suites } from '../../runner/files.ts';
import { runPool } from '../../runner/pool.ts';
import { parseTimes, shardsOf, timeLine } from '../../runner/times.ts';

test('every path that the runner names has test files', () => {
  const files = suites.flatMap(filesOf);
  assert.deepEqual(
    [...QUICK, ...SLOW, ALONE].filter((start) => !files.some(({ path }) => path.startsWith(start))),
    [],
  );
});

test('every file runs once, and only unit tests without side effects share a process', () => {
  const files = suites.flatMap(filesOf);
  const groups = groupsOf(files);
  assert.equal(groups.flat().length, files.length);
  assert.equal(new Set(groups.flat()).size, files.length);
  const sharing = groups.filter((group) => group.length > 1).flat();
  assert.ok(sharing.length > 0 && sharing.every((file) => file.suite.name === 'unit' && file.sharesProcess));
  for (const text of ['mock.timers.enable();', "process.env['TZ'] = 'UTC';", 'const node = await start();'])
    assert.ok(!canShareProcess(text), text);
  assert.ok(canShareProcess("test('x', async (t) => {\n  t.after(await start());\n});"));
});

test('each file of a shared process has its own time', () => {
  const log = `✔ test/unit/a.test.ts (1234.5ms)\n${timeLine('test/unit/a.test.ts and 1 more', 9000)}`;
  assert.deepEqual(parseTimes(log), { 'test/unit/a.test.ts': 1.3 });
});

test('shards have about the same time, and start with their longest file', () => {
  const groups = groupsOf(filesOf(suites.find(({ name }) => name === 'e2e'))).slice(0, 5);
  // The last has no recorded time.
  const log = [10, 200, 30, 100].map((seconds, at) => timeLine(groups[at][0].path, seconds * 1000));
  const shards = shardsOf(groups, 2, parseTimes(log.join('\n')));
  assert.deepEqual(
    shards.map((shard) => shard.map((group) => groups.indexOf(group))),
    [
      [1, 2],
      [4, 3, 0],
    ],
  );
});

test('the pool grows only while processors are idle, up to its limit, and shrinks as jobs finish', async () => {
  const idleCpus = new PassThrough({ objectMode: true });
  const running: (() => void)[] = [];
  const started: number[] = [];
  const jobs = Array.from({ length: 5 }, (_, at) => () => {
    started.push(at);
    return new Promise<void>((finish) => running.push(finish));
  });
  const done = runPool(jobs, { jobsMin: 2, jobsMax: 3, idleCpus });
  const counts: number[] = [];
  for (const step of [0.1, 1, 1, ...jobs.map(() => 'finish')]) {
    if (step === 'finish') running.pop()?.();
    else idleCpus.write(step);
    await setImmediate();
    counts.push(running.length);
  }
  assert.deepEqual(counts, [2, 3, 3, 2, 2, 2, 1, 0]);
  assert.deepEqual(started, [0, 1, 4, 2, 3], 'an idle processor gets the shortest job');
  await done;
});
