/** A manager stops on a full disk and starts again with room, with a fake clock. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as settle } from 'node:timers/promises';
import { silentLogger } from '../../../src/base/log.ts';
import { fullDiskError, FullDiskPause, ROOM_POLL_MS } from '../../../src/membership/full-disk.ts';
import { ChangeQueue } from '../../../src/membership/identity/change-queue.ts';
import { storageError } from '../../../src/raft/storage/storage-error.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';

const failure = (code) => storageError('/data/raft', 'write', Object.assign(new Error(code), { code }));
const FULL = failure('ENOSPC');

function setUp() {
  const [clock, stop] = [new ManualClock(), new AbortController()];
  const node = { hasRoom: false, runs: true, starts: 0, onStart() {}, fatal: [] };
  const pause = new FullDiskPause(stop.signal, {
    clock,
    log: silentLogger,
    changes: new ChangeQueue(),
    hasRoom: async () => node.hasRoom,
    stopManager: async () => void (node.runs = false),
    async startManager() {
      node.starts++;
      node.onStart();
      node.runs = true;
    },
    onFatal: (error) => node.fatal.push(error),
  });
  const pass = async (seconds) => {
    for (let left = seconds; left >= 0; left--) {
      await settle();
      if (left > 0) clock.advance(ROOM_POLL_MS);
    }
  };
  return { node, pause, pass, stop };
}

test('the manager stops on a full disk, and starts only once there is room', async () => {
  const { node, pause, pass } = setUp();
  pause.failed(FULL);
  await pass(60);
  assert.deepEqual([pause.isPaused, node.runs, node.starts], [true, false, 0]);
  node.hasRoom = true;
  await pass(1);
  assert.deepEqual([pause.isPaused, node.runs, node.fatal], [false, true, []]);
});

for (const [how, fail] of Object.entries({
  opened: () => assert.fail(FULL),
  written: (pause) => pause.failed(FULL),
}))
  test(`a log that cannot be ${how} although the disk shows room is tried less and less often`, async () => {
    const { node, pause, pass } = setUp();
    Object.assign(node, { hasRoom: true, onStart: () => fail(pause) });
    pause.failed(FULL);
    await pass(120);
    assert.deepEqual([pause.isPaused, node.runs, node.starts], [true, false, 7]);
    node.onStart = () => {};
    await pass(30);
    assert.deepEqual([pause.isPaused, node.runs], [false, true]);
  });

test('any other failure is fatal, and so is a full disk while a cluster is created', async () => {
  const { node, pause } = setUp();
  pause.failed(failure('EIO'));
  await assert.rejects(
    pause.first(() => Promise.reject(FULL), false),
    FULL,
  );
  assert.deepEqual([pause.isPaused, node.fatal.length], [false, 1]);
});

test('a daemon that stops ends the wait', async () => {
  const { node, pause, pass, stop } = setUp();
  await pause.first(() => Promise.reject(FULL), true);
  await pass(5);
  stop.abort();
  await pause.ended;
  assert.deepEqual([node.starts, node.fatal], [0, []]);
});

test('the error names only what its caller may see', () => {
  const uses = [{ kind: 'volume', name: 'bank_data', path: '/v/bank_data', stack: 'bank', bytes: 9 }];
  const conditions = [
    { type: 'DiskPressure', reason: 'Exhausted', message: '', space: { mountPoint: '/', uses } },
  ];
  const text = (caller) => {
    const { message, details } = fullDiskError('/data', conditions, caller);
    return message + JSON.stringify(details);
  };
  assert.match(text({ stacks: null }), /bank_data/);
  for (const caller of [{ stacks: ['shop'] }, undefined]) assert.doesNotMatch(text(caller), /bank/);
});
