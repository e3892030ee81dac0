/** What one caller may see of one state: which objects, under which names, and with which values. */
import { hasCode, SwarmdError } from '../../base/errors.ts';
import { type Caller, includesRole, isInScope, matchesPattern } from '../../model/access/caller.ts';
import { patternsOverlap } from '../../model/access/quota.ts';
import { isBuiltinNetwork } from '../../model/network/predefined-networks.ts';
import { taskSpecsInUse } from '../../model/status/dependency-status.ts';
import { configIdsOf, neededSecretIdsOf } from '../../model/file-references.ts';
import {
  type Config,
  type Network,
  type Secret,
  STACK_LABEL,
  type TableName,
  type Tables,
  type Task,
} from '../../model/objects.ts';
import type { Annotations } from '../../model/spec.ts';
import type { NamedTable, StateView } from '../state/view.ts';
import { routeFileIds } from '../../model/routes/files.ts';
import { StoredMessages, type Topic } from './hidden-values.ts';

type SharedTable = 'network' | 'secret' | 'config';

const namedTables = ['service', 'network', 'secret', 'config'] as const;
/** Stands for the name or id of a neighbour's object in a message. */
export const HIDDEN_NAME = '[hidden]';
/** Names without `_`, `-` or a digit may be ordinary words. They count as names only after these. */
const BEFORE_NAME = /(?:^|'|"|, |: |(?:service|network|secret|config|stack|by|mean|of) )$/;

/** Whether the caller sees less than everything. */
export function isRestricted({ role, stacks }: Caller): boolean {
  return stacks !== null || !includesRole(role, 'deployer');
}

export class CallerScope {
  readonly caller: Caller;
  readonly view: StateView;
  /** Whether the caller gets environment values and the payloads of configs. */
  readonly seesValues: boolean;
  readonly #isPast: boolean;
  #used: ReadonlySet<string> | null = null;
  #granted: readonly string[] | null = null;
  #messages: StoredMessages | null = null;

  /** @param isPast whether the caller's stacks are those that it had at the time of a past state. */
  constructor(caller: Caller, view: StateView, isPast = false) {
    this.#isPast = isPast;
    this.caller = caller;
    this.view = view;
    this.seesValues = includesRole(caller.role, 'deployer');
  }

  get isScoped(): boolean {
    return this.caller.stacks !== null;
  }

  /** Whether the object is in one of the caller's stacks. */
  owns({ spec }: { readonly spec: Annotations }): boolean {
    return this.seesStack(spec.labels[STACK_LABEL]);
  }

  seesStack(stack: string | undefined): boolean {
    return isInScope(this.caller, stack);
  }

  /** A task goes with its service, which may have moved to another stack since. */
  ownsTask(task: Task): boolean {
    return this.owns(this.view.get('service', task.serviceId) ?? { spec: task.serviceAnnotations });
  }

  /** Whether the caller needs to resolve an object that is not its own: its services use it, or may. */
  shares(table: SharedTable, { id, spec }: Network | Secret | Config): boolean {
    // Clients look up `host` and `none` before they create them.
    if ('ingress' in spec && (spec.ingress || isBuiltinNetwork(spec))) return true;
    if ((this.#used ??= this.#usedIds()).has(id)) return true;
    const isHost = 'driver' in spec && spec.driver === 'host';
    const [kind, name] = isHost ? ['host-namespace=', 'network'] : [`${table}=`, spec.name];
    return (this.#granted ??= this.#grants()).some(
      (grant) => grant.startsWith(kind) && matchesPattern(grant.slice(kind.length), name),
    );
  }

  sees<T extends TableName>(table: T, object: Tables[T]): boolean {
    if (table === 'network' || table === 'secret' || table === 'config')
      return this.owns(object as Network) || this.shares(table, object as Network);
    if (table === 'service') return this.owns(object as Tables['service']);
    if (table === 'task') return this.ownsTask(object as Task);
    if (table === 'stack' || table === 'source') return this.seesStack(object.id);
    if (table === 'revision' || table === 'attempt')
      return this.seesStack((object as Tables['revision' | 'attempt']).stack);
    return table === 'node';
  }

  /** The state with the visible objects alone, for looking up refs. */
  get visible(): StateView {
    const { view } = this;
    if (!this.isScoped) return view;
    const one = <T extends TableName>(table: T, object: Tables[T] | undefined): Tables[T] | undefined =>
      object !== undefined && this.sees(table, object) ? object : undefined;
    const many = <T extends TableName>(table: T, objects: Iterable<Tables[T]>): Tables[T][] =>
      [...objects].filter((object) => this.sees(table, object));
    return {
      get index() {
        return view.index;
      },
      get: (table, id) => one(table, view.get(table, id)),
      all: (table) => many(table, view.all(table)),
      count: (table) => many(table, view.all(table)).length,
      byName: (table, name) => one(table, view.byName(table, name)),
      tasksOfService: (id) => many('task', view.tasksOfService(id)),
      tasksOfNode: (id) => many('task', view.tasksOfNode(id)),
      outcome: () => undefined,
      derived(create) {
        return create(this);
      },
    };
  }

  /**
   * Looks a ref up among the visible objects, so that neither a match nor a suggestion is a neighbour's. Throws
   * PERMISSION_DENIED if only a neighbour's object matches.
   */
  find<T>(kind: string, ref: string, find: (view: StateView, ref: string) => T): T {
    try {
      return find(this.visible, ref);
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND')) throw error;
      try {
        find(this.view, ref);
      } catch (other) {
        if (hasCode(other, 'NOT_FOUND')) throw error;
      }
      throw this.denial(kind, ref);
    }
  }

  /** Throws PERMISSION_DENIED unless the stack is in scope. */
  requireStack(stack: string): void {
    if (!this.seesStack(stack)) throw this.denial('stack', stack);
  }

  /** Throws PERMISSION_DENIED if a neighbour's object has this name. */
  requireNotNeighbours(table: NamedTable, name: unknown): void {
    const object = typeof name === 'string' ? this.view.byName(table, name) : undefined;
    if (object === undefined) return;
    const isPredefined = 'driver' in object.spec && object.spec.labels[STACK_LABEL] === undefined;
    if (!this.owns(object) && !(isPredefined && this.sees(table, object)))
      throw this.denial(table, object.spec.name);
  }

  denial(kind: string, ref: string): SwarmdError {
    const { name, role, stacks } = this.caller;
    const access =
      stacks?.length === 0 ? 'access to no stack' : `access only to the stacks ${stacks?.join(', ')}`;
    return new SwarmdError(
      'PERMISSION_DENIED',
      `${name} (${role}) may not reach ${kind} ${ref.slice(0, 200)}: ${this.#isPast ? 'at that time it had' : 'it has'} ${access}`,
      { details: { kind, ref: ref.slice(0, 200) } },
    );
  }

  /** Stored messages as the caller gets them: without hidden values, and without the names of neighbours. */
  messages<T>(topic: Topic, value: T): T {
    return this.redact(this.withoutValues(topic, value));
  }

  withoutValues<T>(topic: Topic, value: T): T {
    return this.seesValues ? value : (this.#messages ??= new StoredMessages(this.view)).clean(topic, value);
  }

  /** A copy in whose texts the names and ids of neighbours are replaced, except those that `isKnown` to the caller. */
  redact<T>(value: T, isKnown: (name: string) => boolean = () => false): T {
    if (!this.isScoped) return value;
    if (Array.isArray(value)) return value.map((item: unknown) => this.redact(item, isKnown)) as T;
    if (typeof value === 'object' && value !== null) {
      const entries = Object.entries(value).map(([key, member]) => [
        key,
        isCode(key, member) ? member : this.redact(member, isKnown),
      ]);
      return Object.fromEntries(entries) as T;
    }
    if (typeof value !== 'string') return value;
    return value.replaceAll(/\w(?:[\w.-]*\w)?/g, (word: string, at: number) => {
      const mayBeName = /[\d_-]/.test(word) || BEFORE_NAME.test(value.slice(Math.max(0, at - 10), at));
      // A task's name is that of its service, a dot and more.
      const name = mayBeName
        ? [word, word.split('.')[0] ?? ''].find((one) => this.#isHidden(one))
        : undefined;
      return name === undefined || isKnown(name) ? word : HIDDEN_NAME;
    }) as T;
  }

  #isHidden(name: string): boolean {
    const { view } = this;
    const named = namedTables.flatMap((table) => {
      const object = view.byName(table, name) ?? view.get(table, name);
      return object === undefined ? [] : [this.sees(table, object)];
    });
    if (view.get('stack', name) !== undefined) named.push(this.seesStack(name));
    return named.length > 0 && !named.includes(true);
  }

  #usedIds(): Set<string> {
    const services = [...this.view.all('service')].filter((service) => this.owns(service));
    const ids = services
      .flatMap(taskSpecsInUse)
      .flatMap((task) => [
        ...task.networks.map(({ target }) => target),
        ...neededSecretIdsOf(task),
        ...configIdsOf(task),
      ]);
    return new Set([...ids, ...services.flatMap(({ spec }) => routeFileIds(spec))]);
  }

  /** The grants that may hold for one of the caller's stacks. */
  #grants(): string[] {
    const overlaps = (pattern: string): boolean =>
      (this.caller.stacks ?? []).some((own) => patternsOverlap(own, pattern));
    return [...this.view.all('grant')].flatMap(({ id, allows }) => (overlaps(id) ? allows : []));
  }
}

/** Programs switch on these members, and a host may have the name of a service. */
function isCode(key: string, value: unknown): boolean {
  if (key === 'reason') return typeof value === 'string' && !value.includes(' ');
  return [
    'kind',
    'code',
    'stop',
    'outcome',
    'type',
    'state',
    'filter',
    'filters',
    'mode',
    'hostname',
    'from',
    'to',
  ].includes(key);
}
