/**
 * Makes the anonymous volumes of a project's task, those of its image included, last as long as its service (ADR 97).
 *
 * Each is named after the service's id, the slot and the target. A volume that the engine named for an earlier container
 * of the slot cannot be renamed, so an empty volume of the lasting name points to it with a label.
 */
import { createHash } from 'node:crypto';
import { resolve } from 'node:path/posix';
import type Dockerode from 'dockerode';
import { STACK_LABEL, type Task } from '../../../model/objects.ts';
import { anonymousPrefix } from '../../../model/stack/project.ts';
import { taskName } from '../../../model/task-template.ts';
import { targetOf } from './mounts.ts';
import { ANONYMOUS, type EngineVolume } from './volumes.ts';

export const ADOPTED_LABEL = 'swarmd.adopted-volume';

export interface AnonymousVolumeEngine {
  find(name: string): Promise<EngineVolume | null>;
  create(name: string, labels: Readonly<Record<string, string>>): Promise<void>;
  /** The containers of the task's service, the newest first. */
  containers(): Promise<readonly Dockerode.ContainerInfo[]>;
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
  return await Promise.all(
    [...Mounts, ...ofImage].map(async (mount) =>
      mount.Type === 'volume' && mount.Source === '' && mount.VolumeOptions?.DriverConfig === undefined
        ? { ...mount, Source: await lastingVolume(engine, task, mount) }
        : mount,
    ),
  );
}

async function lastingVolume(
  engine: AnonymousVolumeEngine,
  task: Task,
  mount: Dockerode.MountSettings,
): Promise<string> {
  const target = targetOf(mount);
  const name = `${anonymousPrefix(task)}-${createHash('sha256').update(target).digest('hex').slice(0, 12)}`;
  const existing = await engine.find(name);
  // Whoever may name a volume may label it, so the label must not lead to a named one.
  const label = existing?.Labels?.[ADOPTED_LABEL] ?? '';
  if (existing !== null) return ANONYMOUS.test(label) ? label : name;
  const slot = taskName(task).slice(0, -task.id.length);
  const adopted = (await engine.containers())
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
