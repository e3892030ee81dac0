/**
 * The grants that services and tasks lack. A service that lacks one is locked: whoever chooses its code or enters it has
 * its access, so a non-admin can only scale or remove it.
 */
import { configIdsOf, secretIdsOf } from '../../model/file-references.ts';
import type { Service, Task } from '../../model/objects.ts';
import { providerNames, volumeProviders } from '../../model/placement/sharing.ts';
import type { ServiceSpec, TaskSpec } from '../../model/spec.ts';
import { defaultServiceSpec } from '../../model/defaults.ts';
import { taskSpecsInUse } from '../../model/status/dependency-status.ts';
import { hasEnded } from '../../model/task-state.ts';
import { serviceAccess } from './host-access.ts';
import { lentMountNeeds, podBorrowers, writesVolume } from './mounts.ts';
import { hostnameNeeds, shadowingNeeds } from './names.ts';
import { below, each, need, type Need } from './needs.ts';
import { NeighbourNames } from './neighbour-names.ts';
import { mayOverlap, stackOf } from './patterns.ts';
import type { ProposedState } from './proposed-state.ts';
import { foreignReferences, indirectAccess, inVolumes, copyNeeds } from './references.ts';
import { anonymousPattern } from '../../model/stack/project.ts';
import { traitsOf } from '../../model/workload/traits.ts';

export class ServiceNeeds {
  readonly #state: ProposedState;
  readonly #neighbours: NeighbourNames;
  readonly #isScoped: boolean;
  readonly #running = new Map<Service, readonly ServiceSpec[]>();
  readonly #hostAccess = new Map<ServiceSpec, readonly Need[]>();
  readonly #locks = new Map<Service, boolean>();
  #hostOnly: ServiceNeeds | null = null;

  /** @param isScoped whether other stacks are out of the caller's reach. */
  constructor(state: ProposedState, isScoped: boolean) {
    this.#state = state;
    this.#neighbours = new NeighbourNames(state);
    this.#isScoped = isScoped;
  }

