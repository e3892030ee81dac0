/**
 * The folder of one process task: what was to be run, what runs, how it ended.
 *
 * Layout of `<dataDir>/tasks/<task id>/`: task.json (the record, written last at create), run.json (the process,
 * written before the command begins), exit (its code, by the supervisor), setup (what went wrong before the command),
 * stdout.log, stderr.log with their `.times`, work/ (working folder), tmp/ and, with API access, api.sock.
 * Invariant: a folder under its own name is complete; one in the making is called `<task id>.partial`.
 */
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { systemErrorCode } from '../../../base/errors.ts';
import { isId, type TaskId } from '../../../model/ids.ts';
import type { PortMapping } from '../../../model/objects.ts';
import type { ContainerSpec, HealthCheck, ResourceAmount } from '../../../model/spec.ts';
import type { ProcessIdentity } from './shim.ts';
import type { Sandbox } from './sandbox/namespaces.ts';
import type { TaskNamespace } from '../../types.ts';
import { decodeWorkerFile, encodeWorkerFile, writeFileAtomically } from '../../store.ts';

/** Everything needed to run the task again in every respect but the process itself. */
export interface ProcessRecord {
  readonly taskId: TaskId;
  readonly argv: readonly string[];
  /** Complete environment. */
  readonly env: Readonly<Record<string, string>>;
  readonly cwd: string;
  readonly uid: number | null;
  readonly gid: number | null;
  readonly stopSignal: string;
  readonly stopGraceMs: number;
  /** Additional groups, by number. */
  readonly groups?: readonly number[];
  readonly noNewPrivileges?: boolean;
  readonly ulimits?: ContainerSpec['ulimits'];
  readonly oomScoreAdj?: number;
  /** null or absent: it shares everything with the node. */
  readonly surroundings?: Sandbox | null;
  /** Its service asked for the API socket. */
  readonly apiAccess?: boolean;
  /** Where its secrets are, in memory. */
  readonly secretsFolder?: string;
  /** Downloads it was made of. */
  readonly downloads?: readonly string[];
  /** Bytes of output kept of each stream; 0: none, absent: the default. */
  readonly logBytesMax?: number;
  readonly healthCheck?: HealthCheck;
  readonly limits?: ResourceAmount;
  readonly ports: readonly PortMapping[];
  /** Ports the user fixed: never picked anew. */
  readonly fixedPorts: readonly number[];
  /** Absent: the task uses the node's network. */
  readonly namespace?: TaskNamespace;
}

export interface ProcessRun extends ProcessIdentity {
  /** It has namespaces of its own: its first child is the one that supervises. */
  readonly isolated?: boolean;
  /** The daemon's files are hidden from it; absent for tasks that 0.1.0 started. */
  readonly hidesDaemon?: boolean;
  readonly startedAtMs: number;
  /** What this host could not do for the task; empty when nothing. */
  readonly note: string;
}

export interface ProcessExit {
  readonly code: number;
  readonly atMs: number;
  /** The supervisor itself received SIGTERM; absent: it does not say. */
  readonly wasSignalled?: boolean;
}

/** Where a task's folder is, and the one while it is made. */
export function taskDirectory(root: string, taskId: string): string {
  return join(root, taskId);
}

export function partialDirectory(root: string, taskId: string): string {
  return join(root, `${taskId}.partial`);
}

/** Ids of all tasks with a complete folder. */
export async function listTaskDirectories(root: string): Promise<TaskId[]> {
  try {
    return (await readdir(root)).filter(isId) as TaskId[];
  } catch (error) {
    if (systemErrorCode(error) === 'ENOENT') return [];
    throw error;
  }
}

/** Paths of the files that state a format; that of task.json covers the rest of its task's directory. */
export async function processFiles(root: string): Promise<string[]> {
  const ids = await listTaskDirectories(root).catch(() => []);
  return ids.flatMap((id) => ['task.json', 'run.json'].map((name) => join(taskDirectory(root, id), name)));
}

export function readRecord(folder: string): Promise<ProcessRecord | null> {
  return readJson<ProcessRecord>(join(folder, 'task.json'));
}

export function readRun(folder: string): Promise<ProcessRun | null> {
  return readJson<ProcessRun>(join(folder, 'run.json'));
}

export function writeRecord(folder: string, record: ProcessRecord): Promise<void> {
  return writeFileAtomically(join(folder, 'task.json'), encodeWorkerFile(record));
}

export function writeRun(folder: string, run: ProcessRun): Promise<void> {
  return writeFileAtomically(join(folder, 'run.json'), encodeWorkerFile(run));
}

/** The exit code the supervisor wrote; null while it has not (completely). */
export async function readExit(folder: string): Promise<ProcessExit | null> {
  const path = join(folder, 'exit');
  const text = await readText(path);
  if (text === null || !/^\d+\n/.test(text)) return null;
  const [, how = ''] = text.split('\n');
  const exit = { code: Number.parseInt(text, 10), atMs: (await stat(path)).mtimeMs };
  return how === '' ? exit : { ...exit, wasSignalled: how === 'signalled' };
}

export async function removeTaskDirectory(root: string, taskId: string): Promise<void> {
  await rm(partialDirectory(root, taskId), { recursive: true, force: true });
  await rm(taskDirectory(root, taskId), { recursive: true, force: true });
}

/** Removes what an earlier life of the daemon began to make and did not finish. */
export async function removePartialDirectories(root: string): Promise<void> {
  const names = await readdir(root).catch(() => []);
  for (const name of names) {
    if (name.endsWith('.partial')) await rm(join(root, name), { recursive: true, force: true });
  }
}

async function readText(path: string): Promise<string | null> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    if (systemErrorCode(error) === 'ENOENT') return null;
    throw error;
  }
}

async function readJson<T>(path: string): Promise<T | null> {
  const text = await readText(path);
  // Written by this program, as a whole or not at all.
  return text === null ? null : (decodeWorkerFile(path, text) as T);
}
