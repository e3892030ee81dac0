/**
 * What one leader knows and decides about frameworks (ADR 86): their streams, offers, statuses and failover timeouts.
 *
 * The driver reports applied entries (`changed`), finished plans (`planned`) and the calls of frameworks, calls `run`
 * at `nextRunAt`, proposes `writes`, and reads events from the sessions.
 * Invariant: a new leader needs only the state. Offers, filters and the acknowledgements of running tasks are lost.
 */
import { SwarmdError } from '../../../../base/errors.ts';
import type { FrameworkView, LaunchStatus, Offer } from '../../../../model/frameworks/api.ts';
import { RESUBSCRIBE_GRACE_MS, STATUS_MESSAGE_LENGTH_MAX } from '../../../../model/frameworks/limits.ts';
import type { Framework } from '../../../../model/frameworks/objects.ts';
import type { Action, Change } from '../../../state/actions.ts';
import type { StateView } from '../../../state/view.ts';
import { type Launch, type Offer as Allocated, OfferAllocator } from '../allocation/allocator.ts';
import { NOTHING, plus } from '../allocation/amounts.ts';
import { Capacity } from './capacity.ts';
import { isLaunched, Ledger, statusOf } from './ledger.ts';
import { Session } from './session.ts';

export interface Time {
  readonly wallMs: number;
  readonly monotonicMs: number;
}

/** Keeps an event well below the size of an RPC message. */
const OFFERS_PER_EVENT = 50;

export class Broker {
  /** Takes the answers of frameworks, with monotonic times. */
  readonly allocator: OfferAllocator;
  readonly ledger: Ledger;
  readonly #view: StateView;
  readonly #capacity: Capacity;
  readonly #sessions = new Map<string, Session>();
  /** When each framework without a stream is removed. */
  readonly #expiries = new Map<string, Time>();
  /** Accepted resources by the id of a service that is being created with them. */
  readonly #launching = new Map<string, Launch>();

  /** @param idPrefix differs between leaders. */
  constructor(view: StateView, idPrefix: string, now: Time) {
    this.#view = view;
    this.allocator = new OfferAllocator({ idPrefix });
    this.ledger = new Ledger(view);
    this.#capacity = new Capacity(view, this.allocator, this.ledger);
    for (const { id, weight } of view.all('roleWeight')) this.allocator.setWeight(id, weight);
    for (const framework of view.all('framework')) this.#adopt(framework, now);
  }

