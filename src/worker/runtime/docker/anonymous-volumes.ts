/**
 * Makes the anonymous volumes of a project's task, those of its image included, last as long as its service (ADR 97).
 *
 * Each is named after the service's id, the slot and the target. A volume that the engine named for an earlier container
 * of the slot cannot be renamed, so an empty volume of the lasting name points to it with a label.
 */
import { resolve } from 'node:path/posix';
import type Dockerode from 'dockerode';
import { STACK_LABEL, type Task } from '../../../model/objects.ts';
import { anonymousPrefix, isAnonymousOf, parseAnonymous } from '../../../model/stack/project.ts';
import { taskName } from '../../../model/task-template.ts';
import { anonymousSuffix, mountDigest } from '../../../model/volumes/mount-digest.ts';
import { targetOf } from './mounts.ts';
import { ANONYMOUS, type EngineVolume } from './volumes.ts';
import { requireAnonymousVolumes } from '../existing-volumes.ts';

export const ADOPTED_LABEL = 'swarmd.adopted-volume';

export interface AnonymousVolumeEngine {
  find(name: string): Promise<EngineVolume | null>;
  /** The names of the volumes that contain this text. */
  search(text: string): Promise<readonly string[]>;
  create(name: string, labels: Readonly<Record<string, string>>): Promise<void>;
  /** The containers of the task's service, the newest first. */
  containers(): Promise<readonly Dockerode.ContainerInfo[]>;
}

/** The name of the volume that has this one's data. */
export function dataNameOf({ Name, Labels }: EngineVolume): string {
  // Whoever may name a volume may label it, so the label must not lead to a named one.
  const label = Labels?.[ADOPTED_LABEL] ?? '';
  return parseAnonymous(Name) !== null && ANONYMOUS.test(label) ? label : Name;
}

/** The volume that has the data of `found`; null if either is missing. */
export async function dataVolumeOf(
  found: EngineVolume | null,
  find: AnonymousVolumeEngine['find'],
): Promise<EngineVolume | null> {
  return found === null || dataNameOf(found) === found.Name ? found : await find(dataNameOf(found));
}

/** The container's mounts, with a lasting source for each anonymous volume. */
export async function lastingMounts(
  engine: AnonymousVolumeEngine,
  task: Task,
  { Mounts = [], Binds = [], Tmpfs = {} }: Dockerode.HostConfig,
  imageVolumes: readonly string[],
): Promise<Dockerode.MountSettings[]> {
  const clean = (path: string): string => resolve('/', path);
  const covered = new Set([...[...Mounts, ...Binds].map(targetOf), ...Object.keys(Tmpfs).map(clean)]);
  const ofImage = Array.from(
    new Set(imageVolumes.map(clean)).difference(covered),
    (Target): Dockerode.MountSettings => ({ Type: 'volume', Source: '', Target }),
  );
  const mounts = [...Mounts, ...ofImage];
  const nameOf = (mount: Dockerode.MountSettings): string =>
    anonymousPrefix(task) + anonymousSuffix(mount.Target, task.spec);
  const names = mounts.filter(isAnonymous).map(nameOf);
  if (names.length > 0) await requireAnonymousVolumes(task, () => hasData(engine, task, names));
  const lasting = mounts.map(async (mount): Promise<Dockerode.MountSettings[]> => {
    if (!isAnonymous(mount)) return [mount];
    const name = nameOf(mount);
    const Source = await lastingVolume(engine, task, mount, name);
    // While the pointer is mounted, a prune spares it, and the task reports that it has lasting volumes.
    const pointer = {
      Type: mount.Type,
      Source: name,
      Target: `/.swarmd-adopted/${mountDigest(mount.Target)}`,
      ReadOnly: true,
    };
    return [{ ...mount, Source }, ...(Source === name ? [] : [pointer])];
  });
  return (await Promise.all(lasting)).flat();
}

function isAnonymous({ Type, Source, VolumeOptions }: Dockerode.MountSettings): boolean {
  return Type === 'volume' && Source === '' && VolumeOptions?.DriverConfig === undefined;
}

/** An update may add a target, so not every one of `names` has to exist. */
async function hasData(
  engine: AnonymousVolumeEngine,
  task: Task,
  names: readonly string[],
): Promise<boolean> {
  const existing = (await engine.search(anonymousPrefix(task))).filter((name) => isAnonymousOf(name, task));
  for (const name of names.filter((one) => existing.includes(one)))
    if ((await dataVolumeOf(await engine.find(name), (one) => engine.find(one))) === null) return false;
  return existing.length > 0;
}

async function lastingVolume(
  engine: AnonymousVolumeEngine,
  task: Task,
  mount: Dockerode.MountSettings,
  name: string,
): Promise<string> {
  const target = targetOf(mount);
  const existing = await engine.find(name);
  if (existing !== null) return dataNameOf(existing);
  const slot = taskName(task).slice(0, -task.id.length);
  const earlier = task.spec.volumeGeneration === undefined ? await engine.containers() : [];
  const adopted = earlier
    .filter(({ Labels }) => Labels['com.docker.swarm.task.name']?.startsWith(slot))
    // A container that never started has no data.
    .find(({ State }) => State !== 'created')
    ?.Mounts.find(
      ({ Name = '', Destination }) => ANONYMOUS.test(Name) && resolve('/', Destination) === target,
    )?.Name;
  await engine.create(name, {
    ...mount.VolumeOptions?.Labels,
    [STACK_LABEL]: task.serviceAnnotations.labels[STACK_LABEL] ?? '',
    [ADOPTED_LABEL]: adopted ?? '',
  });
  return adopted ?? name;
}
