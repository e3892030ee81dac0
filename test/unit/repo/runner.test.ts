/** Which test files the runner chooses, and how many it runs at a time. */
import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ALONE, canShareProcess, filesOf, groupsOf, QUICK, SLOW, suites } from '../../runner/files.ts';
import { runPool } from '../../runner/pool.ts';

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
  for (const text of ['afterEach(close);', "process.env['TZ'] = 'UTC';", 'const node = await start();'])
    assert.ok(!canShareProcess(text), text);
  assert.ok(canShareProcess("test('x', async (t) => {\n  t.after(await start());\n});"));
});

test('the pool grows only while processors are idle, up to its limit, and shrinks as jobs finish', async () => {
  const idleCpus = new PassThrough({ objectMode: true });
  const running: (() => void)[] = [];
  const jobs = Array.from({ length: 5 }, () => () => new Promise<void>((finish) => running.push(finish)));
  const done = runPool(jobs, { jobsMin: 2, jobsMax: 3, idleCpus });
  const counts: number[] = [];
  for (const step of [0.1, 1, 1, ...jobs.map(() => 'finish')]) {
    if (step === 'finish') running.shift()?.();
    else idleCpus.write(step);
    await setImmediate();
    counts.push(running.length);
  }
  assert.deepEqual(counts, [2, 3, 3, 2, 2, 2, 1, 0]);
  await done;
});
