/** Gives new storage to the user of the container that is about to write there (ADR 172). */
import { constants, existsSync } from 'node:fs';
import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type Dockerode from 'dockerode';
import type { TaskWithVolumes } from '../../../../model/placement/local-volumes.ts';
import { BUNDLE_RECORDS } from '../../../../model/stack/bundle.ts';
import { UNOWNED_MODE } from '../../../../model/volumes/whereabouts.ts';
import { setsOwner } from '../../../../model/workload/volumes.ts';
import { OWNER_RECORD } from './bundle-owner.ts';
import { type HelperJob, withHelper } from './helper.ts';
import { isRootUser, numericUser } from './users.ts';

/** The mode of a volume that neither an image nor a spec has given an owner. */
const ENGINE_MODE = 0o755;

/** Lets a user other than root write to a new volume, or to a directory that `up` has created. */
export async function giveToUser(
  { engine, nodeId }: Pick<HelperJob, 'engine' | 'nodeId'>,
  task: TaskWithVolumes,
  { Config, Image }: Dockerode.ContainerInspectInfo,
  { Name, Source }: Dockerode.ContainerInspectInfo['Mounts'][number],
  signal: AbortSignal,
): Promise<void> {
  if (engine.remapsUsers || process.getuid?.() !== 0) return;
  const User = Config.User || '';
  await using handle = await open(Source, constants.O_DIRECTORY).catch(() => null);
  if (handle === null) return;
  const { uid, gid, mode } = await handle.stat();
  const isUnowned = Name
    ? uid + gid === 0 &&
      (mode & 0o7777) === ENGINE_MODE &&
      !isRootUser(User) &&
      !task.spec.container.mounts.some((one) => one.source === Name && setsOwner(one))
    : (mode & 0o7777) === UNOWNED_MODE;
  if (!isUnowned) return;
  const isEmpty = (await readdir(Source)).every((name) => name === BUNDLE_RECORDS);
  // Sent files may have filled a new volume already.
  if (!isEmpty && !(Name && existsSync(join(Source, BUNDLE_RECORDS, OWNER_RECORD))))
    return Name ? undefined : await handle.chmod(ENGINE_MODE);
  if (isRootUser(User)) return;
  const job = { engine, nodeId, taskId: task.id, image: Image, signal };
  const owner = numericUser(User) ?? (await withHelper(job, [], (helper) => helper.user(User)));
  if (owner !== null) await handle.chown(owner.uid, owner.gid);
  await handle.chmod(ENGINE_MODE);
}
