import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { silentLogger } from '../../../src/base/log.ts';
import { RELIEF_POLL_MS, RELIEF_RETRY_MS, relieveDisks } from '../../../src/worker/disk-relief.ts';
import { HostMonitor } from '../../../src/worker/host-monitor.ts';
import type { Needs } from '../../../src/worker/types.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';

const percent = (used: number) => ({ used, total: 100 });

test("removals end when the engine's disk has room, although the condition lasts and another disk is full", async () => {
  const persists = async (bytes: number, inodes: number): Promise<boolean> => {
    let engine = { bytes: percent(99), inodes: percent(0) };
    const host = new HostMonitor('/data', () => ['/engine'], new ManualClock(), {
      readDisk: (path) =>
        Promise.resolve(
          path === '/data' ? [1, { path, bytes: percent(99), inodes: percent(0) }] : [2, { path, ...engine }],
        ),
    });
    await host.refresh();
    engine = { bytes: percent(bytes), inodes: percent(inodes) };
    const isLow = await host.isEngineDiskStillLow();
    assert.ok(host.isEngineDiskLow);
    return isLow;
  };
  // At 88 % a disk does not become low, but one that is low stays so.
  assert.deepEqual(
    [await persists(88, 0), await persists(0, 99), await persists(80, 0)],
    [true, true, false],
  );
});

test('space is freed only under pressure and with known tasks, and a lasting failure is logged once', async () => {
  const [clock, stop] = [new ManualClock(), new AbortController()];
  const node = { isLow: false, needs: null as Needs | null, attempts: 0, warnings: 0 };
  const freeSpace = (): Promise<void> => {
    node.attempts++;
    return Promise.reject(new Error('no leader'));
  };
  const running = relieveDisks(
    {
      runtimes: [{ kind: 'docker', freeSpace }],
      clock,
      log: { ...silentLogger, warn: () => node.warnings++ },
      pressure: {
        get isEngineDiskLow() {
          return node.isLow;
        },
        isEngineDiskStillLow: () => Promise.resolve(true),
      },
      needs: () => node.needs,
    },
    stop.signal,
  );
  const after = async (ms: number, change: Partial<typeof node>): Promise<number> => {
    Object.assign(node, change);
    clock.advance(ms);
    await setImmediate();
    return node.attempts;
  };
  const needs: Needs = { images: new Set(), services: new Set(), tasks: new Set() };
  assert.equal(await after(RELIEF_POLL_MS, { isLow: true }), 0);
  assert.equal(await after(RELIEF_POLL_MS, { isLow: false, needs }), 0);
  assert.equal(await after(RELIEF_POLL_MS, { isLow: true }), 1);
  assert.deepEqual([await after(RELIEF_RETRY_MS, {}), node.warnings], [2, 1]);
  stop.abort();
  await running;
});
