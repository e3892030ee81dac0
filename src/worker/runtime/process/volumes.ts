/**
 * The volumes of process tasks, which are plain directories: `<dataDir>/volumes/NAME`, and
 * `<dataDir>/task-volumes/TASK/NAME` for those that go with their task.
 */
import { chmod, chown, lstat, mkdir, readdir, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { dirname, isAbsolute, join } from 'node:path';
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import type { NodeVolumes } from '../../../model/objects.ts';
import { REPORTED_VOLUMES_MAX } from '../../../model/placement/local-volumes.ts';
import type { Mount } from '../../../model/spec.ts';
import { isTaskVolume } from '../../../model/volumes/mounts.ts';
import { SAFE_VOLUME_NAME, TASK_VOLUME_MODE } from '../../../model/workload/volumes.ts';
import { createDirectories, pathBelow } from './files.ts';
import type { ProcessUser } from './sandbox/user.ts';

/** Beside the volumes, for their clones and staged data. */
export const SCRATCH_DIRECTORY = '.scratch';

export interface VolumeContext {
  readonly dataDir: string;
  /** The process of the task that is removed last. */
  readonly owner: string;
  readonly user: ProcessUser | null;
  readonly isolate: boolean;
}

function requireVolumeName(name: string): void {
  if (!SAFE_VOLUME_NAME.test(name)) throw invalidArgument(`invalid volume name '${name}'`);
}

/** Creates the volume of a mount, and returns a bind mount of it. Other mounts stay as they are. */
export async function asBind(mount: Mount, { dataDir, owner, user, isolate }: VolumeContext): Promise<Mount> {
  const { type, source: name = '', target, readOnly, volume = {} } = mount;
  if (type !== 'volume') return mount;
  // A template may have expanded to anything.
  requireVolumeName(name);
  const isOwn = isTaskVolume(mount);
  const source = isOwn ? join(dataDir, 'task-volumes', owner, name) : join(dataDir, 'volumes', name);
  // An isolated task gets it mounted by root, so no other user needs a way to it.
  await mkdir(dirname(source), { recursive: true, mode: isolate ? 0o700 : 0o711 });
  const isNew = (await mkdir(source, { recursive: true })) !== undefined;
  const fresh = isNew ? { ...user, mode: isOwn ? TASK_VOLUME_MODE : 0o755 } : {};
  const { uid = -1, gid = -1, mode } = { ...fresh, ...volume };
  await chown(source, uid, gid).catch((cause: unknown) => {
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      `volume ${name} cannot get its owner: swarmd must run as root`,
      { cause },
    );
  });
  if (mode !== undefined) await chmod(source, mode);
  return { type: 'bind', source, target, readOnly };
}

export async function hasVolume(dataDir: string, name: string): Promise<boolean> {
  return (await stat(join(dataDir, 'volumes', name)).catch(() => null)) !== null;
}

export async function removeVolume(dataDir: string, name: string): Promise<void> {
  requireVolumeName(name);
  await rm(join(dataDir, 'volumes', name), { recursive: true, force: true });
}

/** Whether a task without a mount namespace can have the mount, as a link in its working directory. */
export function isLinkable({ type, target, readOnly }: Mount): boolean {
  return type !== 'tmpfs' && !readOnly && !isAbsolute(target);
}

/** Creates the mount point of a relative target in `work` or, without isolation, a link to the source. */
export async function placeMount(
  work: string,
  { source, target }: Mount,
  { user, isolate }: VolumeContext,
): Promise<void> {
  const relative = pathBelow(target);
  const place = join(work, relative);
  await createDirectories(work, dirname(relative), user);
  const found = await lstat(place).catch(() => null);
  // An artifact may have put a link there, which a mount would follow.
  if (found !== null && (!isolate || found.isSymbolicLink())) await rm(place, { recursive: true });
  if (!isolate) await symlink(source ?? '', place);
  else if (source === undefined || (await stat(source)).isDirectory())
    await createDirectories(work, relative, user);
  else await writeFile(place, '');
}

export function removeTaskVolumes(dataDir: string, owner: string): Promise<void> {
  return rm(join(dataDir, 'task-volumes', owner), { recursive: true, force: true });
}

/** Removes the volumes of tasks that no longer exist, which a crash can leave behind. */
export async function removeStrayVolumes(dataDir: string, taskIds: readonly string[]): Promise<void> {
  for (const owner of await readdir(join(dataDir, 'task-volumes')).catch(() => [])) {
    if (!taskIds.includes(owner)) await removeTaskVolumes(dataDir, owner);
  }
}

/** The named volumes, for the node's description. */
export async function reportVolumes(dataDir: string): Promise<{ readonly volumes?: NodeVolumes }> {
  const names = await readdir(join(dataDir, 'volumes')).catch(() => null);
  if (names === null) return {};
  const local = names.filter((name) => name !== SCRATCH_DIRECTORY).sort();
  return { volumes: { engineId: '', local: local.slice(0, REPORTED_VOLUMES_MAX), other: [] } };
}
