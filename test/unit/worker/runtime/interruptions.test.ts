/** Whether a task that exited with 0 finished, or was stopped. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import type Dockerode from 'dockerode';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import type { TaskId } from '../../../../src/model/ids.ts';
import type { DockerEngine } from '../../../../src/worker/runtime/docker/engine.ts';
import {
  DockerExits,
  ENDED_WITH_ENGINE,
  STOPPED_FROM_OUTSIDE,
} from '../../../../src/worker/runtime/docker/exits.ts';
import { taskState } from '../../../../src/worker/runtime/docker/state.ts';
import { SHUTDOWN_WINDOW_MS, wasInterrupted } from '../../../../src/worker/runtime/process/interruption.ts';
import { readBootId } from '../../../../src/worker/runtime/process/shim.ts';

const TASK = 'task' as TaskId;
const { signal } = new AbortController();
const [BEFORE, ENGINE_START, AFTER] = [
  '2026-01-01T10:00:00Z',
  '2026-01-01T11:00:00Z',
  '2026-01-01T12:00:00Z',
];

function exitsWith(
  events: readonly string[],
  options: { liveRestore?: boolean; path?: string } = {},
): DockerExits {
  const engine = {
    call: (_what: string, _signal: AbortSignal, work: () => Promise<unknown>) => work(),
    wasDownAt: () => false,
    changes: {
      info: () => Promise.resolve({ LiveRestoreEnabled: options.liveRestore }),
      getNetwork: () => ({ inspect: () => Promise.resolve({ Created: ENGINE_START }) }),
    },
  };
  const exits = new DockerExits(engine as unknown as DockerEngine, options.path);
  for (const [action = '', value = ''] of events.map((event) => event.split(' '))) {
    if (action === 'stopping') exits.stopping(TASK);
    else exits.record({ action, labels: { 'swarmd.task': TASK, signal: value, exitCode: value } });
  }
  return exits;
}

function verdict(exits: DockerExits, FinishedAt: string, StopSignal?: string): Promise<string> {
  const info = { State: { ExitCode: 0, FinishedAt }, Config: { StopSignal } };
  return exits.interruption(TASK, info as unknown as Dockerode.ContainerInspectInfo, signal);
}

test('a container was interrupted if another program sent it its stop signal', async () => {
  assert.equal(await verdict(exitsWith(['kill 15', 'die 0']), AFTER), STOPPED_FROM_OUTSIDE);
  assert.equal(await verdict(exitsWith(['kill 3', 'die 0']), AFTER, 'SIGQUIT'), STOPPED_FROM_OUTSIDE);
  assert.equal(await verdict(exitsWith(['kill 1', 'die 0']), AFTER), '');
  assert.equal(await verdict(exitsWith(['stopping', 'kill 15', 'die 0']), AFTER), '');
});

test('a container that was seen to finish did so, even if its engine restarted since', async () => {
  assert.equal(await verdict(exitsWith(['die 0']), BEFORE), '');
});

test('without events, a restart of the engine decides, unless it keeps its containers', async () => {
  assert.equal(await verdict(exitsWith([]), BEFORE), ENDED_WITH_ENGINE);
  assert.equal(await verdict(exitsWith([]), AFTER), '');
  assert.equal(await verdict(exitsWith([], { liveRestore: true }), BEFORE), '');
});

test('the next daemon knows of a stop signal that this one saw', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-exits-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'events.log');
  exitsWith(['kill 15'], { path }).outdated(TASK, 'old');
  assert.deepEqual(
    ['old', 'new'].map((id) => exitsWith([], { path }).isOutdated(TASK, id)),
    [true, false],
  );
  assert.equal(await verdict(exitsWith([], { path, liveRestore: true }), BEFORE), STOPPED_FROM_OUTSIDE);
});

test('a failed run was interrupted if it got its stop signal, or ended unseen before this daemon', () => {
  for (const [events, StartedAt, expected] of [
    [['kill 15', 'die 143'], AFTER, true],
    [[], BEFORE, true],
    [[], AFTER, false],
    [['die 255'], BEFORE, false],
    [['stopping'], BEFORE, false],
  ] as const) {
    const info = { State: { Status: 'exited', StartedAt }, Config: {} } as Dockerode.ContainerInspectInfo;
    assert.equal(exitsWith(events).wasInterrupted(TASK, info, Date.parse(ENGINE_START)), expected);
  }
});

test('only a success outlives its pruned container', () => {
  assert.equal(exitsWith(['die 0']).pruned(TASK)?.container.exitCode, 0);
  for (const events of [[], ['die 1'], ['kill 15', 'die 0']])
    assert.equal(exitsWith(events).pruned(TASK), null);
});

test('a container that is being pruned before its start has not succeeded', () => {
  const State = { Status: 'removing', ExitCode: 0, Error: '', StartedAt: '0001-01-01T00:00:00Z' };
  const info = {
    State,
    Config: {},
    NetworkSettings: {},
    Mounts: [],
  } as unknown as Dockerode.ContainerInspectInfo;
  assert.equal(taskState(TASK, info).phase, 'created');
});

test('a process was interrupted if its supervisor was signalled and no daemon outlived that', async () => {
  const clock = new ManualClock();
  const nowMs = clock.nowMs();
  const judge = (bootId: string, atMs: number, wasSignalled?: boolean, stop = signal): Promise<boolean> => {
    const run = { pid: 1, startTicks: 1, bootId, startedAtMs: 0, note: '' };
    const exit = { code: 0, atMs, ...(wasSignalled === undefined ? {} : { wasSignalled }) };
    return wasInterrupted(run, exit, nowMs, clock, stop);
  };
  assert.equal(await judge('earlier boot', nowMs + 1, true), true);
  assert.equal(await judge('earlier boot', nowMs - 1, false), false);
  assert.equal(await judge('earlier boot', nowMs - 1), true);
  assert.equal(await judge(readBootId(), nowMs - 1, true), true);
  const stopping = new AbortController();
  const inShutdown = judge(readBootId(), nowMs, true, stopping.signal);
  const ownSignal = judge(readBootId(), nowMs, true);
  stopping.abort();
  await assert.rejects(inShutdown);
  clock.advance(SHUTDOWN_WINDOW_MS);
  assert.equal(await ownSignal, false);
});
