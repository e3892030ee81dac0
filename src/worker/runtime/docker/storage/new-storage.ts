/**
 * Gives new storage to the first user other than root that is about to write there (ADR 172).
 * Invariant: storage that has files changes its owner only if it was marked with `UNOWNED_MODE` while it was empty.
 */
import { constants, type Stats } from 'node:fs';
import { chmod, lchown, lstat, open, opendir } from 'node:fs/promises';
import { join } from 'node:path';
import type Dockerode from 'dockerode';
import { hasCode, systemErrorCode } from '../../../../base/errors.ts';
import type { TaskWithVolumes } from '../../../../model/placement/local-volumes.ts';
import { BUNDLE_RECORDS } from '../../../../model/stack/bundle.ts';
import { isBindName } from '../../../../model/volumes/directories.ts';
import { UNOWNED_MODE } from '../../../../model/volumes/whereabouts.ts';
import { setsOwner } from '../../../../model/workload/volumes.ts';
import type { DockerEngine } from '../engine.ts';
import { type HelperJob, withHelper } from './helper.ts';
import { atPath } from './host-mounts.ts';
import { isRootUser, numericUser, type UserIds } from './users.ts';

/** The mode of a volume that neither an image nor a spec has given an owner. */
const ENGINE_MODE = 0o755;
/** A directory with more entries is not new. */
const ENTRIES_MAX = 1_000;

const isMarked = ({ mode }: Stats): boolean => (mode & 0o7777) === UNOWNED_MODE;
const isOfEngine = ({ uid, gid, mode }: Stats): boolean => uid + gid === 0 && (mode & 0o7777) === ENGINE_MODE;

export function canSetOwners({ remapsUsers }: DockerEngine): boolean {
  return !remapsUsers && process.getuid?.() === 0;
}

async function hasOnly(directory: string, test: (name: string) => Promise<boolean>): Promise<boolean> {
  let count = 0;
  for await (const { name } of await opendir(directory))
    if (++count > ENTRIES_MAX || !(await test(name))) return false;
  return true;
}

function isEmpty(directory: string): Promise<boolean> {
  return hasOnly(directory, (name) => Promise.resolve(name === BUNDLE_RECORDS));
}

function hasOnlyFilesOfRoot(directory: string): Promise<boolean> {
  return hasOnly(directory, async (name) => !(await lstat(join(directory, name)).catch(() => null))?.uid);
}

/** Lets a user other than root write to a new volume, or to a directory that `up` has created. */
export async function giveToUser(
  { engine, nodeId }: Pick<HelperJob, 'engine' | 'nodeId'>,
  task: TaskWithVolumes,
  { Config, Image }: Dockerode.ContainerInspectInfo,
  { Name = '', Source }: Dockerode.ContainerInspectInfo['Mounts'][number],
  signal: AbortSignal,
): Promise<void> {
  if (!canSetOwners(engine)) return;
  const user = Config.User || '';
  await using handle = await open(Source, constants.O_DIRECTORY).catch(() => null);
  if (handle === null) return;
  const stats = await handle.stat();
  const standsForBind = Name === '' || isBindName(Name);
  if (standsForBind && isMarked(stats)) {
    // A volume begins as root's, and a directory as that of the user who ran `up`.
    const isTaken = stats.uid !== 0 && (Name !== '' || !(await hasOnlyFilesOfRoot(Source)));
    if (isTaken) return await handle.chmod(ENGINE_MODE);
    if (isRootUser(user)) return;
  } else {
    if (Name === '' || !isOfEngine(stats) || (isRootUser(user) && !standsForBind)) return;
    const hasOwner = task.spec.container.mounts.some((one) => one.source === Name && setsOwner(one));
    if (hasOwner || !(await isEmpty(Source))) return;
    // Root may write here before the application starts.
    if (isRootUser(user)) return await handle.chmod(UNOWNED_MODE);
  }
  const job = { engine, nodeId, taskId: task.id, image: Image, signal };
  const owner = numericUser(user) ?? (await withHelper(job, [], (helper) => helper.user(user)));
  if (owner !== null) await handle.chown(owner.uid, owner.gid);
  await handle.chmod(ENGINE_MODE);
}

/**
 * Marks a volume that containers mount whole, if sent files are the first to go there.
 * Resolves to the user that has it, to `new` if it waits for one, and to null if it stays root's.
 */
export async function markIfNew(directory: string): Promise<UserIds | 'new' | null> {
  const stats = await lstat(directory).catch(() => null);
  if (stats === null) return null;
  if (stats.uid !== 0) return { uid: stats.uid, gid: stats.gid };
  if (isMarked(stats)) return 'new';
  if (!isOfEngine(stats) || !(await isEmpty(directory))) return null;
  await chmod(directory, UNOWNED_MODE);
  return 'new';
}

/** Changes the owner of a path in a volume, if it is still `uid`. It follows no link out of the volume. */
export function changeOwner(root: string, path: string, uid: number, owner: UserIds): Promise<void> {
  return atPath(root, path, async (at) => {
    if ((await lstat(at)).uid === uid) await lchown(at, owner.uid, owner.gid);
  }).catch((error: unknown) => {
    // It has not been sent yet, or a service has removed or replaced it or its directory.
    const isAbsent = ['ENOENT', 'ENOTDIR'].includes(systemErrorCode(error) ?? '');
    if (!isAbsent && !hasCode(error, 'INVALID_ARGUMENT')) throw error;
  });
}
