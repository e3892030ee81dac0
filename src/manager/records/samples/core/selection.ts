/** Which series a scope stands for, and whether a caller may read them. */
import { SwarmdError } from '../../../../base/errors.ts';
import { type Caller, isInScope } from '../../../../model/access/caller.ts';
import type { NodeId, ServiceId } from '../../../../model/ids.ts';
import type { ClusterNode, Task } from '../../../../model/objects.ts';
import type { UsageScope } from '../../../../model/samples/api.ts';
import { tenureTest } from '../../../state/tenures.ts';
import type { StateView } from '../../../state/view.ts';
import type { Catalog, Entry } from './catalog.ts';
import { stackOf } from './occurrences.ts';
import { CLUSTER_KEY } from './round.ts';
import { type Mark, type Series, seriesKey } from './step.ts';

export interface Selection {
  /** The series whose sum is the total, and their table. */
  readonly keys: readonly number[];
  readonly table: 'tasks' | 'groups';
  /** Whether the total leaves out stacks that the caller may not see. */
  readonly isPartial: boolean;
  /** Whether the total of a time is the caller's. An earlier team may have had a stack's name. */
  isOwnAt?(atMs: number): boolean;
  members(): Entry[];
  hasMark(mark: Mark): boolean;
  /** What is in the scope now. */
  readonly tasks: Iterable<Task>;
  readonly nodes: Iterable<ClusterNode>;
}

export class Selector {
  readonly #view: StateView;
  readonly #catalog: Catalog;
  readonly #caller: Caller;
  readonly #hadStack: ReturnType<typeof tenureTest>;

  constructor(view: StateView, catalog: Catalog, caller: Caller) {
    this.#view = view;
    this.#catalog = catalog;
    this.#caller = caller;
    this.#hadStack = tenureTest(view, caller);
  }

  /** Throws PERMISSION_DENIED unless the scope is in the caller's stacks. */
  select(scope: UsageScope): Selection {
    if (scope.kind === 'cluster') return this.#cluster();
    if (scope.kind === 'stack') return this.#stack(scope.name);
    if (scope.kind === 'node') return this.#node(scope.id);
    const { kind, id } = scope;
    const task = kind === 'task' ? this.#view.get('task', id) : undefined;
    const known = this.#catalog.get(kind, id)?.series;
    const serviceId = kind === 'service' ? id : (task?.serviceId ?? known?.serviceId ?? '');
    if (!this.#sees({ serviceId, stack: known?.stack ?? '' })) throw this.#denial(kind, id);
    return {
      keys: [seriesKey(kind, id)],
      table: kind === 'task' ? 'tasks' : 'groups',
      isPartial: false,
      members: () => (kind === 'task' ? [] : this.entries('task', (one) => one.serviceId === id)),
      hasMark: (mark) => mark.serviceId === serviceId,
      tasks: kind === 'service' ? this.#view.tasksOfService(id as ServiceId) : task ? [task] : [],
      nodes: [],
    };
  }

  /** The series of a kind that match, and that the caller may see. */
  entries(kind: Series['kind'], matches: (series: Series) => boolean = () => true): Entry[] {
    const found: Entry[] = [];
    for (const entry of this.#catalog.all(kind))
      if (matches(entry.series) && this.#sees(entry.series)) found.push(entry);
    return found;
  }

  #cluster(): Selection {
    const view = this.#view;
    const isPartial = this.#caller.stacks !== null;
    const services = isPartial ? this.entries('service') : [];
    return {
      keys: isPartial ? services.map(({ key }) => key) : [CLUSTER_KEY],
      table: 'groups',
      isPartial,
      members: () => (isPartial ? services : this.entries('node')),
      hasMark: (mark) => this.#sees(mark),
      tasks: isPartial ? this.#tasksOf(services) : view.all('task'),
      nodes: [...view.all('node')].filter(({ status }) => status.state === 'ready'),
    };
  }

  #stack(name: string): Selection {
    if (!isInScope(this.#caller, name)) throw this.#denial('stack', name);
    const services = this.entries('service', (one) => this.#stackOf(one) === name);
    return {
      keys: [seriesKey('stack', name)],
      table: 'groups',
      isPartial: false,
      isOwnAt: (atMs) => this.#hadStack(name, atMs),
      members: () => services,
      hasMark: (mark) => mark.stack === name && this.#sees(mark),
      tasks: this.#tasksOf(services),
      nodes: [],
    };
  }

  #node(id: string): Selection {
    const isPartial = this.#caller.stacks !== null;
    const members = this.entries('task', ({ nodeId }) => nodeId === id);
    const serviceIds = new Set(members.map(({ series }) => series.serviceId));
    const node = this.#view.get('node', id);
    const tasks = [...this.#view.tasksOfNode(id as NodeId)];
    return {
      keys: isPartial ? members.map(({ key }) => key) : [seriesKey('node', id)],
      table: isPartial ? 'tasks' : 'groups',
      isPartial,
      members: () => members,
      hasMark: (mark) => serviceIds.has(mark.serviceId),
      tasks: tasks.filter(({ serviceId }) => this.#sees({ serviceId, stack: '' })),
      nodes: node === undefined ? [] : [node],
    };
  }

  #tasksOf(services: readonly Entry[]): Task[] {
    return services.flatMap(({ series }) => [...this.#view.tasksOfService(series.id as ServiceId)]);
  }

  /** Samples go with their service, which may have moved to another stack since. */
  #stackOf({ serviceId, stack }: Pick<Series, 'serviceId' | 'stack'>): string {
    const service = this.#view.get('service', serviceId);
    if (service !== undefined) return stackOf(service.spec);
    return this.#catalog.get('service', serviceId)?.series.stack ?? stack;
  }

  /** A removed service is the caller's only if it was sampled after the caller got its stack (ADR 186). */
  #sees(series: Pick<Series, 'serviceId' | 'stack'> & Partial<Pick<Mark, 'atMs'>>): boolean {
    if (this.#caller.stacks === null) return true;
    const { serviceId, atMs = 0 } = series;
    const stack = this.#stackOf(series);
    if (this.#view.get('service', serviceId) !== undefined) return isInScope(this.#caller, stack);
    return this.#hadStack(stack, Math.max(atMs, this.#catalog.get('service', serviceId)?.describedMs ?? 0));
  }

  #denial(kind: string, ref: string): SwarmdError {
    const { name, role, stacks } = this.#caller;
    return new SwarmdError(
      'PERMISSION_DENIED',
      `${name} (${role}) may not reach ${kind} ${ref}: it has access only to the stacks ${stacks?.join(', ')}`,
      { details: { kind, ref } },
    );
  }
}
