/**
 * Starts the command of a process task. The command does not run until its limits are in place and its pid is on disk.
 */
import { execFile } from 'node:child_process';
import { constants } from 'node:fs';
import { mkdir, open, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Clock } from '../../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import { readOrEmpty } from '../../../system/read-or-empty.ts';
import type { TaskCgroups } from './sandbox/cgroup.ts';
import { memberId } from '../../../model/workload/member-id.ts';
import { holderId, type ProcessRecord, type ProcessRun, writeRun } from './task-directory.ts';
import { withHiddenFiles } from './sandbox/hidden-paths.ts';
import { logPath } from './logs.ts';
import { insideNamespace, createNamespace, hasNamespace, withResolver } from './sandbox/network.ts';
import { startShim, supervised, type WaitingShim } from './shim.ts';
import { throughShells, valuesOf } from './variables.ts';
import { asUser } from './sandbox/namespaces.ts';
import type { WatchdogTargets } from '../../fence/types.ts';

export interface LaunchOptions {
  readonly clock: Clock;
  readonly watchdog?: WatchdogTargets | undefined;
  readonly cgroups: TaskCgroups;
  /** The daemon's API socket. */
  readonly socketPath: string;
}

/** A task that is ready to run; `shim.release()` starts its command. */
export interface Launch {
  readonly run: ProcessRun;
  readonly shim: WaitingShim;
}

/** Room for an exit code and how it came about. */
const EXIT_BYTES = 16;

/** Spawns a task's supervisor, applies its limits and records its pid. Throws RUNTIME if the node cannot do so. */
export async function prepareLaunch(
  directory: string,
  record: ProcessRecord,
  { clock, cgroups, socketPath, watchdog }: LaunchOptions,
): Promise<Launch> {
  const { argv, env } = throughShells(await valuesOf(record));
  const flags = constants.O_WRONLY | constants.O_CREAT;
  const outputs = (['stdout', 'stderr'] as const).map((stream) =>
    record.logBytesMax === 0 ? '/dev/null' : logPath(directory, stream),
  );
  const exitPath = join(directory, 'exit');
  // The supervisor overwrites this in place, so that it can record the exit on a full disk.
  await writeFile(exitPath, '\n'.repeat(EXIT_BYTES), { mode: 0o600 });
  const paths = [...outputs, exitPath, join(directory, 'setup')];
  const files = await Promise.all(
    paths.map((path) => open(path, path === exitPath ? flags : flags | constants.O_APPEND, 0o600)),
  );
  const [stdoutFd = 1, stderrFd = 1, exitFd = 1, setupFd = 1] = files.map(({ fd }) => fd);
  const sandbox = record.surroundings
    ? withHiddenFiles(record.surroundings, record, directory, socketPath)
    : null;
  const { uid, gid, groups = [], noNewPrivileges = false } = record;
  const isolated = sandbox !== null;
  let shim: WaitingShim | null = null;
  try {
    if (isolated && record.secretsFolder !== undefined)
      await mkdir(record.secretsFolder, { recursive: true, mode: 0o711 });
    const prefix = isolated ? asUser({ uid, gid, groups, noNewPrivileges }) : [];
    const plain = supervised([...prefix, ...argv], sandbox, record.cwd);
    const { namespace, resolvConf, taskId, pod } = record;
    const command = resolvConf === undefined ? plain : await withResolver(taskId, resolvConf, plain);
    const holder = holderId(taskId, pod);
    // The first process of a pod creates it for all.
    const isFirst = pod === undefined || memberId(pod, pod.init[0] ?? '') === taskId;
    if (namespace !== undefined && (isFirst || !hasNamespace(holder)))
      await createNamespace(holder, namespace);
    // Only root can create and enter namespaces, so privileges are dropped afterwards.
    const isRoot = isolated || namespace !== undefined;
    const late = isolated ? { uid: null, gid: null } : { uid, gid };
    shim = await startShim({
      command: namespace === undefined ? command : insideNamespace(holder, command, late),
      cwd: record.cwd,
      env,
      uid: isRoot ? null : uid,
      gid: isRoot ? null : gid,
      stdoutFd,
      stderrFd,
      exitFd,
      setupFd,
    });
    const { pid } = shim.identity;
    await setUlimits(pid, record.ulimits ?? []);
    if (record.oomScoreAdj !== undefined)
      await writeFile(`/proc/${pid}/oom_score_adj`, String(record.oomScoreAdj));
    const note = await cgroups.apply(record.taskId, pid, record.limits);
    const run: ProcessRun = {
      ...shim.identity,
      isolated,
      hidesDaemon: isolated,
      startedAtMs: clock.nowMs(),
      note,
    };
    watchdog?.beforeStart(taskId, { kind: 'session', ...run, stopSignal: record.stopSignal });
    await writeRun(directory, run);
    return { run, shim };
  } catch (error) {
    shim?.abandon();
    if (error instanceof SwarmdError) throw error;
    const message = `cannot start ${record.argv[0] ?? ''}: ${errorMessage(error)}`;
    throw new SwarmdError('RUNTIME', message, { cause: error });
  } finally {
    for (const file of files) await file.close();
  }
}

const runFile = promisify(execFile);

async function setUlimits(pid: number, ulimits: NonNullable<ProcessRecord['ulimits']>): Promise<void> {
  const format = (value: number): string => (value < 0 ? 'unlimited' : String(value));
  for (const { name, soft, hard } of ulimits) {
    try {
      await runFile('/usr/bin/prlimit', ['--pid', String(pid), `--${name}=${format(soft)}:${format(hard)}`]);
    } catch (cause) {
      const { stderr = errorMessage(cause) } = cause as { readonly stderr?: string };
      const reason = stderr.trim().split('\n')[0];
      throw new SwarmdError(
        'RUNTIME',
        `the limit ${name}=${soft}:${hard} cannot be set on this node: ${reason}`,
        {
          cause,
        },
      );
    }
  }
}

/** The error output of a failed sandbox setup; empty if there is none. */
export function setupFailure(directory: string): string {
  return readOrEmpty(join(directory, 'setup')).trim().split('\n').slice(0, 3).join('; ');
}
