/** Keeps a runtime from recreating a volume whose data a task requires. */
import { SwarmdError } from '../../base/errors.ts';
import { deletedVolumeText, type TaskWithVolumes } from '../../model/placement/local-volumes.ts';
import { anonymousPrefix } from '../../model/stack/project.ts';

/** Throws an error that makes the task wait, without using up its restarts, while such a volume is missing. */
export async function requireExistingVolumes(
  { existingVolumes = [], nodeId }: Partial<TaskWithVolumes>,
  exists: (name: string) => Promise<boolean>,
): Promise<void> {
  // A node cannot know whether others have lost a volume of that name too.
  const flag = nodeId ? ` --node ${nodeId}` : '';
  for (const name of existingVolumes) {
    if (!(await exists(name)))
      throw new SwarmdError('UNAVAILABLE', deletedVolumeText(name, 'this node', flag), {
        details: { waits: true },
      });
  }
}

/** The same for the anonymous volumes of the task's slot, which go by their common prefix. */
export async function requireAnonymousVolumes(
  task: TaskWithVolumes,
  exist: () => Promise<boolean>,
): Promise<void> {
  if (task.hasAnonymousData === true)
    await requireExistingVolumes({ ...task, existingVolumes: [anonymousPrefix(task)] }, exist);
}
