/**
 * The one list of the data that deployed services and claims have on nodes. It is derived, and never
 * stored.
 */
import type { NodeId, ServiceId } from '../../model/ids.ts';
import { type Service, STACK_LABEL, type ClusterNode } from '../../model/objects.ts';
import { hostData } from '../../model/placement/host-paths.ts';
import {
  localVolumes,
  localVolumeSources,
  nodeBoundVolumes,
  volumeName,
} from '../../model/placement/local-volumes.ts';
import { allMounts } from '../../model/pod.ts';
import { isPinnedTo, parseAnonymous } from '../../model/stack/project.ts';
import { hasRun, isLive } from '../../model/task-state.ts';
import { boundPath, directoryAt, isHostName, asVolumes, overlaps } from '../../model/volumes/directories.ts';
import { classifyMount, isNamedVolume } from '../../model/volumes/mounts.ts';
import { nameInSlot } from '../../model/volumes/policy-rules.ts';
import { isGlobal } from '../../model/workload/service-mode.ts';
import { anonymousOn, isUnusedGeneration, lastNodeOf } from './anonymous-volumes.ts';
import { newMemo } from './memo.ts';
import type { StateView } from './view.ts';
import { volumeIndex } from './volume-index.ts';
import { holderIdOf, locatesData, ownerOf } from './volume-locations.ts';
import { reverseIndex } from './reverse-index.ts';
import { placementCheck } from '../../model/placement/requirements.ts';
import { claimOfVolume, localClaims } from './volume-claims.ts';
import { volumeAt } from '../../model/kubernetes/claims.ts';
import type { KubernetesObject } from '../../model/kubernetes/objects.ts';

/** The data of one name on one node. */
export interface DataItem {
  readonly name: string;
  /** The node may be down, or removed. */
  readonly nodeId: NodeId;
  /** `host`: a host path that is no directory of a project. */
  readonly kind: 'volume' | 'anonymous' | 'directory' | 'host';
  /** That of its claim, or else of its first service; '' for none. */
  readonly stack: string;
  /** Empty for a claim that nothing mounts. */
  readonly serviceIds: readonly ServiceId[];
  /** Of a host path, or of a directory on its home machine. */
  readonly path?: string;
  /** Whether it may be taken without a request that names it. */
  readonly isDefault: boolean;
}

type Use = Omit<DataItem, 'stack' | 'serviceIds'>;

function namedUse({ spec: { task } }: Service, name: string, nodeId: NodeId): Use {
  const directory = task.placement.directories?.find((one) => one.name === name);
  if (directory !== undefined)
    return { name, nodeId, kind: 'directory', path: directory.path, isDefault: true };
  // A device could be any path or disk of the host.
  const device = allMounts(task).find(
    (one) =>
      isNamedVolume(one) &&
      one.volume?.driverOptions?.['device'] !== undefined &&
      directoryAt(task, one) === undefined &&
      (one.source?.includes('{{') ? name.startsWith(one.source.split('{{')[0] ?? '') : one.source === name),
  );
  const path = device && boundPath(device);
  return {
    name,
    nodeId,
    kind: 'volume',
    ...(path !== undefined && { path }),
    isDefault: device === undefined,
  };
}

function* usesOf(view: StateView, service: Service): Generator<Use> {
  const { id, spec } = service;
  const mounts = allMounts(spec.task);
  if (mounts.length === 0) return;
  const sources = localVolumeSources(spec.task);
  for (const record of view.derived(volumeIndex).ofService.get(spec.name)) {
    const name = volumeName(record);
    const isMounted = sources.some(
      (one) => one === name || nameInSlot(one, service, record.user?.slot ?? 1) === name,
    );
    if (isMounted && record.unused !== true && locatesData(view, record))
      yield namedUse(service, name, holderIdOf(view, record));
  }
  const tasks = [...view.tasksOfService(id)].filter(hasRun);
  const live = tasks.filter(isLive);
  const isPerNode = isGlobal(service);
  const hasOthers = isPerNode || mounts.some((one) => classifyMount(one).nameDependsOn !== 'nothing');
  // No record leads to these. One that is named after its task has no later reader.
  for (const task of hasOthers ? live : []) {
    const node = view.get('node', task.nodeId);
    if (node === undefined) continue;
    const fixed = isPerNode ? localVolumes(task).map(({ name }) => name) : [];
    for (const name of [...fixed, ...nodeBoundVolumes(task, node)])
      if (!name.includes(task.id) && node.description.volumes?.other.includes(name) !== true)
        yield namedUse(service, name, node.id);
  }
  // A stopped global service has no task either.
  for (const name of isPerNode && live.length === 0 ? sources : [])
    for (const node of view
      .derived(volumeIndex)
      .reporters.get(name)
      .filter(placementCheck(spec.task.placement)))
      yield namedUse(service, name, node.id);
  const paths = hostData(spec, spec.task);
  if (paths.length === 0) return;
  const used = new Set((live.length > 0 ? live : tasks).map(({ nodeId }) => nodeId));
  for (const { id: nodeId } of view.all('node'))
    if (used.has(nodeId) || isPinnedTo(spec.task, nodeId))
      for (const one of paths) yield { ...one, nodeId, kind: 'host', isDefault: false };
}

