/** What a node can tell of a stack's data only by looking at its own files (ADR 170). */
import type Dockerode from 'dockerode';
import { resolve } from 'node:path';
import { STACK_LABEL } from '../../../model/objects.ts';
import { isDatabaseFile, isServerDirectory } from '../../../model/volumes/databases.ts';
import { isOfSystem, pathInside } from '../../../model/volumes/directories.ts';
import type { Whereabouts } from '../../../model/volumes/whereabouts.ts';
import { formerMount, sampleFiles } from '../../volumes/paths/identity.ts';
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
 * what it has mounted, also after a fresh clone, or after an editor has replaced a single file. One that may have
 * written to such a file is left out, because a restart would delete what it wrote.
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
    const info = binds[0] && (await find<Dockerode.ContainerInspectInfo>(request, `/containers/${Id}/json`));
    if (!info) continue;
    const { Pid, StartedAt } = info.State;
    let [isOutdated, hasOnlyCopy] = [false, false];
    for (const { Source, Destination, RW } of binds) {
      const held = await formerMount(Pid, Source, Destination);
      if (held === null) continue;
      isOutdated = true;
      hasOnlyCopy ||= RW && held.isFile() && (isDatabaseFile(Source) || held.mtimeMs > Date.parse(StartedAt));
    }
    if (isOutdated && !hasOnlyCopy) ids.push(Id);
  }
  return ids;
}