  /** Call it after each applied entry, with the view at that entry. */
  changed(changes: readonly Change[], now: Time): void {
    const [nodes, services] = [new Set<string>(), new Set<string>()];
    for (const { table, id, before, after } of changes) {
      if (table === 'node') nodes.add(id);
      else if (table === 'roleWeight') this.allocator.setWeight(id, after?.weight ?? 1);
      else if (table === 'service' && isLaunched(after ?? before)) services.add(id);
      else if (table === 'task') {
        const serviceId = (after ?? before)?.serviceId ?? '';
        for (const nodeId of this.#capacity.taskChanged(before, after)) nodes.add(nodeId);
        if (this.ledger.has(serviceId)) services.add(serviceId);
      } else if (table === 'framework') {
        if (after === null) for (const nodeId of this.#drop(id)) nodes.add(nodeId);
        else if (before === null) this.#adopt(after, now);
      }
    }
    for (const id of services) this.#launchChanged(id, nodes, now);
    for (const id of nodes) this.#capacity.refresh(id);
  }

  /** The control loop's plan for the state at `index` has been applied. */
  planned(index: number): void {
    this.#capacity.planned(index);
  }

  /** Opens a stream of a stored framework, and ends its older one. */
  attach({ id, roles }: Framework, streamId: string, now: Time): Session {
    this.#sessions.get(id)?.end(new SwarmdError('CONFLICT', 'the framework has opened a newer stream'));
    const session = new Session(id, streamId, now.monotonicMs);
    this.#sessions.set(id, session);
    this.#expiries.delete(id);
    this.allocator.setFramework(id, { roles, connected: false });
    this.allocator.setFramework(id, { roles, connected: true });
    for (const service of this.ledger.account(id).open.values())
      session.report(service.id, statusOf(this.#view, service), now.monotonicMs);
    return session;
  }

  /** Starts the failover timeout. Unless the framework itself `hasLeft`, it gets time to subscribe again. */
  detach(session: Session, hasLeft: boolean, now: Time): void {
    const framework = this.#view.get('framework', session.frameworkId);
    session.end(new SwarmdError('CANCELLED', 'the stream was closed'));
    if (framework === undefined || this.#sessions.get(framework.id) !== session) return;
    this.#sessions.delete(framework.id);
    this.#expireIn(framework, Math.max(framework.failoverTimeoutMs, hasLeft ? 0 : RESUBSCRIBE_GRACE_MS), now);
  }

  sessionOf(frameworkId: string): Session | undefined {
    return this.#sessions.get(frameworkId);
  }

  /** Releases `launch` with the entry that creates the service, so that its resources never count twice. */
  releaseWith(serviceId: string, launch: Launch): () => void {
    this.#launching.set(serviceId, launch);
    return () => void this.#launching.delete(serviceId);
  }

  /** Sends a status that is not repeated. */
  notify(frameworkId: string, status: Omit<LaunchStatus, 'uuid'>): void {
    const message = status.message.slice(0, STATUS_MESSAGE_LENGTH_MAX);
    this.#sessions.get(frameworkId)?.send({ kind: 'status', status: { ...status, message } });
  }

  acknowledge(session: Session, uuids: readonly string[], now: Time): void {
    for (const uuid of uuids) {
      const ended = session.acknowledge(uuid, now.monotonicMs);
      if (ended !== undefined) this.ledger.acknowledge(ended);
    }
  }

  /** Sends the last status of the named tasks; of all if there are no names. */
  reconcile(frameworkId: string, names: readonly string[]): void {
    const { open, storing } = this.ledger.account(frameworkId);
    for (const name of names.length === 0 ? storing.union(open) : names) {
      const service = open.get(name);
      if (service === undefined && storing.has(name))
        this.notify(frameworkId, { name, state: 'starting', message: 'its launch is being stored' });
      else if (service === undefined) {
        const message = 'the framework has no such task';
        this.notify(frameworkId, { name, state: 'lost', reason: 'unknown-task', message });
      } else {
        const { uuid: _unacknowledged, ...status } = statusOf(this.#view, service);
        this.notify(frameworkId, status);
      }
    }
  }

  /** Does what is due, and queues the resulting events. Returns how many offers it made and rescinded. */
  run(now: Time): { readonly offered: number; readonly rescinded: number } {
    for (const session of this.#sessions.values()) {
      session.run(now.monotonicMs);
      if (session.ended !== null) this.detach(session, false, now);
    }
    const { offers, rescinded } = this.allocator.allocate(now.monotonicMs);
    for (const { offer } of rescinded)
      this.#sessions.get(offer.frameworkId)?.send({ kind: 'rescind', offerId: offer.id });
    for (const [id, own] of Map.groupBy(offers, ({ frameworkId }) => frameworkId)) {
      const shown = own.flatMap((offer) => this.#shown(offer));
      for (let from = 0; from < shown.length; from += OFFERS_PER_EVENT)
        this.#sessions.get(id)?.send({ kind: 'offers', offers: shown.slice(from, from + OFFERS_PER_EVENT) });
    }
    return { offered: offers.length, rescinded: rescinded.length };
  }

  /** In monotonic milliseconds; Infinity if only a change can bring work. An expiry that is due is among the `writes`. */
  nextRunAt({ monotonicMs }: Time): number {
    let at = this.allocator.nextRunAt(monotonicMs) ?? Infinity;
    for (const session of this.#sessions.values()) at = Math.min(at, session.nextRunAt);
    for (const expiry of this.#expiries.values())
      if (expiry.monotonicMs > monotonicMs) at = Math.min(at, expiry.monotonicMs);
    return at;
  }

  /**
   * What the state lacks: acknowledgements, failover deadlines, and the removal of expired frameworks.
   * @param isSubscribing whether a subscription of this name is being stored.
   */
  writes(now: Time, isSubscribing: (name: string) => boolean = () => false): Action[] {
    const actions = this.ledger.writes();
    for (const framework of this.#view.all('framework')) {
      const { expiresAt, ...connected } = framework;
      const expiry = this.#expiries.get(framework.id);
      const [table, expect] = ['framework', framework.meta.version] as const;
      if (isSubscribing(framework.name)) continue;
      if (expiry !== undefined && expiry.monotonicMs <= now.monotonicMs)
        actions.push({ kind: 'delete', table, id: framework.id, expect });
      else if (expiry?.wallMs !== expiresAt) {
        const object = expiry === undefined ? connected : { ...connected, expiresAt: expiry.wallMs };
        actions.push({ kind: 'update', table, object, expect });
      }
    }
    return actions;
  }

  viewOf({ id, meta, name, roles, failoverTimeoutMs, owner }: Framework): FrameworkView {
    const { open, used, tasks } = this.ledger.account(id);
    const [session, expiry] = [this.#sessions.get(id), this.#expiries.get(id)];
    return {
      id,
      meta,
      name,
      roles,
      failoverTimeoutMs,
      owner: owner.name,
      isConnected: session !== undefined,
      ...(expiry === undefined ? {} : { expiresAt: expiry.wallMs }),
      isSuppressed: this.allocator.isSuppressed(id),
      tasks,
      used: used.values().reduce((sum, amount) => plus(sum, amount), NOTHING),
      dominantShare: this.allocator.shareOf(id),
      offers: this.allocator.offersOf(id).length,
      unacknowledged: session?.unacknowledged ?? open.size - tasks,
    };
  }

  /** A framework cannot subscribe while there is no leader, so even one whose timeout has passed gets the grace. */
  #adopt(framework: Framework, now: Time): void {
    const { id, expiresAt = Infinity, failoverTimeoutMs } = framework;
    const leftMs = Math.min(expiresAt - now.wallMs, failoverTimeoutMs);
    this.#expireIn(framework, Math.max(leftMs, RESUBSCRIBE_GRACE_MS), now);
    for (const [role, used] of this.ledger.account(id).used) this.allocator.setUsage(id, role, used);
  }

  #expireIn({ id, roles }: Framework, delayMs: number, { wallMs, monotonicMs }: Time): void {
    this.#expiries.set(id, { wallMs: wallMs + delayMs, monotonicMs: monotonicMs + delayMs });
    this.allocator.setFramework(id, { roles, connected: false });
  }

  #drop(id: string): string[] {
    this.#sessions.get(id)?.end(new SwarmdError('NOT_FOUND', `framework ${id} was removed`));
    this.#sessions.delete(id);
    this.#expiries.delete(id);
    this.allocator.removeFramework(id);
    return this.ledger.drop(id);
  }

  #launchChanged(serviceId: string, nodes: Set<string>, now: Time): void {
    const service = this.ledger.refresh(serviceId);
    const launching = this.#launching.get(serviceId);
    if (launching !== undefined) this.allocator.release(launching);
    if (service === undefined) return;
    const { frameworkId, name, role, nodeId, outcome } = service.launch;
    const { open, used } = this.ledger.account(frameworkId);
    nodes.add(nodeId);
    this.allocator.setUsage(frameworkId, role, used.get(role) ?? NOTHING);
    if (open.get(name) !== service) return;
    // Such a task ends without a worker, so nothing else would pace a framework that launches it again.
    if (outcome?.reason === 'unschedulable') this.allocator.pause(frameworkId, now.monotonicMs);
    this.#sessions.get(frameworkId)?.report(serviceId, statusOf(this.#view, service), now.monotonicMs);
  }

  #shown({ id, role, nodeId, resources }: Allocated): Offer[] {
    const node = this.#view.get('node', nodeId);
    if (node === undefined) return [];
    const { hostname, platform, runtimes } = node.description;
    return [{ id, role, nodeId, hostname, attributes: node.spec.labels, platform, runtimes, resources }];
  }
}
