/** Finds the containers that still mount a directory that was deleted. They see it empty, whatever is at its path now. */
import { readFile } from 'node:fs/promises';
import { cleanPath } from '../../../model/access/grant.ts';
import type { Task } from '../../../model/objects.ts';
import type { DeletedMount } from '../../../model/status/node-description.ts';
import { boundPath } from '../../../model/volumes/directories.ts';
import { unescapedPath } from '../../core/written-disks.ts';
import { idInContainer } from './identity.ts';

/** Of each service, the first such mount. It never rejects. */
export async function deletedMounts(tasks: readonly Task[]): Promise<DeletedMount[]> {
  const found = new Map<string, DeletedMount>();
  for (const { serviceId, spec, status } of tasks) {
    const binds = spec.container.mounts.filter((mount) => boundPath(mount) !== undefined);
    const pid = status.container?.pid ?? 0;
    if (binds.length === 0 || status.state !== 'running' || pid === 0) continue;
    const deleted = await deletedTargets(pid);
    // An editor replaces a single file whenever it saves, and the container can still read the earlier one.
    for (const { target } of binds)
      if (
        !found.has(serviceId) &&
        deleted.has(cleanPath(target)) &&
        (await idInContainer(pid, target)) !== null
      )
        found.set(serviceId, { serviceId, target });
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
