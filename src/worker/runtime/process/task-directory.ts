/**
 * The on-disk state of one process task, in `<dataDir>/tasks/<task id>/`:
 * - task.json: what to run; written last at creation.
 * - run.json: the process; written before the command starts.
 * - exit: the exit code, written by the supervisor.
 * - setup: errors of the sandbox setup.
 * - stdout.log, stderr.log and their `.times` files.
 * - work/ (the working directory), tmp/ and, with API access, api.sock.
 *
 * The directory is named `<task id>.partial` until it is complete.
 */
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { writeFileAtomically } from '../../../base/durable-files.ts';
import { ignoreMissing } from '../../../base/errors.ts';
import { isId, type TaskId } from '../../../model/ids.ts';
import type { PortMapping } from '../../../model/objects.ts';
import type { ContainerSpec, HealthCheck, ResourceAmount } from '../../../model/spec.ts';
import type { ProcessIdentity } from './shim.ts';
import type { Sandbox } from './sandbox/namespaces.ts';
import { holderOf } from '../../core/pod.ts';
import { memberId } from '../../../model/workload/member-id.ts';
import type { PodShape, TaskNamespace } from '../../types.ts';
import { decodeWorkerFile, encodeWorkerFile } from '../../store.ts';

/** The content of task.json: everything needed to start the task. */
export interface ProcessRecord {
  readonly taskId: TaskId;
  readonly argv: readonly string[];
  /** The environment, without the values in `variablesFile`. */
  readonly env: Readonly<Record<string, string>>;
  /** The file, normally on a tmpfs, with what `env` and `argv` have from secrets and configs (variables.ts). */
  readonly variablesFile?: string;
  readonly cwd: string;
  readonly uid: number | null;
  readonly gid: number | null;
  readonly stopSignal: string;
  readonly stopGraceMs: number;
  /** Supplementary gids. */
  readonly groups?: readonly number[];
  readonly noNewPrivileges?: boolean;
  readonly ulimits?: ContainerSpec['ulimits'];
  readonly oomScoreAdj?: number;
  /** The task's sandbox; null or absent if it is not isolated. */
  readonly surroundings?: Sandbox | null;
  /** The sources of the mounts that a task without a sandbox has as links. */
  readonly linked?: readonly string[];
  /** Its service requested access to the API socket. */
  readonly apiAccess?: boolean;
  /** The directory of its secrets, normally on a tmpfs. */
  readonly secretsFolder?: string;
  /** Cache keys of the downloads that it uses. */
  readonly downloads?: readonly string[];
  /** Bytes of output to keep per stream: 0 for none, absent for the default. */
  readonly logBytesMax?: number;
  readonly healthCheck?: HealthCheck;
  readonly limits?: ResourceAmount;
  readonly ports: readonly PortMapping[];
  /** Host ports that the user fixed, which are never reallocated. */
  readonly fixedPorts: readonly number[];
  /** Absent: the task uses the node's network. */
  readonly namespace?: TaskNamespace;
  /** The resolv.conf of an isolated task on the node's network. Absent: the node's. */
  readonly resolvConf?: string;
  /** Set for the processes of a pod. */
  readonly pod?: PodShape;
}

/** The process whose id names the task's network namespace and volumes. It is removed last. */
export function holderId(taskId: TaskId, pod: PodShape | undefined): TaskId {
  return pod === undefined ? taskId : memberId(pod, holderOf(pod));
}

export interface ProcessRun extends ProcessIdentity {
  /** It has its own namespaces, and its first child is the supervisor. */
  readonly isolated?: boolean;
  /** The daemon's files are hidden from it; absent for tasks that 0.1.0 started. */
  readonly hidesDaemon?: boolean;
  readonly startedAtMs: number;
  /** Limits that this host could not enforce; empty if there are none. */
  readonly note: string;
}

export interface ProcessExit {
  readonly code: number;
  readonly atMs: number;
  /** The supervisor itself received SIGTERM. Absent if it does not record that. */
  readonly wasSignalled?: boolean;
}

export function taskDirectory(root: string, taskId: string): string {
  return join(root, taskId);
}

export function partialDirectory(root: string, taskId: string): string {
  return join(root, `${taskId}.partial`);
}

/** Ids of all tasks with a complete directory. */
export async function listTaskDirectories(root: string): Promise<TaskId[]> {
  const names = (await readdir(root).catch(ignoreMissing)) ?? [];
  return names.filter(isId) as TaskId[];
}

/** Paths of the files that state a format; that of task.json covers the rest of its task's directory. */
export async function processFiles(root: string): Promise<string[]> {
  const ids = await listTaskDirectories(root).catch(() => []);
  return ids.flatMap((id) => ['task.json', 'run.json'].map((name) => join(taskDirectory(root, id), name)));
}

export function readRecord(directory: string): Promise<ProcessRecord | null> {
  return readJson<ProcessRecord>(join(directory, 'task.json'));
}

export function readRun(directory: string): Promise<ProcessRun | null> {
  return readJson<ProcessRun>(join(directory, 'run.json'));
}

export function writeRecord(directory: string, record: ProcessRecord): Promise<void> {
  return writeFileAtomically(join(directory, 'task.json'), encodeWorkerFile(record));
}

export function writeRun(directory: string, run: ProcessRun): Promise<void> {
  return writeFileAtomically(join(directory, 'run.json'), encodeWorkerFile(run));
}

/** The exit code that the supervisor wrote; null until it is completely written. */
export async function readExit(directory: string): Promise<ProcessExit | null> {
  const path = join(directory, 'exit');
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

/** Removes the incomplete directories of a previous daemon. */
export async function removePartialDirectories(root: string): Promise<void> {
  const names = await readdir(root).catch(() => []);
  for (const name of names) {
    if (name.endsWith('.partial')) await rm(join(root, name), { recursive: true, force: true });
  }
}

async function readText(path: string): Promise<string | null> {
  return (await readFile(path, 'utf8').catch(ignoreMissing)) ?? null;
}

async function readJson<T>(path: string): Promise<T | null> {
  const text = await readText(path);
  // No validation: swarmd wrote the file, atomically.
  return text === null ? null : (decodeWorkerFile(path, text) as T);
}
