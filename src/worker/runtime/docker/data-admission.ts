/** What a node checks and arranges just before a container starts on data (ADR 169, ADR 170). */
import type Dockerode from 'dockerode';
import type { Clock } from '../../../base/clock.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import type { TaskWithVolumes } from '../../../model/placement/local-volumes.ts';
import { isServerDirectory } from '../../../model/volumes/databases.ts';
import { waitError } from '../../core/status-errors.ts';
import { idInContainer, idOf, sampleFiles } from '../../volumes/paths/identity.ts';
import { realPathOf } from '../../volumes/paths/links.ts';
import type { Sightings } from '../../volumes/paths/sightings.ts';
import { hasOtherSources, locateData } from './bound-data.ts';
import type { DockerContainers } from './containers.ts';
import type { DockerEngine } from './engine.ts';
import { giveToUser } from './storage/new-storage.ts';
import type { DockerVolumes } from './volumes.ts';

type Info = Dockerode.ContainerInspectInfo;
type Written = Info['Mounts'][number];

export interface AdmissionParts {
  readonly nodeId: string;
  readonly engine: DockerEngine;
  readonly containers: DockerContainers;
  readonly volumes: DockerVolumes;
  readonly sightings: Sightings;
  readonly clock: Clock;
  readonly admitted: Admitted;
}

/** The servers that may start, and that the engine does not yet show as running. */
export class Admitted {
  readonly turns = new Semaphore(1);
  /** By id, with the time of the container's start before. */
  readonly containers = new Map<string, { readonly atMs: number; readonly startedAt: string }>();
}

/** A start that takes longer has failed. */
const START_MS = 30_000;

/**
 * Resolves if the container may start. It deletes a container whose directory has moved since its creation, and
 * throws NOT_FOUND so that the task gets another.
 */
export async function admitToData(
  parts: AdmissionParts,
  task: TaskWithVolumes,
  info: Info,
  signal: AbortSignal,
): Promise<void> {
  const { sightings, volumes, containers } = parts;
  const located = await locateData(sightings, task, (name) => volumes.find(name, signal));
  if (hasOtherSources(located, info)) {
    await containers.delete(info.Id, signal);
    throw new SwarmdError('NOT_FOUND', 'a directory of the container has moved, so it needs a new container');
  }
  const written = (info.Mounts ?? []).filter(({ RW, Source }) => RW && Source.startsWith('/'));
  // A job may well run the database's image on its volume, for a client or a dump.
  for (const mount of task.jobIteration === undefined ? written : [])
    await requireSoleServer(parts, info, mount, signal);
  for (const mount of written) await giveToUser(parts, task, info, mount, signal);
  for (const one of located.found) await sightings.adoptFor(task, one, one.found);
}

/**
 * The last guard against two servers on one database, for what the managers cannot know: a rename under
 * `docker stack deploy`, a second replica, another stack, or a container of Compose.
 */
async function requireSoleServer(
  parts: AdmissionParts,
  info: Info,
  mount: Written,
  signal: AbortSignal,
): Promise<void> {
  if (!isServerDirectory(await sampleFiles(mount.Source))) return;
  const { admitted, clock } = parts;
  await admitted.turns.run(signal, async () => {
    for (const [id, { atMs }] of admitted.containers)
      if (clock.monotonicMs() - atMs > START_MS) admitted.containers.delete(id);
    const other = await otherServer(parts, info, mount, signal);
    if (other !== null)
      throw waitError(
        { code: 'AwaitsServer' },
        `container ${other.Name.slice(1)} runs the same program on ${mount.Name || mount.Source}; remove one of the two, or give each its own data`,
      );
    admitted.containers.set(info.Id, { atMs: clock.monotonicMs(), startedAt: info.State.StartedAt });
  });
}

async function otherServer(
  { engine, containers, admitted }: AdmissionParts,
  info: Info,
  { Source, Destination }: Written,
  signal: AbortSignal,
): Promise<Info | null> {
  const filters = encodeURIComponent(JSON.stringify({ volume: [Destination] }));
  const real = await realPathOf(Source);
  for (const { Id, Mounts } of await engine.json<Dockerode.ContainerInfo[]>(
    'GET',
    `/containers/json?all=true&filters=${filters}`,
    signal,
  )) {
    const theirs = Mounts.find((one) => one.RW && one.Destination === Destination);
    if (Id === info.Id || theirs === undefined) continue;
    const other = await containers.inspect(Id, signal);
    if (!other || !deepEqual([other.Path, other.Args], [info.Path, info.Args])) continue;
    // A running container keeps a directory that has moved, and the engine still shows the former path.
    const held = other.State.Running ? await idInContainer(other.State.Pid, Destination) : null;
    if ((await realPathOf(theirs.Source)) !== real && (held === null || held !== (await idOf(Source))))
      continue;
    if (other.State.Running || admitted.containers.get(Id)?.startedAt === other.State.StartedAt) return other;
  }
  return null;
}
