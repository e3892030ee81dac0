/** The data that a deployment will find, for `up --backup`. The managers know only what services have mounted. */
import { compact } from '../base/compact.ts';
import { systemErrorCode } from '../base/errors.ts';
import { hostData } from '../model/placement/host-paths.ts';
import { localVolumeSources } from '../model/placement/local-volumes.ts';
import { allMounts } from '../model/pod.ts';
import type { ServiceSpec } from '../model/spec.ts';
import type { OptOut, UpcomingData } from '../model/stack/backups.ts';
import { INVENTORY_NAMES_MAX, pinsOf, type StackInventory } from '../model/stack/project.ts';
import { boundPath } from '../model/volumes/directories.ts';
import { mountsOfVolume, mountSource, namesOf } from '../model/volumes/policy-rules.ts';
import type { VolumePolicy } from '../model/volumes/policy.ts';
import type { StackPlan } from '../stacks/compose/load-stack.ts';
import type { PlannedBackup } from './backup.ts';
import { realPath } from './files.ts';
import { takeInventory } from './inventory.ts';
import { clusterLevel } from './level.ts';
import type { ProjectFiles, ProjectPorts } from './ports.ts';

export interface Upcoming {
  readonly data: UpcomingData[];
  /** The names and paths for which the files ask no backup. */
  readonly omitted: string[];
}

interface Facts extends Pick<StackInventory, 'nodes' | 'directories'> {
  readonly claimPolicies?: readonly VolumePolicy[];
  /** Whether the path is known to be missing or empty. */
  isVacant(nodeId: string | undefined, path: string): boolean;
}

export function upcomingData(services: readonly ServiceSpec[], facts: Facts): Upcoming {
  const [data, omitted] = [new Map<string, UpcomingData>(), new Set<string>()];
  const policies = services.flatMap(({ volumePolicies = [] }) => volumePolicies);
  policies.push(...(facts.claimPolicies ?? []));
  const add = (one: UpcomingData, sources: readonly string[], isDefault: boolean, shown = one.name): void => {
    const stated = policies.filter(({ source }) => sources.includes(source));
    const backup = stated.find((policy) => policy.backup)?.backup;
    if (backup === undefined && (!isDefault || stated.some(({ noBackup }) => noBackup))) omitted.add(shown);
    else
      data.set(`${one.name} ${one.nodeId}`, {
        ...one,
        ...compact({ target: backup?.to, exclude: backup?.exclude }),
      });
  };
  for (const spec of services) {
    const [mounts, [pin]] = [allMounts(spec.task), pinsOf(spec)];
    for (const source of localVolumeSources(spec.task)) {
      const directory = spec.task.placement.directories?.find(({ name }) => name === source);
      const moved = facts.directories?.find((one) => one.hasMoved && one.directory.name === source);
      if (directory !== undefined) {
        const nodeId = moved?.nodeId ?? pin ?? directory.home.nodeId;
        if (moved || !facts.isVacant(nodeId, directory.path))
          add({ name: source, nodeId, ...(!moved && { directory }) }, [source], true, directory.path);
        continue;
      }
      const names = namesOf({ id: '', spec }, source);
      const isDevice = mounts.some((one) => one.source === source && one.volume?.driverOptions?.['device']);
      for (const { nodeId, volumes } of facts.nodes.filter((one) => one.nodeId === (pin ?? one.nodeId)))
        for (const { name, isLocal } of volumes)
          if (names.has(name)) add({ name, nodeId }, [source, name], isLocal && !isDevice);
    }
    for (const { name, path } of hostData(spec, spec.task)) {
      const sources = mounts.filter((one) => boundPath(one) === path).map((one) => mountSource(spec, one));
      if (!facts.isVacant(pin, path)) add({ name }, sources, false, path);
    }
  }
  return { data: [...data.values()], omitted: [...omitted] };
}

/** Of two services that disagree, the one that wants backups wins. */
export function optOuts(services: readonly ServiceSpec[]): OptOut[] {
  const policies = services.flatMap((spec) => (spec.volumePolicies ?? []).map((one) => ({ ...one, spec })));
  const found = policies.flatMap(({ source, noBackup, spec }): OptOut[] => {
    if (!noBackup || policies.some((one) => one.source === source && one.backup)) return [];
    const directory = spec.task.placement.directories?.find(({ name }) => name === source);
    if (directory !== undefined)
      return [{ source, nodeId: pinsOf(spec)[0] ?? directory.home.nodeId, path: directory.path }];
    const paths = mountsOfVolume(spec, source).map(boundPath);
    const ofHost = hostData(spec, spec.task).flatMap(({ name, path }) => (paths.includes(path) ? name : []));
    return [source, ...namesOf({ id: '', spec }, source), ...ofHost].map((one) => ({ source: one }));
  });
  return [...new Map(found.map((one) => [one.source, one])).values()];
}

/** A directory that only a container's user may read has data. */
function isVacantHere(files: ProjectFiles, path: string): boolean {
  try {
    return files.list(realPath(files, path), 0).length === 0;
  } catch (error) {
    return systemErrorCode(error) === 'ENOENT';
  }
}

/** The backup also takes the data of services that the command does not name, so `whole` has the opt-outs. */
export async function findUpcoming(
  { api, files, onNode }: ProjectPorts,
  { name: stack, services }: StackPlan,
  whole: StackPlan,
): Promise<PlannedBackup> {
  const names = services.flatMap((spec) =>
    localVolumeSources(spec.task).flatMap((source) => [...namesOf({ id: '', spec }, source)]),
  );
  const query = { stack, volumes: [...new Set(names)].slice(0, INVENTORY_NAMES_MAX), images: [] };
  const inventory = await takeInventory(api, query, await clusterLevel(api));
  const here = onNode === undefined ? null : (await api.call('info', {})).nodeId;
  const { claimPolicies = [] } = whole.manifests ?? {};
  const ofClaims = claimPolicies.flatMap(({ source, noBackup }) => (noBackup ? { source } : []));
  const { data, omitted } = upcomingData(services, {
    ...inventory,
    claimPolicies,
    isVacant: (nodeId, path) => nodeId === here && isVacantHere(files, path),
  });
  return { stack, upcoming: data, omitted, optedOut: [...optOuts(whole.services), ...ofClaims] };
}
