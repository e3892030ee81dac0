/**
 * Removes what a test bed leaves on the machine, from its directory alone: it works after a crash as well as at the end.
 *
 * Owns: `/tmp/swarmd-bed-PID-N` directories, the network namespaces `sbPID-N-*` and the bridges `sbrPID`.
 *
 * Invariant: only processes inside a bed's own namespaces, their descendants, and tasks of its daemons are ever ended.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, readlinkSync, rmdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';

const DIRECTORY = /^swarmd-bed-(\d+)-(\d+)$/;
const BRIDGE = /^sbr(\d+)$/;
const NAMESPACES = '/run/netns';
const CGROUPS = '/sys/fs/cgroup';

/** The directory of bed `sequence` of this process, and the prefix of its namespaces' names. */
export function bedNames(sequence: number): { readonly directory: string; readonly prefix: string } {
  return {
    directory: join(tmpdir(), `swarmd-bed-${process.pid}-${sequence}`),
    prefix: `sb${process.pid}-${sequence}-`,
  };
}

function list(directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}

function readOr<T>(read: () => T, otherwise: T): T {
  try {
    return read();
  } catch {
    // Processes and their files go away while one looks at them.
    return otherwise;
  }
}

interface Process {
  readonly pid: number;
  readonly parent: number;
  readonly namespaces: readonly string[];
}

function processes(): Process[] {
  return list('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map((name) => ({
      pid: Number(name),
      parent: Number(
        /\) \S (\d+)/.exec(readOr(() => readFileSync(`/proc/${name}/stat`, 'utf8'), ''))?.[1] ?? 0,
      ),
      namespaces: ['net', 'mnt'].map((kind) => readOr(() => readlinkSync(`/proc/${name}/ns/${kind}`), '')),
    }));
}

/** Whether it is a task of one of the bed's daemons: tasks outlive a killed daemon, in their own namespaces. */
function isTaskOf(directory: string, { pid }: Process): boolean {
  return readOr(() => readFileSync(`/proc/${pid}/environ`, 'utf8'), '').includes(`=${directory}/`);
}

/** The kernel reuses the id of a mount namespace that has ended, so the namespace must also have the bed's mounts. */
function isInside(ids: ReadonlySet<string>, directory: string, { pid, namespaces }: Process): boolean {
  const [network = '', mounts = ''] = namespaces;
  if (ids.has(network)) return true;
  return (
    ids.has(mounts) &&
    readOr(() => readFileSync(`/proc/${pid}/mountinfo`, 'utf8'), '').includes(`/${basename(directory)}/`)
  );
}

/** The processes in one of `namespaces` (as `net:[4026532000]`), the tasks of the bed, and all that they started. */
function processesWithin(namespaces: ReadonlySet<string>, directory: string): number[] {
  const all = processes().filter((one) => one.pid !== process.pid);
  const found = new Set(
    all
      .filter((one) => isInside(namespaces, directory, one) || isTaskOf(directory, one))
      .map((one) => one.pid),
  );
  for (let before = -1; before !== found.size;) {
    before = found.size;
    for (const one of all) if (found.has(one.parent)) found.add(one.pid);
  }
  return [...found];
}

function isRunning(pid: number): boolean {
  const state = /\) (\S)/.exec(readOr(() => readFileSync(`/proc/${pid}/stat`, 'utf8'), ''))?.[1];
  return state !== undefined && state !== 'Z';
}

function endAll(namespaces: ReadonlySet<string>, directory: string): void {
  const deadlineMs = performance.now() + 5_000;
  while (performance.now() < deadlineMs) {
    const pids = processesWithin(namespaces, directory).filter(isRunning);
    if (pids.length === 0) return;
    for (const pid of pids) readOr(() => process.kill(pid, 'SIGKILL'), false);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  }
}

/** Signals every process of the host with this network namespace and directory, its containers included. */
export function signalHost(network: string, directory: string, signal: NodeJS.Signals): void {
  for (const pid of processesWithin(new Set([network]), directory))
    readOr(() => process.kill(pid, signal), false);
}

function containerIds(directory: string): string[] {
  return list(directory).flatMap((host) => list(join(directory, host, 'engine/data/containers')));
}

function removeCgroups(ids: readonly string[]): void {
  for (const root of [CGROUPS, ...list(CGROUPS).map((name) => join(CGROUPS, name))]) {
    for (const id of ids) readOr(() => rmdirSync(join(root, 'docker', id)), undefined);
  }
}

/**
 * Ends everything of the bed in `directory`, then removes its namespaces, control groups and files. `mountNamespaces`
 * are the ids that the bed wrote to its directory. Synchronous, so that it also runs while the process exits.
 */
export function removeBed(directory: string, prefix: string): void {
  const names = list(NAMESPACES).filter((name) => name.startsWith(prefix));
  const ids = names.map((name) => `net:[${statSync(join(NAMESPACES, name)).ino}]`);
  const mounts = readOr(() => readFileSync(join(directory, 'mount-namespaces'), 'utf8'), '').split('\n');
  endAll(new Set([...ids, ...mounts].filter((id) => id !== '')), directory);
  for (const name of names)
    readOr(() => execFileSync('ip', ['netns', 'del', name], { stdio: 'ignore' }), null);
  removeCgroups(containerIds(directory));
  rmSync(directory, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
}

/** Removes the beds of processes that have exited. */
export function removeLeftovers(): void {
  for (const name of list(tmpdir())) {
    const [, pid, sequence] = DIRECTORY.exec(name) ?? [];
    if (pid === undefined || sequence === undefined || isRunning(Number(pid))) continue;
    removeBed(join(tmpdir(), name), `sb${pid}-${sequence}-`);
  }
  // The bridge of an engine on this machine's own network outlives a killed engine, and two bridges with the same
  // subnet black-hole its traffic.
  for (const name of list('/sys/class/net')) {
    const [, pid] = BRIDGE.exec(name) ?? [];
    if (pid === undefined || isRunning(Number(pid))) continue;
    readOr(() => execFileSync('ip', ['link', 'del', name], { stdio: 'ignore' }), null);
  }
}
