/** What tied the services of a saved state to their machines, and where their pins lead after a recovery. */
import type { ClusterNode, Service } from '../../../model/objects.ts';
import { constraintsHold, parseConstraints } from '../../../model/placement/constraint.ts';
import { immovablePath, immovablePaths } from '../../../model/placement/host-paths.ts';
import type { ServiceSpec, TaskSpec } from '../../../model/spec.ts';
import { PIN, withPins } from '../../../model/stack/project.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { volumeGroup } from '../../planning/volumes/group.ts';
import { anonymousRecord } from '../../state/anonymous-records.ts';
import { listData } from '../../state/data-list.ts';
import { managedVolume } from '../../state/managed-volumes.ts';
import type { StateView } from '../../state/view.ts';
import { mountKey, mountKeys } from '../../state/volume-holds.ts';
import { policyOf } from '../../state/volume-policy.ts';

/** What monitors and log shippers read. Every machine has its own. */
const OF_EVERY_MACHINE =
  /^\/(?:|(?:var\/)?run(?:\/udev|\/dbus)?|var\/log(?:\/journal)?|var\/lib\/docker(?:\/containers)?|(?:usr\/)?lib\/modules|usr\/share\/zoneinfo(?:\/.*)?|etc\/(?:hostname|machine-id|os-release|passwd|group))\/?$/;
/** Unlike a disk, these are the same on any machine. */
const COMMON_DEVICE = /^\/dev\/(?:net\/tun|fuse|kmsg|kvm|null|u?random|shm|disk\/?)$/;

/** A path with files or a device that only the former machine had. */
export function lostPath(spec: ServiceSpec): string | undefined {
  return immovablePaths(spec).find(({ path, isWritten }) =>
    path.startsWith('/dev/') ? !COMMON_DEVICE.test(path) : isWritten || !OF_EVERY_MACHINE.test(path),
  )?.path;
}

/** By the ids of services. */
export interface Ties {
  /** Some of their data is restored. */
  readonly restored: ReadonlySet<string>;
  /** Their pins go where that data is restored. */
  readonly followers: ReadonlySet<string>;
  /** A node with anonymous volumes of theirs, for which only a pin makes them wait. */
  readonly anonymous: ReadonlyMap<string, { readonly nodeId: string; readonly isSaved: boolean }>;
}

export function tiesOf(view: StateView): Ties {
  const isSaved = (name: string, nodeId: string): boolean =>
    managedVolume(view, name, nodeId)?.awaitsRecovery === true;
  const [restored, followers] = [new Set<string>(), new Set<string>()];
  for (const { name, nodeId, awaitsRecovery } of view.all('managedVolume')) {
    if (awaitsRecovery !== true) continue;
    const { names, users } = volumeGroup(view, [name], nodeId);
    const isShared = (one: string): boolean =>
      new Set(users.flatMap(({ service, task }) => (mountKeys(task).includes(one) ? service : []))).size > 1;
    // A volume that starts empty draws no pin, so those who share it must be given one node.
    const canFollow =
      names.every((one) => isSaved(one, nodeId) || !isShared(one)) &&
      users.every(({ service: { spec } }) => immovablePath(spec) === undefined || lostPath(spec));
    for (const { service } of users) {
      restored.add(service.id);
      if (canFollow) followers.add(service.id);
    }
  }
  const anonymous = new Map<string, { nodeId: string; isSaved: boolean }>();
  for (const data of listData(view)) {
    const { name, nodeId, kind } = data;
    if (kind !== 'anonymous' || policyOf(view, data)?.noBackup) continue;
    if (isSaved(name, nodeId) && anonymousRecord(view, mountKey(name), nodeId)) continue;
    for (const id of data.serviceIds)
      if (anonymous.get(id)?.isSaved !== false) anonymous.set(id, { nodeId, isSaved: isSaved(name, nodeId) });
  }
  return { restored, followers, anonymous };
}

/** The service's own constraints, if the new manager fails them. It has yet to describe its platform and engine. */
export function unmetConstraints(spec: ServiceSpec, own: ClusterNode): string[] {
  const texts = spec.task.placement.constraints.filter(
    (one) =>
      !/^\s*(engine|node\.platform)\./i.test(one) && !(traitsOf(spec).pinFollowsData && one.startsWith(PIN)),
  );
  const constraints = parseConstraints(texts);
  return constraints.ok && !constraintsHold(constraints.value, own) ? texts : [];
}

/** A pin to a former node holds a project's service back, until its volumes draw it elsewhere or `up` runs. */
export function repinning({ id, spec }: Service, own: ClusterNode, ties: Ties): (task: TaskSpec) => TaskSpec {
  const holder = isGlobal({ spec }) ? undefined : ties.anonymous.get(id)?.nodeId;
  const waitsForUp = lostPath(spec) !== undefined || (holder !== undefined && !ties.restored.has(id));
  return (task) => {
    const { constraints } = task.placement;
    const others = constraints.filter((one) => !one.startsWith(PIN));
    const isPinned = others.length < constraints.length;
    const constrained = (all: string[]): TaskSpec => ({
      ...task,
      placement: { ...task.placement, constraints: all },
    });
    if (waitsForUp || ties.followers.has(id))
      return holder === undefined || isPinned ? task : constrained([...others, PIN + holder]);
    // Its own constraints choose among the nodes that join.
    if (isPinned && unmetConstraints(spec, own).length > 0) return constrained(others);
    return withPins(task, () => own.id);
  };
}

/** Whether the service will run on the new manager whatever becomes of its machine's data. */
export function goesToManager({ id, spec, pendingDelete }: Service, own: ClusterNode, ties: Ties): boolean {
  if (pendingDelete || !traitsOf(spec).pinFollowsData || unmetConstraints(spec, own).length > 0) return false;
  return !ties.followers.has(id) || lostPath(spec) !== undefined;
}
