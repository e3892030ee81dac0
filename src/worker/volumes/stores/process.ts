/** The volumes of process tasks. Their writers are paused with SIGSTOP, which needs no cgroup. */
import { readdirSync, readlinkSync } from 'node:fs';
import { mkdir, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { ignoreMissing } from '../../../base/errors.ts';
import { readOrEmpty } from '../../../system/read-or-empty.ts';
import { readRelocatedRecord } from '../../runtime/process/relocate.ts';
import { isAlive, type ProcessStat, readStat, sendSignal } from '../../runtime/process/shim.ts';
import {
  listTaskDirectories,
  type ProcessRun,
  readRun,
  taskDirectory,
} from '../../runtime/process/task-directory.ts';
import { SCRATCH_DIRECTORY } from '../../runtime/process/volumes.ts';
import { inodeOf, isEmpty, removeTree } from '../disk.ts';
import type { PauseEntry, VolumeStore, VolumeUser } from './types.ts';
import { withRealPaths } from '../paths/links.ts';
import { reaches } from './sources.ts';

function mountNamespace(pid: number): string | null {
  try {
    return readlinkSync(`/proc/${pid}/ns/mnt`);
  } catch {
    return null;
  }
}

/** Includes commands of `exec`, and children in sessions of their own, as PostgreSQL's are. Parents come first. */
function processesOf(runs: readonly ProcessRun[]): ProcessStat[] {
  const namespaces = new Set(runs.map(({ pid }) => mountNamespace(pid)));
  for (const shared of [null, mountNamespace(process.pid)]) namespaces.delete(shared);
  const members = new Set(runs.map(({ pid }) => pid));
  return readdirSync('/proc')
    .flatMap((name) => (/^\d+$/.test(name) ? (readStat(Number(name)) ?? []) : []))
    .sort((a, b) => a.startTicks - b.startTicks || a.pid - b.pid)
    .filter(({ pid, parent, session }) => {
      if (members.has(session) || members.has(parent) || namespaces.has(mountNamespace(pid)))
        members.add(pid);
      return members.has(pid);
    });
}

/** A parent waits in state D until its `vfork` child, which may be stopped, has started its program. */
function isPaused({ pid, state }: ProcessStat, all: readonly ProcessStat[]): boolean {
  if (state !== 'D') return 'TtZX'.includes(state);
  return all.some(({ parent }) => parent === pid) && /fork|clone/.test(readOrEmpty(`/proc/${pid}/wchan`));
}

async function send(entry: PauseEntry, signal: NodeJS.Signals): Promise<void> {
  const [pid = 0, startTicks = -1] = entry.split(' ').map(Number);
  if (readStat(pid)?.startTicks === startTicks) sendSignal(pid, signal);
}

export function processStore(dataDir: string): VolumeStore {
  const [root, tasks] = [join(dataDir, 'volumes'), join(dataDir, 'tasks')];
  const create = async (...names: string[]): Promise<string> => {
    await mkdir(root, { recursive: true, mode: 0o711 });
    await mkdir(join(root, ...names), { recursive: true, mode: 0o700 });
    return join(root, ...names);
  };
  const liveRun = async (id: string): Promise<ProcessRun | null> => {
    const run = await readRun(taskDirectory(tasks, id));
    return run !== null && isAlive(run) ? run : null;
  };
  return {
    async find(name) {
      const directory = join(root, name);
      return (await inodeOf(directory)) !== null ? { name, labels: {}, directory } : null;
    },
    create: (name) => create(name),
    // A stopped process holds nothing.
    release: () => Promise.resolve(),
    async removeIfEmpty(name) {
      if (await isEmpty(join(root, name))) await rmdir(join(root, name)).catch(ignoreMissing);
    },
    scratch: (key) => create(SCRATCH_DIRECTORY, key),
    hasScratch: async (key) => (await inodeOf(join(root, SCRATCH_DIRECTORY, key))) !== null,
    removeScratch: (key = '') => removeTree(join(root, SCRATCH_DIRECTORY, key)),
    root: async () => ((await inodeOf(root)) === null ? dataDir : root),
    async users(volumes, _signal, withParents = false) {
      const users: VolumeUser[] = [];
      for (const id of await listTaskDirectories(tasks)) {
        const record = (await liveRun(id)) && (await readRelocatedRecord(taskDirectory(tasks, id)));
        if (record === null) continue;
        const linked = (record.linked ?? []).map((source) => ({ source, readOnly: false }));
        const mounts = [];
        for (const { source, readOnly } of [...(record.surroundings?.mounts ?? []), ...linked]) {
          const paths = await withRealPaths(source === undefined ? [] : [source]);
          if (paths.some((path) => volumes.some((one) => reaches(path, one, withParents))))
            mounts.push({ readOnly });
        }
        const taskId = record.pod?.taskId ?? id;
        if (mounts.length > 0)
          users.push({
            id,
            taskId,
            title: `task ${taskId}`,
            writes: mounts.some(({ readOnly }) => !readOnly),
          });
      }
      return users;
    },
    async unpaused(users) {
      const runs = (await Promise.all(users.map(({ id }) => liveRun(id)))).filter((run) => run !== null);
      return processesOf(runs)
        .filter((one, _index, all) => !isPaused(one, all))
        .map(({ pid, startTicks }) => `${pid} ${startTicks}`);
    },
    pause: (entry) => send(entry, 'SIGSTOP'),
    resume: (entry) => send(entry, 'SIGCONT'),
  };
}
