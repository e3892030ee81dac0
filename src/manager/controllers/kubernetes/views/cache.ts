/**
 * The views of one replica, kept up to date with each log entry (ADR 124).
 * Invariants:
 * - It reads the store only between entries, so it never sees a tentative change.
 * - A changed task costs the same in a workload of any size, except in an ordered StatefulSet, and under a
 *   budget that counts single pods.
 * - A changed template costs as much as it has pods.
 */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { SetMap } from '../../../../base/set-map.ts';
import { type Authority, isInScope } from '../../../../model/access/caller.ts';
import { type KubernetesObject, objectId } from '../../../../model/kubernetes/objects.ts';
import type { ClusterNode, Service } from '../../../../model/objects.ts';
import { nodeVerdict } from '../../../planning/orchestrator/global.ts';
import type { Change } from '../../../state/actions.ts';
import { kubernetesIndex } from '../../../state/kubernetes-index.ts';
import type { StateView } from '../../../state/view.ts';
import { defaultAccountView, withAccount } from './accounts.ts';
import { apiServiceViews } from './api-service.ts';
import type { Catalog } from './catalog.ts';
import { entryAddresses, usedNamespaceView } from './cluster.ts';
import { nodeView } from './nodes.ts';
import { EndpointIndex } from './endpoint-index.ts';
import { objectEvents, podEvents } from './events.ts';
import { deletedViews, objectViews, type Surroundings } from './objects.ts';
import { type Pod, PodSet } from './pod-set.ts';
import { podView } from './pods.ts';
import { type OnFailure, type Producer, Sources } from './sources.ts';
import { claimTemplatesOf, replicaClaimView } from './storage.ts';
import { storesClaims } from '../../../state/volume-claims.ts';
import { workloadKinds } from '../../../../stacks/formats/kubernetes/kinds.ts';

/** What one log entry makes due. */
interface Due {
  readonly services: Set<string>;
  /** The service of each task. */
  readonly tasks: Map<string, string>;
}

const ENDPOINT_KINDS = ['Endpoints', 'EndpointSlice'];

export class ViewCache {
  readonly #view: StateView;
  readonly #sources: Sources;
  /** By the id of the service. */
  readonly #podSets = new Map<string, PodSet>();
  /** The ids of the objects, by `NAMESPACE/STACK`, and the stacks by namespace. */
  readonly #members = new SetMap<string>();
  readonly #stacks = new SetMap<string>();
  /** The ids of the claims, by the name of their PersistentVolume. */
  readonly #claims = new SetMap<string>();
  /** The ids of the StatefulSets, by the names of their volumes up to the ordinal. */
  readonly #statefulSets = new SetMap<string>();
  #nodeCounts = new WeakMap<Service, number>();
  #addresses: readonly string[] = [];
  /** Events, and each kind of endpoints, are kept from the first request for them. */
  readonly #endpoints = new Map<string, EndpointIndex>();
  #hasEvents = false;

