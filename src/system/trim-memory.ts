/**
 * Returns unused memory to the operating system.
 *
 * glibc keeps freed memory for reuse: hundreds of megabytes on a manager that has written or removed a large state.
 * Lowering its mmap threshold would return each large block at once, but doubles the time of changes to large objects.
 */
import { executionAsyncResource } from 'node:async_hooks';
import { readFileSync } from 'node:fs';
import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics, type HeapSpaceInfo, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { ResourceLimits, Worker } from 'node:worker_threads';
import { foreignFunctions, loadLibc } from './libc.ts';
import { executable } from './program.ts';

/** Time after the daemon's start at which the garbage of that start is collected, milliseconds. */
export const STARTUP_COLLECTION_MS = 10_000;
/** Largest heap that is collected then, bytes: the pause grows with the heap. */
export const STARTUP_COLLECTION_BYTES_MAX = 48 * 1024 * 1024;

/** The same for another thread: earlier, so that the daemon's release covers what it frees. */
export const THREAD_COLLECTION_MS = 8_000;

/** Collects the garbage of this thread's start after `delayMs`, unless its heap is large. */
export function shrinkAfter(delayMs: number, next?: () => void): NodeJS.Timeout {
  return setTimeout(() => {
    if (getHeapStatistics().used_heap_size <= STARTUP_COLLECTION_BYTES_MAX) shrinkHeap();
    next?.();
  }, delayMs).unref();
}

/** A larger heap is a large cluster's, for which speed counts more. */
const TIGHT_HEAP_BYTES_MAX = 128 * 1024 * 1024;
/** Half of the young generation. */
const TIGHT_SEMI_SPACE_BYTES = 4 * 1024 * 1024;
/** Growth of the old generation from one full collection to the next. V8 allows up to 300. */
const TIGHT_GROWTH_PERCENT = 25;
/**
 * The time between two collections at which they take about 5 % of a CPU, by kind. Their measured pauses would
 * mislead: they omit concurrent marking, and grow when other programs keep the host busy.
 */
const SPACING_MS: Readonly<Record<number, number>> = {
  [constants.NODE_PERFORMANCE_GC_MINOR]: 200,
  [constants.NODE_PERFORMANCE_GC_MAJOR]: 2_000,
};
/** How far collections may run ahead of that pace. */
const BURST_MS = 3_000;

/** Decides whether the daemon's heap is kept tight: while it is small, and seldom collected (ADR 164). */
export class HeapBudget {
  #nextDueMs = 0;

