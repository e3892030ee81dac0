/**
 * Serves the reads of Kubernetes' API from this manager's replica (ADR 124).
 * Invariants:
 * - A list or a watch begins after a linearizable read.
 * - Until the first read there is no cache and no listener.
 * - A watch sends every change after its version, or fails.
 */
import { onAbort } from '../../../../base/abort.ts';
import type { Clock } from '../../../../base/clock.ts';
import { errorMessage, hasCode, SwarmdError } from '../../../../base/errors.ts';
import type { Logger } from '../../../../base/log.ts';
import { tally } from '../../../../base/tally.ts';
import { type Caller, isInScope } from '../../../../model/access/caller.ts';
import { authorize, type Operation } from '../../../../model/access/permissions.ts';
import type { ObjectEvent, ObjectList, ObjectQuery } from '../../../../model/kubernetes/api.ts';
import { documentOf } from '../../../../model/kubernetes/objects.ts';
import type { Service } from '../../../../model/objects.ts';
import { CallerScope } from '../../../access/caller-scope.ts';
import type { IdentityVerifier } from '../../../access/identity-verifier.ts';
import { kubernetesIndex } from '../../../state/kubernetes-index.ts';
import type { StoreStateMachine } from '../../../state/state-machine.ts';
import { ViewCache } from './cache.ts';
import type { Catalog, Entry } from './catalog.ts';
import { untilFollowed } from './lag.ts';
import { type FoundPod, foundPod } from './pods.ts';
import { Selection } from './selection.ts';

export const BOOKMARK_MS = 30_000;
/** The open watches of one caller. Helm opens one for each kind and namespace of a release. */
export const KUBERNETES_WATCHES_MAX = 1_000;
const LISTS_MAX = 1_000;
const PAGED_LISTS_MAX = 8;

/** What the reader needs of a manager. */
export interface Replica {
  readonly stateMachine: Pick<StoreStateMachine, 'store' | 'subscribe'>;
  readonly identities: Pick<IdentityVerifier, 'watch'>;
  /** Resolves once the replica has every acknowledged change. Throws if the caller's credential has lapsed. */
  catchUpFor(caller: Caller, signal: AbortSignal): Promise<unknown>;
}

export interface ReaderDependencies {
  readonly clock: Clock;
  readonly log: Logger;
  /** The port at which this manager serves the API. */
  readonly port: number;
  /** Throws if the node is no manager. */
  readonly manager: () => Replica;
  /** The daemon's auditor. The reader records its own reveals and denials. */
  readonly audit: {
    call(caller: Caller, operation: string, params: unknown, run: () => Promise<unknown>): Promise<unknown>;
    denied(denial: { caller: Caller; operation: string; params: unknown; error: SwarmdError }): void;
  };
}

/** A cache, which ends when a snapshot replaces the state. */
interface Session {
  readonly cache: ViewCache;
  /** The latest lists that have further pages, so that each is sorted and selected once. */
  readonly paged: Map<string, readonly Entry[]>;
  readonly ended: AbortSignal;
}

interface Read extends Session {
  readonly replica: Replica;
  readonly catalog: Catalog;
}

/** The operation that a read of this kind is. */
export function readOperation(kind: string): Operation {
  return kind === 'Secret' ? 'kubernetes.reveal' : 'kubernetes.read';
}

function expired(text: string): SwarmdError {
  return new SwarmdError('CONFLICT', `${text}; list again`, { details: { reason: 'expired' } });
}

function listKey({ query, caller }: Selection, version: number): string {
  const { kind, namespace, labelSelector, fieldSelector } = query;
  const client = [caller.identityId, caller.name, caller.from];
  return [...client, kind, namespace, labelSelector, fieldSelector, version].join('\n');
}

function dropOldest(kept: Set<string> | Map<string, unknown>, sizeMax: number): void {
  for (const key of kept.keys().take(Math.max(0, kept.size - sizeMax))) kept.delete(key);
}

/** Counts something that a caller has open, until the result is disposed. Throws RESOURCE_EXHAUSTED above `limit`. */
export function countOpen(
  counts: Map<string, number>,
  { name, identityId = name }: Caller,
  what: string,
  limit: number,
): Disposable {
  if ((counts.get(identityId) ?? 0) >= limit)
    throw new SwarmdError(
      'RESOURCE_EXHAUSTED',
      `${name} has ${limit} open ${what} on this manager, which is the limit; close some`,
    );
  tally(counts, identityId, 1);
  return { [Symbol.dispose]: () => tally(counts, identityId, -1) };
}