  constructor(view: StateView, port: number, nowMs: number, onFailure: OnFailure) {
    this.#view = view;
    this.#sources = new Sources(view.index, onFailure);
    const tables = ['node', 'kubernetesObject', 'volume'] as const;
    const created = tables.flatMap((table) =>
      [...view.all(table)].map((after) => ({ table, id: after.id, before: null, after }) as Change),
    );
    this.#sources.set('namespace', () => [usedNamespaceView('default', 'default', this.#createdAt())]);
    this.#sources.set('account', () => [defaultAccountView('default', 'default', this.#createdAt())]);
    this.#sources.set('api', (read) => {
      read('nodes');
      return apiServiceViews(view.all('node'), port, this.#createdAt());
    });
    this.apply(created, nowMs);
  }

  catalog(kind: string, nowMs: number): Catalog {
    if (kind === 'Event' && !this.#hasEvents) this.#startEvents(nowMs);
    if (ENDPOINT_KINDS.includes(kind) && !this.#endpoints.has(kind)) this.#startEndpoints(kind, nowMs);
    return this.#sources.catalog(kind);
  }

  /** Whether one of the caller's stacks has an object in the namespace. */
  isUsedBy(caller: Authority, namespace: string): boolean {
    return this.#stacks
      .get(namespace)
      .values()
      .some((stack) => isInScope(caller, stack));
  }

  /** Call after each log entry, with its changes. */
  apply(changes: readonly Change[], nowMs: number): void {
    const due: Due = { services: new Set(), tasks: new Map() };
    let hasNodes = false;
    for (const change of changes) {
      if (change.table === 'task') due.tasks.set(change.id, (change.after ?? change.before)?.serviceId ?? '');
      else if (change.table === 'kubernetesObject')
        this.#noteObject(change.id, change.before, change.after, due);
      else if (change.table === 'node')
        hasNodes = this.#noteNode(change.id, change.before, change.after, due) || hasNodes;
      else if (change.table === 'service') {
        due.services.add(change.id);
        for (const one of [change.before, change.after])
          if (one) this.#sources.changed(`service/${one.spec.name}`);
      } else if (change.table === 'volume' && (change.before === null || change.after === null))
        this.#noteVolume(change.id, change.after?.meta.createdAt);
    }
    if (hasNodes) this.#noteNodes();
    for (const id of due.services) this.#noteService(id, due);
    for (const id of new Set(due.tasks.values()))
      for (const task of this.#podSets.get(id)?.noteTurn() ?? []) due.tasks.set(task.id, id);
    for (const [id, serviceId] of due.tasks) this.#noteTask(id, serviceId);
    for (const index of this.#endpoints.values()) for (const id of due.services) index.noteService(id);
    this.#sources.commit(this.#view.index, nowMs);
  }

  #createdAt(): number {
    const [cluster] = this.#view.all('cluster');
    return cluster?.meta.createdAt ?? 0;
  }

  #serviceOf({ service }: KubernetesObject): Service | undefined {
    return service === undefined ? undefined : this.#view.byName('service', service);
  }

  #noteObject(id: string, before: KubernetesObject | null, after: KubernetesObject | null, due: Due): void {
    const sources = this.#sources;
    for (const one of [before, after]) {
      if (one === null) continue;
      const service = this.#serviceOf(one);
      if (service !== undefined) due.services.add(service.id);
      if (one.boundTo) {
        this.#claims.set(one.boundTo, id, one === after);
        sources.changed(`claim/${one.boundTo}`);
      }
      for (const stem of one.kind === 'StatefulSet' ? claimTemplatesOf(one).keys() : []) {
        this.#statefulSets.set(stem, id, one === after);
        sources.changed(`stem/${stem}`);
      }
    }
    const { stack, namespace, kind } = (after ?? before) as KubernetesObject;
    if (kind === 'ServiceAccount') sources.changed(`account/${id}`);
    if (workloadKinds.has(kind)) sources.changed(`workloads/${stack}/${namespace}`);
    if (namespace !== '' && (before === null || after === null))
      this.#noteUse(id, stack, namespace, after !== null);
    sources.changed(`object/${id}`);
    sources.set(`object/${id}`, after && ((read) => objectViews(after, this.#surroundings(read))));
    if (this.#hasEvents) this.#setEvents(id, after);
  }

  /** A replica has a claim while it has a volume, so the claims are no more than the state holds already. */
  #noteVolume(id: string, createdAt: number | undefined): void {
    const [, stem, ordinal = ''] = /^([^/]+-)(\d+)$/.exec(id) ?? [];
    if (stem === undefined) return;
    const produce: Producer = (read) => {
      if (storesClaims(this.#view)) return [];
      read(`stem/${stem}`);
      const sets = [...this.#statefulSets.get(stem)].flatMap(
        (one) => this.#view.get('kubernetesObject', one) ?? [],
      );
      return sets.map((set) => replicaClaimView(set, stem, ordinal, createdAt ?? 0));
    };
    this.#sources.set(`volume/${id}`, createdAt === undefined ? null : produce);
  }

  #noteUse(id: string, stack: string, namespace: string, exists: boolean): void {
    const key = `${namespace}/${stack}`;
    this.#members.set(key, id, exists);
    const isUsed = this.#members.has(key);
    this.#stacks.set(namespace, stack, isUsed);
    this.#sources.set(
      `account/${key}`,
      isUsed ? () => [defaultAccountView(namespace, stack, this.#createdAt())] : null,
    );
    this.#sources.set(
      `namespace/${key}`,
      isUsed ? () => [usedNamespaceView(namespace, stack, this.#createdAt())] : null,
    );
  }

  /** Returns whether the change may concern the pods, or where they run. */
  #noteNode(id: string, before: ClusterNode | null, after: ClusterNode | null, due: Due): boolean {
    this.#sources.set(`node/${id}`, after && (() => [nodeView(after)]));
    const traits = (node: ClusterNode | null): unknown =>
      node && [node.spec, node.status.state, node.status.address, node.description];
    if (deepEqual(traits(before), traits(after))) return false;
    if (this.#podSets.size > 0)
      for (const task of this.#view.tasksOfNode(id as ClusterNode['id']))
        due.tasks.set(task.id, task.serviceId);
    return true;
  }

  #noteNodes(): void {
    this.#nodeCounts = new WeakMap();
    this.#sources.changed('nodes');
    const addresses = entryAddresses(this.#view.all('node'));
    if (!deepEqual(addresses, this.#addresses)) this.#sources.changed('addresses');
    this.#addresses = addresses;
  }

  /** The set of a deleted workload keeps its last owner, so that its pods are seen until they have stopped. */
  #noteService(id: string, due: Due): void {
    const service = this.#view.get('service', id);
    const before = this.#podSets.get(id);
    const named =
      service?.pendingDelete === false
        ? this.#view.derived(kubernetesIndex).ownerOf(service.spec.name)
        : undefined;
    const owner = named ?? (service?.pendingDelete === true ? before?.owner : undefined);
    const isOrphan = named === undefined;
    if (service !== undefined && owner !== undefined && before?.holdsFor(service, owner, isOrphan)) return;
    for (const taskId of before?.pods.keys() ?? []) due.tasks.set(taskId, id);
    if (service === undefined || owner === undefined || service.spec.selector !== undefined) {
      this.#podSets.delete(id);
      if (before?.isOrphan) this.#sources.set(`deleted/${id}`, null);
      for (const taskId of before?.pods.keys() ?? []) this.#setPod(taskId, undefined);
      return;
    }
    const pods = new PodSet(this.#view, service, owner, isOrphan);
    this.#podSets.set(id, pods);
    if (isOrphan)
      this.#sources.set(`deleted/${id}`, (read) => {
        read(`pods/${id}`);
        return deletedViews(pods, this.#surroundings(read));
      });
    this.#sources.changed(`pods/${id}`);
    for (const task of this.#view.tasksOfService(service.id)) due.tasks.set(task.id, id);
  }

  #noteTask(id: string, serviceId: string): void {
    const set = this.#podSets.get(serviceId);
    if (set === undefined) return;
    this.#setPod(id, set.note(id, this.#view.get('task', id)));
    this.#sources.changed(`pods/${serviceId}`);
  }

  #setPod(id: string, pod: Pod | undefined): void {
    this.#sources.set(
      `pod/${id}`,
      pod === undefined
        ? null
        : (read) => [withAccount(this.#view, podView(pod), read), ...(this.#hasEvents ? podEvents(pod) : [])],
    );
    for (const index of this.#endpoints.values()) index.notePod(id, pod);
  }

  #setEvents(id: string, object: KubernetesObject | null): void {
    this.#sources.set(
      `events/${id}`,
      object && ((read) => objectEvents(object, this.#surroundings(read).service(object))),
    );
  }

  #startEvents(nowMs: number): void {
    this.#hasEvents = true;
    for (const object of this.#view.all('kubernetesObject')) this.#setEvents(object.id, object);
    for (const { pods } of this.#podSets.values()) for (const [id, pod] of pods) this.#setPod(id, pod);
    this.#start('Event', nowMs);
  }

  #startEndpoints(kind: string, nowMs: number): void {
    const podOf = (serviceId: string, id: string): Pod | undefined =>
      this.#podSets.get(serviceId)?.pods.get(id);
    const index = new EndpointIndex(kind, this.#view, this.#sources, podOf);
    this.#endpoints.set(kind, index);
    for (const { id } of this.#view.all('service')) index.noteService(id);
    this.#start(kind, nowMs);
  }

  /** The earlier changes of this kind are not known. */
  #start(kind: string, nowMs: number): void {
    this.#sources.catalog(kind).floor = this.#view.index;
    this.#sources.commit(this.#view.index, nowMs);
  }

  #surroundings(read: (topic: string) => void): Surroundings {
    const view = this.#view;
    const service = (object: KubernetesObject): Service | undefined => {
      if (object.service !== undefined) read(`service/${object.service}`);
      return this.#serviceOf(object);
    };
    return {
      service,
      workload: (object) => {
        const own = service(object);
        if (own !== undefined) read(`pods/${own.id}`);
        return { object, service: own, pods: own && this.#podSets.get(own.id) };
      },
      workloads: ({ stack, namespace }) => {
        read(`workloads/${stack}/${namespace}`);
        const all = view.derived(kubernetesIndex).ofStack(stack);
        return all.filter((one) => one.namespace === namespace && workloadKinds.has(one.kind));
      },
      namesake: (endpoints) => {
        const id = objectId(endpoints.stack, { ...endpoints, kind: 'Service' });
        read(`object/${id}`);
        return view.get('kubernetesObject', id);
      },
      claim: ({ name, stack }) => {
        read(`claim/${name}`);
        const claims = [...this.#claims.get(name)]
          .sort()
          .flatMap((id) => view.get('kubernetesObject', id) ?? []);
        return claims.find((claim) => claim.stack === stack) ?? claims[0];
      },
      addresses: () => {
        read('addresses');
        return this.#addresses;
      },
      nodeCount: (object) => {
        read('nodes');
        const own = service(object);
        if (own === undefined) return 0;
        return this.#nodeCounts.getOrInsertComputed(own, () => {
          const verdictOf = nodeVerdict(view, own);
          return [...view.all('node')].filter((node) => verdictOf(node) === 'run').length;
        });
      },
    };
  }
}
