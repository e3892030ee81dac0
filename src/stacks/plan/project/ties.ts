/** What ties a service to a machine, and services to each other. */
import { STACK_LABEL } from '../../../model/objects.ts';
import { allMounts, containersOf } from '../../../model/pod.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { isTemplate } from '../../../model/task-template.ts';
import { type HostPath, hostPaths } from '../../../model/placement/host-paths.ts';
import { isLocalStorage, isNamedVolume } from '../../../model/volumes/mounts.ts';

export interface EngineVolumeUse {
  /** May be a template. */
  readonly name: string;
  readonly isExternal: boolean;
  readonly isWritten: boolean;
}

/** The named volumes that containers mount. The loader labels all but the external ones. */
export function engineVolumes(services: readonly ServiceSpec[]): EngineVolumeUse[] {
  return services
    .filter(({ task }) => task.runtime === 'docker')
    .flatMap(({ task }) => allMounts(task))
    .filter(isNamedVolume)
    .map(({ source = '', volume, readOnly }) => ({
      name: source,
      isExternal: volume?.labels?.[STACK_LABEL] === undefined,
      isWritten: !readOnly,
    }));
}

/** The volumes of which each node would have its own. */
export function nodeVolumes(spec: ServiceSpec): string[] {
  return allMounts(spec.task)
    .filter(isNamedVolume)
    .filter(({ volume = {} }) => isLocalStorage(volume) || volume.driverOptions?.['type'] === 'tmpfs')
    .flatMap(({ source = '' }) => (isTemplate(source) ? [] : source));
}

export function usesHostNetwork({ task }: ServiceSpec): boolean {
  return task.networks.some(({ target }) => target === 'host');
}

export function usesHostGateway({ task }: ServiceSpec): boolean {
  return (task.container.hosts ?? []).some((line) => line.startsWith('host-gateway '));
}

export function hasHostPorts({ endpoint }: ServiceSpec): boolean {
  return endpoint.ports.some(({ publishMode, dynamic }) => publishMode === 'host' && dynamic !== true);
}

/** All that the service uses of its machine but volumes, in words. */
export function hostTies(spec: ServiceSpec): string[] {
  const hasRequests = containersOf(spec.task).some(({ deviceRequests = [] }) => deviceRequests.length > 0);
  return [
    ...new Set(hostPaths(spec).map(({ path }) => path)),
    ...(hasRequests ? ['devices'] : []),
    ...(usesHostNetwork(spec) ? ["the host's network"] : []),
    ...(usesHostGateway(spec) ? ['host-gateway'] : []),
  ];
}

/** `/a/b`, `/a` and `/` for `/a/b/`. */
function ancestry(path: string): string[] {
  const parts = path.split('/').filter((part) => part !== '');
  return [...parts.map((_, index) => `/${parts.slice(0, parts.length - index).join('/')}`), '/'];
}

/** The items that exchange files through each path: those that mount it or a part of it, if one side writes. */
export function pathSharers<T extends { readonly paths: readonly HostPath[] }>(
  items: readonly T[],
): [path: string, users: T[]][] {
  const uses = items.flatMap((item) =>
    item.paths.flatMap(({ path, isWritten }) =>
      ancestry(path).map((directory, depth) => ({ item, directory, depth, isWritten })),
    ),
  );
  return [...Map.groupBy(uses, ({ directory }) => directory)].flatMap(([path, all]) => {
    const whole = all.filter(({ depth }) => depth === 0);
    const writers = all.filter(({ isWritten }) => isWritten);
    if (whole.length === 0 || writers.length === 0) return [];
    const users = whole.some(({ isWritten }) => isWritten) ? all : [...whole, ...writers];
    return [[path, [...new Set(users.map(({ item }) => item))]]];
  });
}

/** The connected components of `items`. Each link joins all of its items. */
export function groupsOf<T>(items: readonly T[], links: readonly (readonly T[])[]): T[][] {
  const linksOf = new Map<T, (readonly T[])[]>();
  for (const link of links) for (const item of link) linksOf.getOrInsert(item, []).push(link);
  const [rest, unvisited] = [new Set(items), new Set(links)];
  return items.flatMap((first) => {
    if (!rest.delete(first)) return [];
    const group = [first];
    for (const member of group)
      for (const link of linksOf.get(member) ?? [])
        if (unvisited.delete(link)) group.push(...link.filter((other) => rest.delete(other)));
    return [group];
  });
}