  addCollection(atMs: number, kind: number): void {
    const dueMs = Math.max(this.#nextDueMs, atMs) + (SPACING_MS[kind] ?? 0);
    // A long load must not count long after its end.
    this.#nextDueMs = Math.min(dueMs, atMs + 4 * BURST_MS);
  }

  isTight(nowMs: number, heapBytes: number): boolean {
    return heapBytes <= TIGHT_HEAP_BYTES_MAX && this.#nextDueMs - nowMs <= BURST_MS;
  }
}

/** V8's defaults. These flags set when it collects, and are no limits: a heap that needs more still gets it. */
const growthFlags = { 'semi-space-growth-factor': 2, 'heap-growing-percent': 0 };

function setGrowth(flag: keyof typeof growthFlags, value: number): void {
  if (growthFlags[flag] !== value) setFlagsFromString(`--${flag}=${value}`);
  growthFlags[flag] = value;
}

function youngSpace(): HeapSpaceInfo {
  return getHeapSpaceStatistics().find((space) => space.space_name === 'new_space') as HeapSpaceInfo;
}

let isSavingMemory = false;

/** In this mode each full collection compacts the heap, and shrinks a young generation that a burst has grown. */
function setSavingMemory(isOn: boolean): void {
  if (isSavingMemory !== isOn) setFlagsFromString(isOn ? '--memory-saver-mode' : '--no-memory-saver-mode');
  isSavingMemory = isOn;
}

/** Applies to all threads. V8's limit for the young generation is fixed at the start, so call this after each collection. */
export function setHeapTight(isTight: boolean): void {
  const { space_used_size: used, space_available_size: available } = youngSpace();
  const mayDouble = !isTight || 2 * (used + available) <= TIGHT_SEMI_SPACE_BYTES;
  setGrowth('semi-space-growth-factor', mayDouble ? 2 : 1);
  setGrowth('heap-growing-percent', isTight ? TIGHT_GROWTH_PERCENT : 0);
  setSavingMemory(isTight);
}

type Collection = PerformanceEntry & { readonly detail: { readonly kind: number } };

const RELEASE_CHECK_MS = 10_000;
/** A large or busy daemon releases at every 30th check only, because that pauses it for about 100 ms. */
const LARGE_RELEASE_CHECKS = 30;

/** Keeps the daemon's memory near what it uses, from the end of its start. Returns a function that stops this. */
export function releaseRegularly(): () => void {
  const budget = new HeapBudget();
  const isTight = (): boolean => budget.isTight(performance.now(), getHeapStatistics().used_heap_size);
  const observer = new PerformanceObserver((collections) => {
    for (const { startTime, detail } of collections.getEntries() as Collection[])
      budget.addCollection(startTime, detail.kind);
    setHeapTight(isTight());
  });
  let [checks, lastBytes] = [0, 0];
  const check = (): void => {
    const bytes = process.memoryUsage.rss();
    // A fall counts too: when V8 shrinks its heap after a burst, it frees buffers that the C library keeps.
    if (isTight() && Math.abs(bytes - lastBytes) >= GROWTH_BYTES) {
      lastBytes = bytes;
      releaseFreeMemory();
      unmapProgramPages();
    } else if (++checks % LARGE_RELEASE_CHECKS === 0) releaseFreeMemory();
  };
  let timer = shrinkAfter(STARTUP_COLLECTION_MS, () => {
    // Not earlier: with changed flags, V8 rejects the code caches.
    observer.observe({ type: 'gc' });
    check();
    timer = setInterval(check, RELEASE_CHECK_MS).unref();
  });
  return () => {
    clearTimeout(timer);
    observer.disconnect();
    setHeapTight(false);
  };
}

/** Memory of a small process above which {@link keepMemoryLow} returns what it can, bytes. */
const SMALL_BYTES = 48 * 1024 * 1024;
/** Growth since the last attempt that is worth another one, bytes. */
const GROWTH_BYTES = 4 * 1024 * 1024;
const GROWTH_CHECK_MS = 1_000;

/**
 * For a small process that has loaded its code. Most of its growth is the young generation, which is kept small, and pages
 * of the optimising compiler, which are needed only until the hot code is compiled.
 */
export function keepMemoryLow(): void {
  setGrowth('semi-space-growth-factor', 1);
  setTimeout(shrinkHeap, GROWTH_CHECK_MS).unref();
  // Null right after an attempt, until the pages that are in use have returned.
  let settledBytes: number | null = 0;
  setInterval(() => {
    const bytes = process.memoryUsage.rss();
    settledBytes ??= bytes;
    if (bytes < Math.max(SMALL_BYTES, settledBytes + GROWTH_BYTES)) return;
    releaseFreeMemory();
    unmapProgramPages();
    settledBytes = null;
  }, GROWTH_CHECK_MS).unref();
}

/** Both halves of a router's young generation. */
const YOUNG_BYTES_MAX = 16 * 1024 * 1024;

/** Lets the young generation grow with the load, up to a limit. A small one is collected so often that requests outlive it. */
export function allowHeapGrowth(): void {
  const adjust = (): void =>
    setGrowth('semi-space-growth-factor', youngSpace().space_size < YOUNG_BYTES_MAX ? 2 : 1);
  adjust();
  new PerformanceObserver(adjust).observe({ type: 'gc' });
}

/**
 * Keeps optimized code through pauses of up to a minute. A collection that finds no request in progress drops the hidden
 * classes of its objects, and with them all code that handles one; by default V8 starts such a collection after 8 s.
 */
export function keepCodeThroughPauses(): void {
  setFlagsFromString('--memory-reducer-delay-ms=60000');
  setFlagsFromString('--retain-maps-for-n-gc=16');
}

/**
 * Without this, V8 marks the whole heap after every few dozen megabytes of short-lived buffers, which takes about 40% of
 * the CPU time of an image's transfer. Call it once the process has started: V8 then rejects all code caches. Only the
 * executable is sure to have a V8 with this flag.
 */
export function countBuffersInHeapLimit(): void {
  if (executable !== null) setFlagsFromString('--external-memory-accounted-in-global-limit');
}

/** Starts a thread whose young generation has its full size at once: V8's setting for its growth is one for all threads. */
export function withLargeYoungGeneration(start: (limits: ResourceLimits) => Worker): Worker {
  const halfMb = YOUNG_BYTES_MAX / 2 / 2 ** 20;
  const reset = (): void => setFlagsFromString('--min-semi-space-size=0');
  setFlagsFromString(`--min-semi-space-size=${halfMb}`);
  // V8 counts a third part for large objects.
  return start({ maxYoungGenerationSizeMb: 3 * halfMb })
    .once('online', reset)
    .once('exit', reset);
}

const kept: object[] = [];

/**
 * Keeps one of the objects that `process.nextTick` queues. If a full collection finds none, V8 drops their hidden class,
 * and from then on builds each of them on its slow path. Call it before the first such collection.
 */
export function keepTicksFast(): void {
  process.nextTick(() => kept.push(executionAsyncResource()));
}

/** Collects garbage and shrinks this thread's heap. Loading code grows the young generation, which V8 keeps for minutes. */
export function shrinkHeap(): void {
  newCollector()?.({ type: 'major', flavor: 'last-resort' });
}

/**
 * Bytes of a transfer between two collections of the young generation. With fewer, buffers in use get promoted. With
 * more, their copies exceed a small heap's headroom, and V8 marks all of it again and again.
 */
const TRANSFER_BYTES = 2 * 1024 * 1024;
let transferredBytes = 0;
let transferCollector: Collector | undefined;

/** Frees the buffers of a bulk transfer as it goes. They take little of the heap, so V8 lets 100 MB of them pile up. */
export function countTransferred(bytes: number): void {
  if ((transferredBytes += bytes) < TRANSFER_BYTES) return;
  transferredBytes = 0;
  (transferCollector ??= newCollector())?.({ type: 'minor' });
}

type Collector = (options: object) => void;

/** Undefined if another thread has reset the flag meanwhile: V8's flags are one for all threads. */
function newCollector(): Collector | undefined {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('globalThis.gc') as Collector | undefined;
  // Code caches are valid only with the flags that they were created with.
  setFlagsFromString('--no-expose-gc');
  return collect;
}

/** Calls `malloc_trim`. Returns false if it is unavailable. */
export function releaseFreeMemory(): boolean {
  const ffi = process.platform === 'linux' ? foreignFunctions() : undefined;
  if (ffi === undefined) return false;
  try {
    const definition = { arguments: ['u64'], return: 'i32' } as const;
    new ffi.DynamicLibrary(null).getFunctions({ malloc_trim: definition }).malloc_trim(0n);
    return true;
  } catch {
    // The C library is not glibc.
    return false;
  }
}

const MADV_DONTNEED = 4;

/**
 * Drops this process's references to the pages of its program file; those still in use fault in again from the page cache.
 * The kernel spares mapped code when memory is short, and a start touches far more of Node than a running daemon needs.
 */
export function unmapProgramPages(): void {
  const library = loadLibc();
  if (library === null) return;
  for (const mapping of readFileSync('/proc/self/smaps', 'utf8').split(/\n(?=[\da-f]+-)/)) {
    const [, start, end, path] = /^([\da-f]+)-([\da-f]+) r-[x-]p \S+ \S+ \d+ +(.*)/.exec(mapping) ?? [];
    // Anonymous pages are private changes, such as the linker's relocations, which would be lost.
    if (path !== process.execPath || !/^Anonymous: +0 kB$/m.test(mapping)) continue;
    const address = BigInt(`0x${start}`);
    library.functions.madvise(address, BigInt(`0x${end}`) - address, MADV_DONTNEED);
  }
}
