/**
 * The process tasks that other nodes started on this machine. Their records may have been deleted with their data
 * directory, so they are found in /proc: a supervisor leads a session and holds its task's `exit` file open.
 */
import { readFile, readlink, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { processIds } from '../../../system/open-paths.ts';
import { type Clock, sleep } from '../../../base/clock.ts';
import { isId } from '../../../model/ids.ts';
import type { OrphanedTask } from '../docker/orphans.ts';
import { hostCgroupLayout, TaskCgroups } from './sandbox/cgroup.ts';
import { removeSecrets, secretsRoot } from './files.ts';
import type { ProcessRun } from './task-directory.ts';
import { removeNamespace } from './sandbox/network.ts';
import { killSession, signalTask, STOP_POLL_MS } from './session.ts';
import { isAlive, readBootId, readStat } from './shim.ts';

/** Time between SIGTERM and SIGKILL for a task whose own settings are lost, milliseconds. */
export const ORPHAN_GRACE_MS = 10_000;

/** The local node. */
interface Own {
  readonly nodeId: string;
  readonly dataDir: string;
  readonly hasDelegatedCgroup?: boolean | undefined;
}

interface Supervisor {
  readonly run: ProcessRun;
  readonly nodeId: string;
  readonly taskId: string;
  readonly dataDir: string;
  readonly isDeleted: boolean;
}

/** Lists the process tasks of other nodes, as far as this process may inspect them. */
export async function orphanedProcesses(own: Own, clock: Clock): Promise<OrphanedTask[]> {
  const ownDirectory = await realpath(own.dataDir);
  const orphans: OrphanedTask[] = [];
  for (const pid of (await processIds()).map(Number)) {
    const found = await supervisorAt(pid).catch(() => null);
    if (found === null || found.nodeId === own.nodeId) continue;
    orphans.push({
      nodeId: found.nodeId,
      // A file that still exists under this path is in another mount namespace, or the runtime's own concern.
      isFromOwnDirectory: found.isDeleted && found.dataDir === ownDirectory,
      remove: (signal) => removeTask(found, own, clock, signal),
    });
  }
  return orphans;
}

async function supervisorAt(pid: number): Promise<Supervisor | null> {
  const stat = readStat(pid);
  if (stat?.session !== pid) return null;
  const argv = (await readFile(`/proc/${pid}/cmdline`, 'utf8')).split('\0');
  if (!argv.includes('swarmd-task')) return null;
  const exitFile = await readlink(`/proc/${pid}/fd/3`);
  const [, dataDir = '', taskId = '', deleted] =
    /^(.*)\/tasks\/(\w+)\/exit( \(deleted\))?$/.exec(exitFile) ?? [];
  const [, nodeId = ''] =
    /(?:^|\0)SWARMD_NODE=(\w+)/.exec(await readFile(`/proc/${pid}/environ`, 'utf8')) ?? [];
  if (!isId(taskId) || !isId(nodeId)) return null;
  const isolated = argv[0]?.endsWith('unshare') === true;
  const run = { pid, startTicks: stat.startTicks, bootId: readBootId(), isolated, startedAtMs: 0, note: '' };
  return { run, nodeId, taskId, dataDir, isDeleted: deleted !== undefined };
}

async function removeTask(
  { run, taskId, dataDir }: Supervisor,
  own: Own,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const deadline = clock.monotonicMs() + ORPHAN_GRACE_MS;
  if (isAlive(run)) await signalTask(run, 'SIGTERM');
  while (isAlive(run) && clock.monotonicMs() < deadline) await sleep(clock, STOP_POLL_MS, signal);
  await killSession(run, clock, signal);
  await new TaskCgroups(hostCgroupLayout(own.hasDelegatedCgroup === true)).remove(taskId);
  await removeNamespace(taskId);
  await removeSecrets(join(await secretsRoot(join(dataDir, 'tasks')), taskId));
}
