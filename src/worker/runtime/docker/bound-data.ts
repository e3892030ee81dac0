/** Gives a container the directories that have its data, wherever a person has moved them (ADR 170). */
import type Dockerode from 'dockerode';
import { SwarmdError } from '../../../base/errors.ts';
import { cleanPath } from '../../../model/access/grant.ts';
import type { Mount } from '../../../model/container-spec.ts';
import type { TaskWithVolumes } from '../../../model/placement/local-volumes.ts';
import {
  boundPath,
  directoryAmong,
  isHostName,
  mapMounts,
  rebased,
} from '../../../model/volumes/directories.ts';
import { lossAdvice, lossText } from '../../../model/volumes/loss-texts.ts';
import type { FoundData } from '../../../model/volumes/whereabouts.ts';
import { boundData } from '../../../model/volumes/written-data.ts';
import type { Sightings } from '../../volumes/paths/sightings.ts';
import type { EngineVolume } from './volumes.ts';

type FindVolume = (name: string) => Promise<EngineVolume | null>;

export interface Located {
  /** With the mounts that lead to the data. */
  readonly task: TaskWithVolumes;
  readonly found: readonly FoundData[];
}

/** Throws an error that makes the task wait, without using up its restarts, while a directory is lost. */
export async function locateData(
  sightings: Sightings,
  task: TaskWithVolumes,
  findVolume: FindVolume,
): Promise<Located> {
  const { mounts } = task.spec.container;
  const all = boundData(task);
  const found: FoundData[] = [];
  const devices = new Map<string | undefined, string | undefined>();
  for (const { name, path } of all.filter((one) =>
    mounts.some((mount) => directoryAmong(all, mount) === one),
  )) {
    // An engine's volume with `o: bind` keeps its first options, whatever the file says now.
    const volume = mounts.some(({ type, source }) => type === 'volume' && source === name)
      ? await findVolume(name)
      : null;
    const device = volume === null ? path : volume.Options?.['device'];
    if (device === undefined) continue;
    devices.set(name, device);
    const now = await sightings.forStart(
      { name, path: sightings.has(name) ? path : device },
      task.stackCreatedAt,
    );
    if ('loss' in now) {
      // A project's directory is on one node, but each node has its own host path.
      const advice = lossAdvice(now, isHostName(name) ? ` --node ${task.nodeId}` : '');
      throw new SwarmdError('UNAVAILABLE', `waiting for its data: ${lossText(now)}; ${advice}`, {
        details: { waits: true },
      });
    }
    found.push({ name, path, found: now.found });
  }
  const relocated = (mount: Mount): Mount => {
    const own = directoryAmong(found, mount);
    if (own === undefined) return mount;
    const moved = rebased(mount, own.path, own.found);
    const source = boundPath(moved) ?? own.found;
    if (mount.type === 'bind' || (devices.get(mount.source) ?? boundPath(mount)) === source)
      return mount.type === 'bind' ? moved : mount;
    const { target, readOnly, volume: { subpath } = {} } = mount;
    return {
      type: 'bind',
      source: subpath === undefined ? source : `${source}/${subpath}`,
      target,
      readOnly,
    };
  };
  const isChanged = mounts.some((mount) => relocated(mount) !== mount);
  return { task: isChanged ? { ...task, spec: mapMounts(task.spec, relocated) } : task, found };
}

/** Whether the container was created for other places than those of `located`. */
export function hasOtherSources(
  { task, found }: Located,
  { Mounts }: Dockerode.ContainerInspectInfo,
): boolean {
  const places = found.map((one) => ({ path: one.found }));
  return task.spec.container.mounts.some((mount) => {
    if (mount.type !== 'bind' || directoryAmong(places, mount) === undefined) return false;
    const had = Mounts.find(({ Destination }) => cleanPath(Destination) === cleanPath(mount.target));
    return had !== undefined && cleanPath(had.Source) !== boundPath(mount);
  });
}
