/** What the containers of an engine on this machine do with host paths. */
import { access, stat } from 'node:fs/promises';
import { isAbsolute } from 'node:path';
import { failedPrecondition } from '../../../base/errors.ts';
import type { Labels } from '../../../model/meta.ts';
import { bindsDirectory } from '../../../model/workload/volumes.ts';
import type { DockerContainers } from '../../runtime/docker/containers.ts';
import type { DockerEngine } from '../../runtime/docker/engine.ts';
import type { EngineVolume } from '../../runtime/docker/volumes.ts';
import { realPathOf } from '../paths/links.ts';
import type { EngineHost } from './types.ts';

export interface Container {
  readonly Id: string;
  readonly Names: readonly string[];
  readonly Labels: Labels;
  readonly Mounts: readonly {
    readonly Name?: string;
    readonly Source: string;
    readonly Destination: string;
    readonly RW: boolean;
  }[];
}

export const OUT_OF_REACH = "swarmd cannot reach the engine's files; run it as root on the engine's machine";

export const titleOf = ({ Names, Id }: Container): string => `container ${Names[0]?.slice(1) ?? Id}`;

/** Containers in which the source of a volume with `o: bind` is its device. */
async function listBound(engine: DockerEngine, query: string, signal: AbortSignal): Promise<Container[]> {
  const { Volumes } = await engine.json<{ Volumes: EngineVolume[] | null }>('GET', '/volumes', signal);
  const bound = (Volumes ?? []).filter(({ Options }) => bindsDirectory(Options ?? {}));
  const devices = new Map(bound.map(({ Name, Options }) => [Name, Options?.['device']]));
  return (await engine.json<Container[]>('GET', `/containers/json${query}`, signal)).map((container) => ({
    ...container,
    Mounts: container.Mounts.map((one) => ({ ...one, Source: devices.get(one.Name ?? '') ?? one.Source })),
  }));
}

/** The running containers, with sources that have no links. */
export async function listResolved(engine: DockerEngine, signal: AbortSignal): Promise<Container[]> {
  const found: Container[] = [];
  for (const container of await listBound(engine, '', signal)) {
    const Mounts = [];
    for (const one of container.Mounts)
      Mounts.push({ ...one, Source: (await realPathOf(one.Source)) ?? one.Source });
    found.push({ ...container, Mounts });
  }
  return found;
}

export function engineHost(
  engine: DockerEngine,
  containers: DockerContainers,
  isLocal: boolean,
): Omit<EngineHost, 'removeBound'> {
  return {
    async dataRoot(signal) {
      const { DockerRootDir } = await engine.json<{ DockerRootDir: string }>('GET', '/info', signal);
      if (
        await access(`${DockerRootDir}/volumes`).then(
          () => isLocal,
          () => false,
        )
      )
        return DockerRootDir;
      throw failedPrecondition(OUT_OF_REACH);
    },
    writtenPaths: async (signal) =>
      (await listBound(engine, '?all=1', signal))
        .flatMap(({ Mounts }) => Mounts)
        .flatMap(({ Source, RW }) => (RW && isAbsolute(Source) ? Source : [])),
    async userOfOther(path, { dev, ino }, signal) {
      for (const container of await engine.json<Container[]>('GET', '/containers/json', signal)) {
        const mount = container.Mounts.find(({ Source }) => Source === path);
        if (mount === undefined) continue;
        const pid = (await containers.inspect(container.Id, signal))?.State.Pid ?? 0;
        const seen = await stat(`/proc/${pid}/root${mount.Destination}`).catch(() => null);
        if (seen !== null && (seen.dev !== dev || seen.ino !== ino)) return titleOf(container);
      }
      return null;
    },
  };
}
