/** Free memory goes back to the system. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { constants } from 'node:perf_hooks';
import { test } from 'node:test';
import { getHeapStatistics } from 'node:v8';
import {
  countTransferred,
  HeapBudget,
  releaseFreeMemory,
  shrinkHeap,
  unmapProgramPages,
} from '../../../src/system/trim-memory.ts';
import { loadLibc } from '../../../src/system/libc.ts';

test('what the C library keeps of freed memory goes back to the system', (t) => {
  const library = loadLibc();
  if (library === null) return t.skip('no library here');
  const { functions, memoryAt } = library;
  // Too small to be given back one by one; the last one stays in use, and the others before it.
  const blocks = Array.from({ length: 1_000 }, () => {
    const block = functions.malloc(100_000n);
    new Uint8Array(memoryAt(block, 100_000)).fill(1);
    return block;
  });
  const last = blocks.pop();
  for (const block of blocks) functions.free(block);
  const before = process.memoryUsage.rss();
  assert.equal(releaseFreeMemory(), true);
  const released = before - process.memoryUsage.rss();
  if (last !== undefined) functions.free(last);
  assert.ok(released > 50_000_000, `${released} bytes went back`);
});

test('a heap that garbage has grown shrinks', () => {
  const garbage = Array.from({ length: 1_000_000 }, (_, index) => ({ index }));
  const before = getHeapStatistics().total_physical_size;
  garbage.length = 0;
  shrinkHeap();
  const released = before - getHeapStatistics().total_physical_size;
  assert.ok(released > 20_000_000, `${released} bytes were released`);
});

test('pages of the program file are unmapped, and the program goes on', (t) => {
  if (loadLibc() === null) return t.skip('no library here');
  const mappedKb = () => Number(/RssFile:\s+(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]);
  // Locale data and the code that reads it: a part of Node that is not needed again until the end of this test.
  const format = () => new Intl.NumberFormat('de').format(1234.5);
  format();
  const before = mappedKb();
  unmapProgramPages();
  assert.ok(mappedKb() < before);
  assert.equal(format(), '1.234,5');
});

test('the buffers of a transfer do not pile up', () => {
  shrinkHeap();
  const before = process.memoryUsage().arrayBuffers;
  let grownBytes = 0;
  for (let n = 0; n < 400; n++) {
    countTransferred(Buffer.allocUnsafe(250_000).length);
    grownBytes = Math.max(grownBytes, process.memoryUsage().arrayBuffers - before);
  }
  assert.ok(grownBytes < 16_000_000, `${grownBytes} bytes piled up`);
});

test("a tight heap's young generation is small, grows in a burst, and shrinks again", () => {
  // The test runner's own young generation has a fixed size.
  const script = `
    import { getHeapSpaceStatistics } from 'node:v8';
    import { setHeapTight, shrinkHeap } from '${import.meta.resolve('../../../src/system/trim-memory.ts')}';
    // Its objects outlive the young generation, so full collections follow. V8 may exceed the capacity for a moment.
    function medianCapacity(isTight) {
      const sizes = [];
      for (const kept = []; kept.length < 800; kept.push(new Array(5000).fill(0))) {
        setHeapTight(isTight);
        const young = getHeapSpaceStatistics().find((one) => one.space_name === 'new_space');
        sizes.push(Math.round((young.space_used_size + young.space_available_size) / 2 ** 20));
      }
      return sizes.sort((a, b) => a - b)[400];
    }
    function settle(isTight, isReached) {
      for (let round = 0; round < 40 && !isReached(medianCapacity(isTight)); round++);
      return medianCapacity(isTight);
    }
    shrinkHeap();
    const tight = Math.max(medianCapacity(true), medianCapacity(true));
    console.log(JSON.stringify([tight, settle(false, (size) => size >= 16), settle(true, (size) => size <= 8)]));`;
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8' });
  const [tight, burst, later] = JSON.parse(output);
  assert.ok(tight <= 8 && burst >= 16 && later <= 8, `${tight}, ${burst} and ${later} MiB`);
});

test('a heap is tight only while it is small and seldom collected', () => {
  const { NODE_PERFORMANCE_GC_MINOR: minor, NODE_PERFORMANCE_GC_MAJOR: major } = constants;
  const budget = new HeapBudget();
  let nowMs = 0;
  const isTightAfter = (count: number, kind: number, everyMs: number): boolean => {
    for (let n = 0; n < count; n++) budget.addCollection((nowMs += everyMs), kind);
    return budget.isTight(nowMs, 50e6);
  };
  assert.equal(budget.isTight(0, 200e6), false);
  assert.equal(isTightAfter(1_000, minor, 250), true);
  assert.equal(isTightAfter(1, major, 0), true);
  assert.equal(isTightAfter(10_000, minor, 20), false);
  assert.equal(isTightAfter(12, minor, 1_000), true);
  assert.equal(isTightAfter(3, major, 500), false);
});