function dataOfClaim(view: StateView, claim: KubernetesObject): DataItem[] {
  const name = volumeAt(claim);
  return view
    .derived(volumeIndex)
    .records(name)
    .filter((record) => record.unused !== true && locatesData(view, record))
    .map((record) => holderIdOf(view, record))
    .map((nodeId) => ({ name, nodeId, kind: 'volume', stack: claim.stack, serviceIds: [], isDefault: true }));
}

/** Whether a target is in the path, or the path in a target. Each backup would then contain the earlier ones. */
export function holdsBackups(view: StateView, { path }: Pick<DataItem, 'path'>): boolean {
  return path !== undefined && [...view.all('backupTarget')].some(({ url }) => overlaps(url, path));
}

const knownUses = newMemo<readonly Use[]>();

function collect(
  view: StateView,
  users: Iterable<Service>,
  nodes: Iterable<ClusterNode>,
  claims: readonly KubernetesObject[],
): DataItem[] {
  const items = new Map(
    claims.flatMap((claim) => dataOfClaim(view, claim)).map((one) => [`${one.name} ${one.nodeId}`, one]),
  );
  const add = ({ id, spec, pendingDelete }: Service, use: Use): void => {
    const key = `${use.name} ${use.nodeId}`;
    const known = items.get(key);
    if (pendingDelete || known?.serviceIds.includes(id)) return;
    items.set(key, {
      ...use,
      stack: spec.labels[STACK_LABEL] ?? '',
      ...known,
      serviceIds: [...(known?.serviceIds ?? []), id],
      isDefault: use.isDefault && !holdsBackups(view, use) && known?.isDefault !== false,
    });
  };
  const services = [...users].sort((a, b) => a.meta.createdAt - b.meta.createdAt || (a.id < b.id ? -1 : 1));
  for (const service of services)
    for (const use of knownUses(view, service.id, () => [...usesOf(view, service)])) add(service, use);
  for (const node of nodes)
    for (const { name, service } of anonymousOn(view, node))
      if (
        !isUnusedGeneration(view, name) &&
        (isGlobal(service) || (lastNodeOf(view, name) ?? node).id === node.id)
      )
        add(service, { name, nodeId: node.id, kind: 'anonymous', isDefault: true });
  return [...items].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, item]) => item);
}

const memo = newMemo<readonly DataItem[]>();

const BY_NODE = '{{';

/** Finds the users of data to which no slot's record leads. */
const unrecorded = reverseIndex(
  'service',
  (service) => {
    const { spec } = service;
    const names = allMounts(asVolumes(spec.task))
      .filter(isNamedVolume)
      .flatMap((one) => {
        const { nameDependsOn } = classifyMount(one);
        if (isGlobal(service)) return one.source?.includes('{{') ? BY_NODE : (one.source ?? '');
        return nameDependsOn === 'node' || (nameDependsOn === 'slot' && spec.mode.kind !== 'replicated')
          ? BY_NODE
          : [];
      });
    return [...names, ...hostData(spec, spec.task).map(({ name }) => name)];
  },
  ['spec'],
);

/** The data of the cluster, or that which the services of one stack use, by name. */
export function listData(view: StateView, stack?: string): DataItem[] {
  const isOfStack = (id: ServiceId): boolean =>
    (view.get('service', id)?.spec.labels[STACK_LABEL] ?? '') === stack;
  const all = [
    ...memo(view, '', () => collect(view, view.all('service'), view.all('node'), localClaims(view))),
  ];
  return stack === undefined
    ? all
    : all.filter((one) => one.stack === stack || one.serviceIds.some(isOfStack));
}

export function dataNamed(view: StateView, name: string): readonly DataItem[] {
  return memo(view, `name ${name}`, () => {
    const [index, { ids }] = [view.derived(volumeIndex), view.derived(unrecorded)];
    const users = new Set([
      ...index.records(name).flatMap((one) => ownerOf(view, one) ?? []),
      ...[...ids.get(name), ...ids.get(BY_NODE)].flatMap((id) => view.get('service', id) ?? []),
    ]);
    const nodes = parseAnonymous(name) === null ? [] : index.reporters.get(name);
    const claim = claimOfVolume(view, name);
    return collect(view, users, nodes, claim ? [claim] : []).filter((one) => one.name === name);
  });
}

/** Spares the names of other data the cost of the list. */
export function hostPathsNamed(view: StateView, name: string): DataItem[] {
  return isHostName(name) ? dataNamed(view, name).filter(({ kind }) => kind === 'host') : [];
}