  /** What the service's spec lacks, and the earlier spec that its tasks get while an update is held. */
  ofService(service: Service): Need[] {
    return taskSpecsInUse(service).flatMap((task) => this.#ofSpec({ ...service.spec, task }));
  }

  /** What entering the task lacks. It may run an older spec than its service has. */
  ofTask(task: Task): Need[] {
    const { view } = this.#state;
    const spec = specOf(task);
    const providers = (task.providers ?? []).map(({ taskId }) => view.get('task', taskId));
    const isKnown =
      !providers.includes(undefined) &&
      task.spec.networks.every(({ target }) => view.get('network', target) !== undefined) &&
      secretIdsOf(task.spec).every((id) => view.get('secret', id) !== undefined) &&
      configIdsOf(task.spec).every((id) => view.get('config', id) !== undefined);
    const shared = providers.flatMap((one) =>
      one === undefined ? [] : this.#through(stackOf(spec), specOf(one)),
    );
    return [
      ...this.#ofSpec(spec),
      ...this.#state.ungranted(stackOf(spec), shared),
      ...(isKnown
        ? []
        : [
            {
              setting: 'task',
              grant: null,
              why: 'an object that it uses was removed, and cannot be checked',
            },
          ]),
    ];
  }

  /** What a change lacks for the names, networks and volumes that it adds. Later neighbours do not lock a service. */
  ofAdditions(before: Service | null, spec: ServiceSpec): Need[] {
    const state = this.#state;
    const stack = stackOf(spec);
    const hostOnly = (this.#hostOnly ??= new ServiceNeeds(state, false));
    const beside = (
      kind: 'network' | 'volume',
      name: string,
      users: IteratorObject<Service>,
      ways: IteratorObject<Service>,
    ): Need[] => {
      // It gains nothing if the caller can already change a service that has the same use.
      if (ways.some((one) => (!this.#isScoped || stackOf(one.spec) === stack) && !this.#isLocked(one)))
        return [];
      if (!users.some((one) => one !== before && hostOnly.#isLocked(one))) return [];
      return [{ ...need(kind, name), why: `a service with host access that is not granted uses ${name}` }];
    };
    const networks = each(spec.task.networks, ({ target }) => {
      const network = state.view.get('network', target)?.spec;
      if (network === undefined || ['host', 'null'].includes(network.driver)) return [];
      return beside('network', network.name, state.networkUsers(target), state.networkUsers(target));
    });
    const volumes = inVolumes(spec, (volume, mount, original) => {
      const uses = state.volumeUses()(volume);
      const ways = uses.filter((use) => use.volume === volume && (!writesVolume(mount) || !use.readOnly));
      return beside(
        'volume',
        original,
        [...uses.map(({ service }) => service), ...this.#anonymousOwners(volume)].values(),
        ways.values().map(({ service }) => service),
      );
    });
    const names = this.#isScoped
      ? [
          ...shadowingNeeds(state, this.#neighbours, before, spec),
          ...hostnameNeeds(state, this.#neighbours, before, spec),
        ]
      : [];
    return state.ungranted(stack, [...below('task.networks', networks), ...volumes, ...names]);
  }

  /** The services that may have an anonymous volume of this name, which is in no spec. */
  #anonymousOwners(volume: string): Service[] {
    if (!mayOverlap(volume, anonymousPattern())) return [];
    return [...this.#state.view.all('service')].filter(
      ({ id, spec }) => traitsOf(spec).keepsAnonymousVolumes && mayOverlap(volume, anonymousPattern(id)),
    );
  }

  #ofSpec(spec: ServiceSpec): Need[] {
    const stack = stackOf(spec);
    const others = this.#sharingWith(spec);
    const shared = others.flatMap((other) => this.#through(stack, other));
    const group = [spec, ...others];
    const borrowers = group
      .filter(({ task }) => volumeProviders(task).length > 0)
      .flatMap(({ task }) => [task.container, ...podBorrowers(task)]);
    const lent = borrowers.length === 0 ? [] : group.flatMap((one) => lentMountNeeds(one, borrowers));
    return this.#state.ungranted(stack, [...this.#accessOf(stack, spec), ...shared, ...lent]);
  }

  /** The access that `stack` has if it controls a task of `spec`. */
  #accessOf(stack: string, spec: ServiceSpec): readonly Need[] {
    const state = this.#state;
    const host = this.#hostAccess.getOrInsertComputed(spec, () => [
      ...serviceAccess(spec, (port) => port !== 0 && state.nodePorts().has(port)),
      ...indirectAccess(state, spec),
      ...copyNeeds(state, spec),
    ]);
    // A grant for another stack's service includes that service's secrets and networks.
    return this.#isScoped && stackOf(spec) === stack ? [...host, ...foreignReferences(state, spec)] : host;
  }

  #through(stack: string, other: ServiceSpec): Need[] {
    const why = `it shares with ${other.name}`;
    return this.#accessOf(stack, other).map(({ grant }) => ({ setting: 'task.shares', grant, why }));
  }

  /** The specs of all services that are connected to this one by shared namespaces or volumes. */
  #sharingWith(spec: ServiceSpec): ServiceSpec[] {
    const names = new Set([spec.name, ...providerNames(spec.task)]);
    for (const name of names) for (const other of this.#state.sharing().get(name) ?? []) names.add(other);
    names.delete(spec.name);
    return [...names]
      .flatMap((name) => this.#state.services().get(name) ?? [])
      .flatMap((one) => this.#specsOf(one));
  }

  /** What the service runs or is about to. */
  #specsOf(service: Service): readonly ServiceSpec[] {
    return this.#running.getOrInsertComputed(service, () => {
      const tasks = new Set<TaskSpec>(taskSpecsInUse(service));
      for (const task of this.#state.view.tasksOfService(service.id))
        if (!hasEnded(task)) tasks.add(task.spec);
      return Array.from(tasks, (task) => ({ ...service.spec, task }));
    });
  }

  #isLocked(service: Service): boolean {
    return this.#locks.getOrInsertComputed(service, () =>
      this.#specsOf(service).some((spec) => this.#ofSpec(spec).length > 0),
    );
  }
}

function specOf({ serviceAnnotations, spec }: Task): ServiceSpec {
  return { ...defaultServiceSpec, ...serviceAnnotations, task: spec };
}
