/** Finds the containers that still use what was deleted. They do not see what is at its path now. */
import { readFile, readlink } from 'node:fs/promises';
import { basename } from 'node:path';
import { cleanPath } from '../../../model/access/grant.ts';
import type { Task } from '../../../model/objects.ts';
import type { DeletedMount } from '../../../model/status/node-description.ts';
import { boundPath, directoryAmong, isOfSystem } from '../../../model/volumes/directories.ts';
import { openPaths, processIds } from '../../../system/open-paths.ts';
import { unescapedPath } from '../../core/written-disks.ts';
import { idInContainer } from './identity.ts';

/** One for each service, by preference a file, which a restart would lose. It never rejects. */
export async function deletedMounts(tasks: readonly Task[]): Promise<DeletedMount[]> {
  const found = new Map<string, DeletedMount>();
  for (const { serviceId, spec, status } of tasks) {
    const binds = spec.container.mounts.filter((mount) => !isOfSystem(boundPath(mount) ?? '/'));
    const pid = status.container?.pid ?? 0;
    if (binds.length === 0 || status.state !== 'running' || pid === 0) continue;
    const deleted = await deletedTargets(pid);
    for (const mount of binds.filter(({ target }) => deleted.has(cleanPath(target)))) {
      const { target } = mount;
      // Editors replace a file at each save. That does harm only if the service writes to the earlier one.
      const isWritten =
        !mount.readOnly && directoryAmong(spec.placement.directories ?? [], mount) !== undefined;
      const isFile = (await idInContainer(pid, target)) === null;
      if (isFile && isWritten) found.set(serviceId, { serviceId, target, isFile });
      else if (!isFile) found.getOrInsert(serviceId, { serviceId, target });
    }
  }
  return [...found.values()];
}

/** The kernel marks the root of such a mount (proc_pid_mountinfo(5)). Reading that never waits for a disk. */
async function deletedTargets(pid: number): Promise<Set<string>> {
  const lines = (await readFile(`/proc/${pid}/mountinfo`, 'utf8').catch(() => '')).split('\n');
  return new Set(
    lines.flatMap((line) => {
      const [, , , root = '', target = ''] = line.split(' ');
      return root.endsWith('//deleted') ? unescapedPath(target) : [];
    }),
  );
}

/** Whether a process in the container of any of `pids` has one of the deleted files open. */
export async function holdsDeleted(pids: readonly number[], files: readonly string[]): Promise<boolean> {
  const namespaceOf = (pid: number | string): Promise<string> =>
    readlink(`/proc/${pid}/ns/mnt`).catch(() => '');
  const containers = new Set((await Promise.all(pids.map(namespaceOf))).filter(Boolean));
  const names = new Set(files.map((file) => `${basename(file)} (deleted)`));
  for (const pid of containers.size === 0 ? [] : await processIds())
    if (containers.has(await namespaceOf(pid)))
      for await (const path of openPaths(pid)) if (names.has(basename(path))) return true;
  return false;
}
