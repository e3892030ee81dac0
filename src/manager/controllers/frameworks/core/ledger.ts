/** An index of the launches in the state: by framework and name, and what they reserve by role and by node. */
import type { LaunchStatus } from '../../../../model/frameworks/api.ts';
import { ENDED_TASKS_KEPT } from '../../../../model/frameworks/limits.ts';
import type { ServiceLaunch } from '../../../../model/frameworks/objects.ts';
import type { Service } from '../../../../model/objects.ts';
import type { TaskSpec } from '../../../../model/spec.ts';
import { taskStateRank } from '../../../../model/task-state.ts';
import type { Action } from '../../../state/actions.ts';
import type { StateView } from '../../../state/view.ts';
import { type Amount, minus, NOTHING, plus } from '../allocation/amounts.ts';

export type Launched = Service & { readonly launch: ServiceLaunch };

/** The launches of one framework. */
export interface Account {
  /** Those whose end is not acknowledged, by name. */
  readonly open: Map<string, Launched>;
  /** The names of those that are accepted and being stored. */
  readonly storing: Set<string>;
  /** The ids of the acknowledged ones that are kept, oldest first. */
  readonly kept: Set<string>;
  /** What those without an outcome reserve, by role, and their number. */
  readonly used: Map<string, Amount>;
  tasks: number;
}

interface Entry {
  readonly service: Launched;
  /** Its task is not assigned yet, so the scheduler's usage of the node lacks it. */
  readonly isWaiting: boolean;
}

/** Bounds the size of one write. */
const ACKNOWLEDGEMENTS_PER_WRITE = 200;

export function isLaunched(service: Service | null | undefined): service is Launched {
  return service?.launch !== undefined;
}

export function reservationOf({ resources }: TaskSpec): Amount {
  const { nanoCpus = 0, memoryBytes = 0, generic = NOTHING.generic } = resources.reservations ?? {};
  return { nanoCpus, memoryBytes, generic };
}

/** The status of a launch. Equal statuses have the same uuid under every leader. */
export function statusOf(view: StateView, { launch }: Launched): LaunchStatus & { readonly uuid: string } {
  const { name, taskId, nodeId, outcome } = launch;
  if (outcome !== undefined) return { name, ...outcome, taskId, nodeId, uuid: `${taskId}-end` };
  const task = view.get('task', taskId);
  const status = { name, message: '', taskId, nodeId };
  if (task?.status.state !== 'running') return { ...status, state: 'starting', uuid: `${taskId}-start` };
  const { healthy } = task.status;
  if (healthy === undefined) return { ...status, state: 'running', uuid: `${taskId}-run` };
  return { ...status, state: 'running', healthy, uuid: `${taskId}-run-${task.meta.version}` };
}

/** The update that records the acknowledgement of a launch's outcome, and may remove its service. */
export function acknowledgement(service: Launched, isRemoved: boolean): Action {
  const launch = { ...service.launch, isAcknowledged: true } as const;
  const object = { ...service, launch, pendingDelete: service.pendingDelete || isRemoved };
  return { kind: 'update', table: 'service', object, expect: service.meta.version };
}

export class Ledger {
  readonly #view: StateView;
  readonly #entries = new Map<string, Entry>();
  readonly #accounts = new Map<string, Account>();
  readonly #waiting = new Map<string, Amount>();
  /** The ids of services whose acknowledgement is not stored yet. */
  readonly #unwritten = new Set<string>();

  constructor(view: StateView) {
    this.#view = view;
    const launched = [...view.all('service')].filter(isLaunched);
    for (const { id } of launched.sort((a, b) => a.meta.version - b.meta.version)) this.refresh(id);
  }

  has(serviceId: string): boolean {
    return this.#entries.has(serviceId);
  }

  account(frameworkId: string): Account {
    return this.#accounts.getOrInsertComputed(frameworkId, () => ({
      open: new Map(),
      storing: new Set(),
      kept: new Set(),
      used: new Map(),
      tasks: 0,
    }));
  }

  /** What the launches on a node reserve that the scheduler has not assigned yet. */
  waitingOn(nodeId: string): Amount {
    return this.#waiting.get(nodeId) ?? NOTHING;
  }

  /** Reads a launch from the state again. Returns it, or its last version if it is gone. */
  refresh(serviceId: string): Launched | undefined {
    const before = this.#entries.get(serviceId);
    if (before !== undefined) this.#count(before, -1);
    const service = this.#view.get('service', serviceId);
    if (!isLaunched(service) || this.#view.get('framework', service.launch.frameworkId) === undefined) {
      if (before !== undefined) this.account(before.service.launch.frameworkId).kept.delete(serviceId);
      this.#entries.delete(serviceId);
      this.#unwritten.delete(serviceId);
      return before?.service;
    }
    const state = this.#view.get('task', service.launch.taskId)?.status.state ?? 'orphaned';
    const entry = { service, isWaiting: taskStateRank[state] < taskStateRank.assigned };
    this.#entries.set(serviceId, entry);
    this.#count(entry, 1);
    const { open, kept } = this.account(service.launch.frameworkId);
    if (service.launch.isAcknowledged === true) {
      this.#unwritten.delete(serviceId);
      if (service.pendingDelete) kept.delete(serviceId);
      else kept.add(serviceId);
    } else if (!this.#unwritten.has(serviceId)) open.set(service.launch.name, service);
    return service;
  }

  /** Forgets a framework that was removed. Returns the nodes of its launches. */
  drop(frameworkId: string): string[] {
    const gone = [...this.#entries.values()].filter(
      ({ service }) => service.launch.frameworkId === frameworkId,
    );
    for (const { service } of gone) this.refresh(service.id);
    this.#accounts.delete(frameworkId);
    return gone.map(({ service }) => service.launch.nodeId);
  }

  /** Frees the name at once. If the write is lost with this leader, the next one repeats the status. */
  acknowledge(serviceId: string): void {
    this.#unwritten.add(serviceId);
    this.refresh(serviceId);
  }

  /** Stores acknowledgements, and removes the oldest acknowledged launches beyond those that are kept. */
  writes(): Action[] {
    const fresh = this.#services(this.#unwritten.values().take(ACKNOWLEDGEMENTS_PER_WRITE));
    return [...Map.groupBy(fresh, ({ launch }) => launch.frameworkId)].flatMap(([id, services]) => {
      const all = [...this.#services(this.account(id).kept.values()), ...services];
      return all.flatMap((service, index) => {
        const isRemoved = index < all.length - ENDED_TASKS_KEPT;
        return isRemoved || service.launch.isAcknowledged !== true ? acknowledgement(service, isRemoved) : [];
      });
    });
  }

  #services(ids: Iterable<string>): Launched[] {
    return [...ids].flatMap((id) => this.#entries.get(id)?.service ?? []);
  }

  #count({ service, isWaiting }: Entry, by: 1 | -1): void {
    const { frameworkId, name, role, nodeId, outcome } = service.launch;
    const account = this.account(frameworkId);
    if (by === -1 && account.open.get(name)?.id === service.id) account.open.delete(name);
    if (outcome !== undefined) return;
    const amount = reservationOf(service.spec.task);
    const change = by === 1 ? plus : minus;
    account.tasks += by;
    account.used.set(role, change(account.used.get(role) ?? NOTHING, amount));
    if (isWaiting) this.#waiting.set(nodeId, change(this.waitingOn(nodeId), amount));
  }
}