/** Reads the stored kinds with their status, and those that follow from the state, such as the Pods of a Deployment. */
export class Reader {
  readonly #dependencies: ReaderDependencies;
  readonly #sessions = new WeakMap<Replica, Session>();
  /** The latest lists. Their clients have all changes of the list's version. */
  readonly #lists = new Set<string>();
  readonly #watchCounts = new Map<string, number>();

  constructor(dependencies: ReaderDependencies) {
    this.#dependencies = dependencies;
  }

  async list(query: ObjectQuery, signal: AbortSignal, caller: Caller): Promise<ObjectList> {
    const selection = new Selection(query, caller);
    const { replica, catalog, paged } = await this.#begin(selection, signal);
    const { store } = replica.stateMachine;
    const { offset = 0, limit = Infinity } = query.page ?? {};
    const version = query.page?.version ?? store.index;
    if (version < catalog.floor || version > store.index)
      throw expired(`this manager does not have the list of resource version ${version}`);
    const key = JSON.stringify([listKey(selection, version), query.name, caller.stacks]);
    const selected =
      paged.get(key) ??
      [...catalog.select(query.namespace, query.name, version)].flatMap((all) => selection.pick(all) ?? []);
    const entries = selected.slice(offset, offset + limit);
    const remaining = Math.max(0, selected.length - offset - limit);
    paged.delete(key);
    if (remaining > 0) paged.set(key, selected);
    dropOldest(paged, PAGED_LISTS_MAX);
    if (query.name === undefined) this.#lists.add(listKey(selection, version));
    dropOldest(this.#lists, LISTS_MAX);
    const owner = query.name === undefined ? undefined : entries[0]?.owner;
    const given = owner?.kind === query.kind && { given: documentOf(owner) };
    const items = entries.map(selection.shower(store));
    return {
      items,
      resourceVersion: version,
      remaining,
      ...given,
      owner,
      isPrivate: owner?.isPrivate === true,
    };
  }

  /** Undefined if the caller sees no such pod. */
  async findPod(
    namespace: string,
    name: string,
    signal: AbortSignal,
    caller: Caller,
  ): Promise<FoundPod | undefined> {
    const selection = new Selection({ kind: 'Pod', namespace, name }, caller);
    const { replica, catalog } = await this.#begin(selection, signal);
    const { store } = replica.stateMachine;
    const entry = selection.pick(catalog.namesakes(namespace, name));
    return entry && foundPod(store, entry, selection.shower(store)(entry));
  }

  /** The services that the selected objects have or act on, by the objects' uids. */
  async servicesOf(query: ObjectQuery, signal: AbortSignal, caller: Caller): Promise<Map<string, Service>> {
    const selection = new Selection(query, caller);
    const { replica, catalog } = await this.#begin(selection, signal);
    const services = new Map<string, Service>();
    for (const namesakes of catalog.select(query.namespace, query.name)) {
      const { serviceId = '', document } = selection.pick(namesakes) ?? {};
      const service = replica.stateMachine.store.get('service', serviceId);
      if (service !== undefined) services.set(document?.metadata.uid ?? '', service);
    }
    return services;
  }

  /** Whether the namespace matches one of the caller's patterns, or one of its stacks has an object there. */
  reaches(caller: Caller, namespace: string): boolean {
    return (
      isInScope(caller, namespace) ||
      this.#sessionOf(this.#dependencies.manager()).cache.isUsedBy(caller, namespace)
    );
  }

  /** The changes after a version. Ends only by throwing: CONFLICT with the reason `expired` if they are not kept. */
  async *watch(
    query: ObjectQuery,
    after: number,
    signal: AbortSignal,
    caller: Caller,
  ): AsyncGenerator<ObjectEvent> {
    const selection = new Selection(query, caller);
    const { replica, catalog, ended } = await this.#begin(selection, signal);
    const { store } = replica.stateMachine;
    if (after > store.index)
      throw expired(`resource version ${after} is ahead of the cluster's (${store.index})`);
    const lapsed = new AbortController();
    const stop = AbortSignal.any([signal, ended, lapsed.signal]);
    using cleanup = new DisposableStack();
    cleanup.use(countOpen(this.#watchCounts, caller, 'watches', KUBERNETES_WATCHES_MAX));
    cleanup.defer(replica.identities.watch(caller, (reason) => lapsed.abort(reason)));

    // The events of one log entry have one version, so a client that names it may have lost some of them.
    const last = this.#lists.has(listKey(selection, after)) ? [] : catalog.changesFrom(after);
    const again = last[0]?.version === after ? selection.events(last, store) : [];
    if (again.length > 1) yield* again;
    for (let sent = after; ;) {
      stop.throwIfAborted();
      if (sent < catalog.floor) throw expired(`too old resource version: ${sent} (${catalog.floor})`);
      const changes = catalog.changesFrom(sent + 1);
      if (changes[0] !== undefined) {
        sent = changes[0].version;
        yield* selection.events(changes, store);
      } else if (
        !(await this.#nextChange(catalog, stop)) &&
        catalog.changesFrom(sent + 1).length === 0 &&
        !stop.aborted
      ) {
        sent = store.index;
        yield { type: 'BOOKMARK', resourceVersion: sent };
      }
    }
  }

  /** False if a bookmark is due first. */
  async #nextChange(catalog: Catalog, stop: AbortSignal): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const wake = (): void => resolve(true);
    const timer = this.#dependencies.clock.setTimer(BOOKMARK_MS, () => resolve(false));
    using _listener = onAbort(stop, wake);
    catalog.listeners.add(wake);
    try {
      return await promise;
    } finally {
      catalog.listeners.delete(wake);
      timer.cancel();
    }
  }

  async #begin({ query, caller }: Selection, signal: AbortSignal): Promise<Read> {
    const { audit, manager, clock } = this.#dependencies;
    const operation = readOperation(query.kind);
    const params = { name: [query.kind, query.namespace, query.name].filter(Boolean).join('/') };
    try {
      authorize(caller, operation);
      const replica = manager();
      await audit.call(caller, operation, params, async () => {
        await replica.catchUpFor(caller, signal);
        const namespace = query.kind === 'Namespace' ? query.name : query.namespace;
        if (namespace && !this.reaches(caller, namespace))
          throw new CallerScope(caller, replica.stateMachine.store).denial('namespace', namespace);
      });
      const index = replica.stateMachine.store.derived(kubernetesIndex);
      const objects =
        query.name !== undefined && (query.namespace || query.kind === 'Namespace')
          ? index.namesakes({ kind: query.kind, namespace: query.namespace ?? '', name: query.name })
          : query.namespace
            ? index.ofNamespace(query.namespace)
            : [...replica.stateMachine.store.all('kubernetesObject')];
      const read = objects.filter(
        ({ kind, name, stack }) =>
          kind === query.kind && name === (query.name ?? name) && isInScope(caller, stack),
      );
      await untilFollowed(replica.stateMachine, read, clock, signal);
      const session = this.#sessionOf(replica);
      return { ...session, replica, catalog: session.cache.catalog(query.kind, clock.monotonicMs()) };
    } catch (error) {
      if (hasCode(error, 'PERMISSION_DENIED'))
        audit.denied({ caller, operation, params, error: error as SwarmdError });
      throw error;
    }
  }

  #sessionOf(replica: Replica): Session {
    return this.#sessions.getOrInsertComputed(replica, () => {
      const { clock, log, port } = this.#dependencies;
      const cache = new ViewCache(replica.stateMachine.store, port, clock.monotonicMs(), (source, error) =>
        log.error("Kubernetes' API cannot show an object", { source, error: errorMessage(error) }),
      );
      const ended = new AbortController();
      const unsubscribe = replica.stateMachine.subscribe((changes) => {
        try {
          if (changes !== null) return cache.apply(changes, clock.monotonicMs());
        } catch (error) {
          log.error("the views of Kubernetes' API failed, and are built again", {
            error: errorMessage(error),
          });
        }
        unsubscribe();
        this.#sessions.delete(replica);
        ended.abort(expired('this manager has reloaded its state'));
      });
      return { cache, paged: new Map(), ended: ended.signal };
    });
  }
}
