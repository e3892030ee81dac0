/** Carries the placement of a Swarm service over to new node ids, and keeps the service with its data. */
import type { Mount, ServiceSpec } from '../../../model/spec.ts';
import { classifyMount, isLocalStorage } from '../../../model/volumes/mounts.ts';
import { hostnameOf, type Swarm, type SwarmTask } from './read-swarm.ts';

export interface PlacedService {
  readonly spec: ServiceSpec;
  /** What was changed, or must be. */
  readonly changes: readonly string[];
  /** Where the data of each mount is. */
  readonly data: readonly string[];
}

export function placeService(spec: ServiceSpec, tasks: readonly SwarmTask[], swarm: Swarm): PlacedService {
  const changes: string[] = [];
  const { placement, container } = spec.task;
  const constraints = placement.constraints.map((constraint) => {
    const [, operator, id] = /^\s*node\.id\s*([=!]=)\s*(\S+)\s*$/.exec(constraint.toLowerCase()) ?? [];
    if (operator === undefined) return constraint;
    const hostname = hostnameOf(swarm, id);
    const renamed = hostname === undefined ? undefined : `node.hostname${operator}${hostname}`;
    changes.push(
      renamed === undefined
        ? `replace the constraint ${constraint}: the swarm has no such node`
        : `the constraint ${constraint} became ${renamed}, because nodes get new ids`,
    );
    return renamed ?? constraint;
  });
  const started = tasks
    .filter(({ Status }) => (Status?.ContainerStatus?.ContainerID ?? '') !== '')
    .toSorted((a, b) => Date.parse(a.CreatedAt ?? '') - Date.parse(b.CreatedAt ?? ''));
  const latest = [...new Map(started.map((task) => [task.Slot ?? task.NodeID, task])).values()];
  const hosts = hostsOf(latest, swarm);
  // Swarm leaves an outdated volume on every node that a task has left, and the scheduler could choose that one.
  if (spec.mode.kind === 'replicated' && container.mounts.some(holdsLocalData)) {
    const pin = hosts.length === 1 ? `node.hostname==${hosts[0]}` : `node.hostname in (${hosts.join(',')})`;
    if (hosts.length === 0)
      changes.push('add a constraint for the node that has its data, or it may start without it');
    else if (!constraints.some((one) => one.replaceAll(' ', '') === pin)) {
      constraints.push(pin);
      changes.push(`the new constraint ${pin} keeps it with its data; remove it if the storage is shared`);
    }
  }
  return {
    spec: { ...spec, task: { ...spec.task, placement: { ...placement, constraints } } },
    changes,
    data: container.mounts.flatMap((mount) => describeData(mount, { spec, swarm, started, latest })),
  };
}

function holdsLocalData(mount: Mount): boolean {
  if (mount.type === 'bind') return !mount.readOnly && mount.source?.endsWith('.sock') !== true;
  const { kind, locality } = classifyMount(mount);
  return kind === 'named' && locality === 'node';
}

function hostsOf(tasks: readonly SwarmTask[], swarm: Swarm): string[] {
  return [...new Set(tasks.flatMap(({ NodeID }) => hostnameOf(swarm, NodeID) ?? []))].sort();
}

interface TaskHistory {
  readonly spec: ServiceSpec;
  readonly swarm: Swarm;
  /** The tasks that have had a container. */
  readonly started: readonly SwarmTask[];
  /** The last of those in each slot. */
  readonly latest: readonly SwarmTask[];
}

function describeData(mount: Mount, history: TaskHistory): string[] {
  const { type, source = '', target, volume = {} } = mount;
  const {
    spec: { mode },
    swarm,
    started,
    latest,
  } = history;
  const hosts = hostsOf(latest, swarm).join(', ') || 'an unknown node';
  if (type === 'bind') return [`the path ${source} is on ${hosts}`];
  if (type !== 'volume') return [];
  if (source === '')
    return [`the anonymous volume at ${target} is on ${hosts}, and is DELETED when the service is removed`];
  const locate = (name: string, isUser: (task: SwarmTask) => boolean): string => {
    if (!isLocalStorage(volume))
      return `volume ${name} is not local: its driver and storage must be available on every node`;
    const current = hostsOf(latest.filter(isUser), swarm);
    const former = hostsOf(started.filter(isUser), swarm).filter((host) => !current.includes(host));
    const outdated = former.length === 0 ? '' : `; an older copy may be on ${former.join(', ')}`;
    return `volume ${name} is on ${current.join(', ') || 'an unknown node'}${outdated}`;
  };
  const isPerSlot = source.includes('.Task.Slot');
  // Outside replicated services, the slot can be the node's id.
  if (/\.ID\b|\.Task\.Name/.test(source) || (isPerSlot && mode.kind !== 'replicated'))
    return [
      `${locate(source, () => true)}. Its name has an id that changes, so it starts EMPTY unless you copy it`,
    ];
  if (!isPerSlot || mode.kind !== 'replicated' || latest.length === 0) return [locate(source, () => true)];
  return latest
    .map(({ Slot = 0 }) => Slot)
    .sort((a, b) => a - b)
    .map((slot) => {
      const place = locate(`${source} of slot ${slot}`, ({ Slot }) => Slot === slot);
      return slot > mode.replicas
        ? `${place}. The new slots end at ${mode.replicas}, so it is UNUSED unless you copy it`
        : place;
    });
}
