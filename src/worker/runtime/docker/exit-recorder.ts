/**
 * Records container exits while the daemon is stopped: a detached `cat` copies the engine's event stream to a file.
 *
 * The recorder exits when the engine closes the stream, or is killed by the next daemon. The file identifies its
 * process, so no other one is ever signalled. If it cannot be started, only this evidence is lost.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync, writeFileSync, writeSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import type { LocalTask } from '../../core/local-task.ts';
import { NODE_LABEL } from './container-options.ts';
import { engineAddress } from './engine.ts';
import { isAlive, type ProcessIdentity, readBootId, readStat, sendSignal } from '../process/shim.ts';

/** Lines of the event log that a starting daemon keeps. */
const EVENT_LINES_MAX = 4_096;
/** Timeout for connecting to the engine. */
const CONNECT_MS = 1_000;
const RECORDER = 'recorder ';

export function eventLogPath(dataDir: string): string {
  return join(dataDir, 'worker', 'engine-events.log');
}

/** Whether any running container would not be replaced if it exited with 0. */
export function needsRecorder(tasks: readonly LocalTask[]): boolean {
  return tasks.some(
    ({ runtime, task, status }) =>
      runtime === 'docker' &&
      (status.state === 'starting' || status.state === 'running') &&
      (task?.desiredState === 'complete' || task?.spec.restart.condition !== 'any'),
  );
}

/** Starts a recorder for the containers of a node. Rejects when the engine does not accept a connection. */
export async function startRecorder(engineHost: string, nodeId: string, path: string): Promise<void> {
  const { socketPath, host = '', port } = engineAddress(engineHost);
  // Paused, so that this process reads nothing of the response.
  const socket = (socketPath === undefined ? connect(Number(port), host) : connect(socketPath)).pause();
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_MS) });
    const filters = { type: ['container'], event: ['kill', 'die'], label: [`${NODE_LABEL}=${nodeId}`] };
    // HTTP/1.0 avoids chunked encoding, so the body is one event per line.
    const request = `GET /events?filters=${encodeURIComponent(JSON.stringify(filters))} HTTP/1.0\r\nHost: docker\r\n\r\n`;
    await new Promise((resolve, reject) => socket.on('error', reject).write(request, resolve));
    await copyInBackground(socket, path);
  } finally {
    socket.destroy();
  }
}

async function copyInBackground(socket: Socket, path: string): Promise<void> {
  const file = openSync(path, 'a', 0o600);
  try {
    const child = spawn('cat', [], { cwd: '/', detached: true, stdio: [socket, file, 'ignore'] });
    await once(child, 'spawn');
    child.unref();
    const stat = readStat(child.pid as number);
    if (stat === null) return;
    const identity: ProcessIdentity = { pid: stat.pid, startTicks: stat.startTicks, bootId: readBootId() };
    writeSync(file, `\n${RECORDER}${JSON.stringify(identity)}\n`);
  } finally {
    closeSync(file);
  }
}

/** Kills the recorder named in the event log, and returns the latest events. They stay in the file. */
export function takeRecording(path: string): string[] {
  try {
    const lines = readFileSync(path, 'utf8').split('\n');
    for (const line of lines.filter((one) => one.startsWith(RECORDER))) killRecorder(line);
    const events = lines.filter((line) => line.startsWith('{')).slice(-EVENT_LINES_MAX);
    writeFileSync(path, events.map((line) => `${line}\n`).join(''));
    return events;
  } catch {
    // Most nodes never have the file.
    return [];
  }
}

function killRecorder(line: string): void {
  try {
    const identity = JSON.parse(line.slice(RECORDER.length)) as ProcessIdentity;
    if (isAlive(identity)) sendSignal(identity.pid, 'SIGTERM');
  } catch {
    // A line that a power loss cut short names a process of an earlier boot.
  }
}
