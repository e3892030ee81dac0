/** What a node can tell of a stack's data only by looking at its own files (ADR 170). */
import type Dockerode from 'dockerode';
import { resolve } from 'node:path';
import { STACK_LABEL } from '../../../model/objects.ts';
import { isServerDirectory } from '../../../model/volumes/databases.ts';
import { isOfSystem, pathInside } from '../../../model/volumes/directories.ts';
import type { Whereabouts } from '../../../model/volumes/whereabouts.ts';
import { holdsFormer, sampleFiles } from '../../volumes/paths/identity.ts';
import { NODE_LABEL } from './container-options.ts';
import { type EngineRequest, find } from './inventory.ts';
import type { EngineVolume } from './volumes.ts';

/** Those of the volumes and paths that hold the files of a database server. A volume's `device` is listed beside it. */
export async function databasesAmong(
  request: EngineRequest,
  volumes: readonly string[],
  paths: readonly string[],
): Promise<string[]> {
  const places = new Map(paths.map((path) => [path, path]));
  const all =
    volumes.length === 0 ? null : await find<{ Volumes: EngineVolume[] | null }>(request, '/volumes');
  for (const { Name, Driver, Options, Mountpoint } of all?.Volumes ?? []) {
    if (!volumes.includes(Name) || Driver !== 'local' || !Mountpoint) continue;
    const device = Options?.['device'];
    places.set(Name, device ?? Mountpoint);
    if (device !== undefined) places.set(device, device);
  }
  const found: string[] = [];
  for (const [data, path] of places) if (isServerDirectory(await sampleFiles(path))) found.push(data);
  return found;
}

/**
 * The stack's running containers that have another directory or file than a new container would get. A container keeps
 * what it has mounted, also after a fresh clone, or after an editor has replaced a single file.
 */
export async function onFormerFiles(
  request: EngineRequest,
  { nodeId, stack, dataDir }: Readonly<Record<'nodeId' | 'stack' | 'dataDir', string>>,
  misplaced: readonly Whereabouts[],
): Promise<string[]> {
  const filters = encodeURIComponent(
    JSON.stringify({ label: [`${STACK_LABEL}=${stack}`, `${NODE_LABEL}=${nodeId}`] }),
  );
  const ids: string[] = [];
  for (const { Id, Mounts } of (await find<Dockerode.ContainerInfo[]>(
    request,
    `/containers/json?filters=${filters}`,
  )) ?? []) {
    const binds = Mounts.filter(
      ({ Type, Source }) =>
        Type === 'bind' &&
        !isOfSystem(Source) &&
        ![{ path: resolve(dataDir) }, ...misplaced].some(({ path }) => pathInside(path, Source) !== null),
    );
    let pid: number | undefined;
    for (const { Source, Destination } of binds) {
      pid ??= (await find<Dockerode.ContainerInspectInfo>(request, `/containers/${Id}/json`))?.State.Pid ?? 0;
      if (!ids.includes(Id) && (await holdsFormer(pid, Source, Destination))) ids.push(Id);
    }
  }
  return ids;
}
