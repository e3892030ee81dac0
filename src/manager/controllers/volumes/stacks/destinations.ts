/**
 * Finds the volume that gets each backup of a stack.
 * Invariant: a restore into another stack replaces nothing that any other stack uses.
 */
import { compact } from '../../../../base/compact.ts';
import { failedPrecondition } from '../../../../base/errors.ts';
import type { NodeId } from '../../../../model/ids.ts';
import { STACK_LABEL } from '../../../../model/meta.ts';
import { parseAnonymous } from '../../../../model/stack/project.ts';
import { isHome, isOfSystem, NO_HOME, pathOn } from '../../../../model/volumes/directories.ts';
import type { ManagedVolume } from '../../../../model/volumes/objects.ts';
import { managedVolume, managedVolumesNamed } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import type { DeploymentContext } from '../../stacks/request.ts';
import { newVolume, nodesWith } from '../core/adoption.ts';
import { readerOf } from '../core/drafts.ts';
import { findVolume } from '../core/lookup.ts';
import { dataOfStack, isBorrowed, isSameData, isShared } from './data.ts';
import { type NewName, renamed, type Renaming } from './names.ts';
import type { Source } from './points.ts';
import { recordsAt } from '../../../state/volume-locations.ts';

export interface Transfer extends Source {
  /** It is marked as removed if it has no data yet. */
  readonly to: ManagedVolume;
}

export function planTransfers(
  context: DeploymentContext,
  sources: readonly Source[],
  renaming: Renaming,
): { readonly transfers: Transfer[]; readonly notes: string[] } {
  const { view } = context;
  const { into } = renaming;
  const notes: string[] = [];
  const skip = ({ volume }: Source, why: string): [] => {
    notes.push(`${volume.name} ${why}, and is not restored`);
    return [];
  };
  const named = sources.flatMap((source) => {
    const result = renamed(renaming, source.volume.name);
    return result.ok ? { ...source, ...result.value } : skip(source, result.reason);
  });
  const all: Transfer[] = [];
  const homeless: typeof named = [];
  for (const [name, copies] of Map.groupBy(named, (one) => one.name)) {
    const pairs = paired(view, copies, existingVolumes(context, into, name));
    for (const source of copies) {
      const to = pairs.get(source);
      if (to === undefined) homeless.push(source);
      else all.push({ ...source, to: { ...to, stack: to.stack || into } });
    }
  }
  for (const source of homeless) {
    // What was on one node stays together.
    const mates = all.filter(({ volume }) => volume.nodeId === source.volume.nodeId);
    const mate = mates.find(({ backup }) => backup.operationId === source.backup.operationId) ?? mates[0];
    const to = absentVolume(context, source, renaming, mate?.to ?? source.volume);
    if (all.some((one) => one.to.name === to.name && one.to.nodeId === to.nodeId))
      skip(source, `of node ${source.volume.hostname} has no replica in stack ${into}`);
    else all.push({ ...source, to });
  }
  const transfers = all.flatMap((one) => {
    const why = obstacle(view, one, renaming);
    return why === null ? one : skip(one, why);
  });
  for (const { name, nodeId, path, isDefault } of dataOfStack(view, into))
    if (isDefault && !all.some(({ to }) => to.name === name && to.nodeId === nodeId))
      notes.push(`${path ?? name} is not in this backup, and stays as it is`);
  return { transfers, notes };
}

/** Those that the stack uses or, without any, those that it would find. */
function existingVolumes(context: DeploymentContext, stack: string, name: string): ManagedVolume[] {
  const { view, random } = context;
  const candidates: NodeId[][] = [
    dataOfStack(view, stack).flatMap((one) => (one.name === name ? one.nodeId : [])),
    managedVolumesNamed(view, name).flatMap(({ removed, nodeId }) => (removed ? [] : nodeId)),
    nodesWith(view, name).map(({ id }) => id),
  ];
  return (candidates.find((ids) => ids.length > 0) ?? [])
    .filter((node) => view.get('node', node) ?? managedVolume(view, name, node))
    .map((node) => findVolume(view, { name, node }, context.nowMs(), random));
}

/** Replicas have one name on several nodes. Each gets its own backup, or else that of its slot or node. */
function paired(
  view: StateView,
  sources: readonly Source[],
  volumes: readonly ManagedVolume[],
): Map<Source, ManagedVolume> {
  const slotOf = (one: ManagedVolume): unknown => recordsAt(view, one)[0]?.user?.slot || one.nodeId;
  const keys: ((one: ManagedVolume) => unknown)[] = [
    ({ id }) => id,
    slotOf,
    ({ nodeId }) => nodeId,
    () => '',
  ];
  const [pairs, free] = [new Map<Source, ManagedVolume>(), new Set(volumes)];
  for (const keyOf of keys) {
    for (const source of sources.filter((one) => !pairs.has(one))) {
      const match = free.values().find((one) => keyOf(one) === keyOf(source.volume));
      if (match !== undefined && free.delete(match)) pairs.set(source, match);
    }
  }
  return pairs;
}

function absentVolume(
  context: DeploymentContext,
  { volume, name, service }: Source & NewName,
  { into, after }: Renaming,
  beside: ManagedVolume,
): ManagedVolume {
  const { view, random } = context;
  const isSameName = name === volume.name;
  if (isSameName && (volume.directory || beside.nodeId === volume.nodeId)) return volume;
  const stated = after
    .flatMap(({ task }) => task.placement.directories ?? [])
    .find((one) => one.name === name);
  // The next `up` takes a directory without a home for one that has moved, and mounts the volume.
  const directory =
    stated ??
    (volume.directory && after.length === 0 ? { ...volume.directory, name, home: NO_HOME } : undefined);
  const home = [...view.all('node')].find((one) => isHome(directory?.home, one));
  const node = home ?? view.get('node', readerOf(view, beside) ?? '');
  if (node === undefined) throw failedPrecondition(`no node can take volume ${name}`);
  const isAwaited = view.get('service', parseAnonymous(name)?.serviceId ?? '') === undefined;
  return {
    ...newVolume(view, name, node, context.nowMs(), random),
    ...(home === undefined && { nodeId: beside.nodeId, hostname: beside.hostname }),
    ...compact({ directory, awaitsService: isAwaited ? service : undefined }),
    stack: into,
    runtime: volume.runtime,
    labels: isSameName ? volume.labels : { [STACK_LABEL]: into },
    removed: true,
  };
}

/** Why the volume must keep its data, as the middle of a sentence about the source. */
function obstacle(view: StateView, { volume, to }: Transfer, { from, into }: Renaming): string | null {
  const pathOf = ({ directory, nodeId }: ManagedVolume): { path?: string } =>
    compact({ path: pathOn(directory, view.get('node', nodeId)) });
  const place = { ...to, ...pathOf(to) };
  if (place.path !== undefined && isOfSystem(place.path)) return 'belongs to the system';
  if (from === into) return isBorrowed(view, into, place) ? 'is used by another stack too' : null;
  if (volume.isHostPath || to.isHostPath) return 'is a path of the host';
  const ofSource = [{ ...volume, ...pathOf(volume), isDefault: true }, ...dataOfStack(view, from)];
  if (ofSource.some((one) => isSameData(place, one))) return 'is shared by both stacks';
  return to.stack !== into || isShared(view, into, place) ? 'would replace the data of another stack' : null;
}
