/** The two names that a service of the stack goes by, and the order in which services have left their data. */
import { isDeepStrictEqual } from 'node:util';
import type { Change } from '../../../src/manager/state/actions.ts';
import type { Store } from '../../../src/manager/state/store.ts';
import type { Task } from '../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';

const PREFIX = /_(new-)?/;

export function firstName(name: string): string {
  return name.replace(PREFIX, '_');
}

/** A second rename goes back to the first name. */
export function otherName(name: string): string {
  return name === firstName(name) ? name.replace(PREFIX, '_new-') : firstName(name);
}

/** The spec with another name for itself and for each service that it refers to. Its volumes keep theirs. */
export function withNames(spec: ServiceSpec, nameOf: (name: string) => string): ServiceSpec {
  const renamed = JSON.parse(JSON.stringify(spec), (key, value: unknown) =>
    key === 'service' && typeof value === 'string' ? nameOf(value) : value,
  ) as ServiceSpec;
  return { ...renamed, name: nameOf(spec.name) };
}

/** As `SOURCE:TARGET`. */
export function writtenMounts({ task }: ServiceSpec): string[] {
  return task.container.mounts
    .filter(
      ({ type, source, readOnly, volume }) => type === 'volume' && source && !readOnly && !volume?.scope,
    )
    .map(({ source, target }) => `${source}:${target}`);
}

/** Whether any deployment must take `next` for `old` under a new name: the same program, on the same data. */
function isRename(old: ServiceSpec, next: ServiceSpec): boolean {
  return (
    isDeepStrictEqual(old.task.container.command, next.task.container.command) &&
    writtenMounts(old).some((one) => writtenMounts(next).includes(one))
  );
}

export class Departures {
  /** By service, the entry that removed it. */
  readonly #removedAt = new Map<string, number>();
  /** By service, the entry that deployed its new name. */
  readonly #renamedAt = new Map<string, number>();
  /** By task, the entry that let it start. */
  readonly #releasedAt = new Map<string, number>();
  /** A waiting task's id with that of a service whose removal the plan that let it start cannot have seen. */
  readonly #unseenRemovals = new Set<string>();
  /** The first names of the services that have had a right to exist under both, which a rollback brings back. */
  readonly #doubled = new Set<string>();

  /** A service whose removal was among the lost entries has not left. */
  rewound(store: Store): void {
    for (const { id, pendingDelete } of store.all('service')) if (!pendingDelete) this.#removedAt.delete(id);
  }

  committed(store: Store, changes: readonly Change[], mayBeNewerThanPlan: (index: number) => boolean): void {
    const isDeployment = changes.some(({ table }) => table === 'stack');
    for (const { table, id, before, after } of changes) {
      if (table === 'task' && after !== null && after.desiredState !== 'ready' && !this.#releasedAt.has(id)) {
        this.#releasedAt.set(id, store.index);
        for (const [serviceId, index] of this.#removedAt)
          if (before !== null && before.meta.version < index && mayBeNewerThanPlan(index))
            this.#unseenRemovals.add(`${id} ${serviceId}`);
      }
      if (table !== 'service') continue;
      if (after === null || after.pendingDelete) this.#removedAt.getOrInsert(id, store.index);
      else if (before === null)
        this.#created(store, after.spec, isDeployment || after.takesOverFrom !== undefined);
    }
  }

  /**
   * Whether the service of `old` had left by the time that `next`, of another name, was let start.
   * Until its removal, a renamed service has left only for its new name: with any other service it still shares.
   */
  isSuccessor(next: Task, old: Task): boolean {
    const [name, oldName] = [next.serviceAnnotations.name, old.serviceAnnotations.name];
    if (name === oldName) return false;
    const departures = name === otherName(oldName) ? [this.#removedAt, this.#renamedAt] : [this.#removedAt];
    const releasedAt = this.#releasedAt.get(next.id) ?? 0;
    // A plan that lets the old task start too was made before its service's removal.
    const isPlanOlder =
      (this.#releasedAt.get(old.id) === releasedAt &&
        this.#removedAt.get(old.serviceId) === releasedAt - 1) ||
      this.#unseenRemovals.has(`${next.id} ${old.serviceId}`);
    return departures.some(
      (leftAt) =>
        (leftAt.get(old.serviceId) ?? Infinity) <= releasedAt && !(isPlanOlder && leftAt === this.#removedAt),
    );
  }

  /** A renamed service has left the file, even if the deployment fails to remove it. */
  #created(store: Store, spec: ServiceSpec, isDeployment: boolean): void {
    const old = store.byName('service', otherName(spec.name));
    if (old === undefined || old.pendingDelete || old.spec.name === spec.name) return;
    if (isDeployment && isRename(old.spec, spec) && !this.#doubled.has(firstName(spec.name)))
      this.#renamedAt.getOrInsert(old.id, store.index);
    else this.#doubled.add(firstName(spec.name));
  }
}
