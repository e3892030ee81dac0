/**
 * The usage of each quota, maintained incrementally.
 * Invariants: a change only marks services, and a query evaluates only the marked ones. Nothing is derived until there
 * is a quota.
 */
import { matchesPattern } from '../../../model/access/caller.ts';
import {
  type Quota,
  type QuotaResource,
  quotaResources,
  type QuotaView,
} from '../../../model/access/quota.ts';
import { type Service, STACK_LABEL } from '../../../model/objects.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import type { Change } from '../../state/actions.ts';
import type { DerivedState, StateView } from '../../state/view.ts';
import { containersWithoutLimit, type Demand, demandOf, limitedResources, NO_DEMAND } from './demand.ts';

/** A service, and what it adds to which quotas. */
export interface Charge {
  readonly service: Service | null;
  readonly quotas: readonly Quota[];
  readonly demand: Demand;
}

const NO_CHARGE: Charge = { service: null, quotas: [], demand: NO_DEMAND };

/** Integers, because a float total would keep the rounding error of a huge service that is gone. */
type Total = Record<QuotaResource, bigint> & { servicesWithoutLimits: number };

/** Obtain with `view.derived(quotaUsage)`. */
export class QuotaUsage implements DerivedState {
  /** The services of admitted proposals that have no outcome yet. */
  readonly inFlight = new Set<Charge>();
  readonly #view: StateView;
  /** By service id; only services under a quota. */
  readonly #charges = new Map<string, Charge>();
  readonly #global = new Set<string>();
  readonly #totals = new Map<string, Total>();
  readonly #dirty = new Set<string>();
  /** A quota changed, so everything is evaluated again. */
  #isStale = true;

  constructor(view: StateView) {
    this.#view = view;
  }

  changed({ table, id, before, after }: Change): void {
    if (table === 'quota') this.#isStale = true;
    if (this.#isStale) return;
    if (table === 'task') {
      const serviceId = (after ?? before)?.serviceId ?? '';
      if (this.#charges.has(serviceId)) this.#dirty.add(serviceId);
    } else if (table === 'service') {
      if (after !== null) this.#dirty.add(id);
      else {
        this.#dirty.delete(id);
        this.#record(id, NO_CHARGE);
      }
    } else if (table === 'node') {
      for (const serviceId of this.#global) this.#dirty.add(serviceId);
    }
  }

  /** The charge of a service that need not be stored. */
  chargeOf(service: Service | null): Charge {
    const stack = service?.spec.labels[STACK_LABEL] ?? '';
    if (service === null || stack === '' || service.pendingDelete) return NO_CHARGE;
    const quotas = [...this.#view.all('quota')].filter(({ id }) => matchesPattern(id, stack));
    return quotas.length === 0 ? NO_CHARGE : { service, quotas, demand: demandOf(this.#view, service) };
  }

  storedCharge(serviceId: string): Charge {
    this.#refresh();
    return this.#charges.get(serviceId) ?? NO_CHARGE;
  }

  viewOf(quota: Quota): QuotaView {
    this.#refresh();
    const { tasks, nanoCpus, memoryBytes, servicesWithoutLimits } = this.#totalOf(quota);
    const used = { tasks: Number(tasks), nanoCpus: Number(nanoCpus), memoryBytes: Number(memoryBytes) };
    return { ...quota, used, servicesWithoutLimits };
  }

  #refresh(): void {
    if (this.#isStale) {
      for (const known of [this.#charges, this.#global, this.#totals, this.#dirty]) known.clear();
      for (const { id } of this.#view.all('service')) this.#dirty.add(id);
      this.#isStale = false;
    }
    for (const id of this.#dirty) this.#record(id, this.chargeOf(this.#view.get('service', id) ?? null));
    this.#dirty.clear();
  }

  #record(id: string, charge: Charge): void {
    this.#add(this.#charges.get(id) ?? NO_CHARGE, -1);
    this.#add(charge, 1);
    this.#charges.delete(id);
    this.#global.delete(id);
    if (charge.service === null) return;
    this.#charges.set(id, charge);
    if (isGlobal(charge.service)) this.#global.add(id);
  }

  #add({ service, quotas, demand }: Charge, sign: 1 | -1): void {
    if (service === null) return;
    const lacking = limitedResources.filter(
      (one) =>
        service.spec.selector === undefined && containersWithoutLimit(service.spec.task, one).length > 0,
    );
    for (const quota of quotas) {
      const total = this.#totalOf(quota);
      for (const resource of quotaResources) total[resource] += BigInt(sign * demand.charged[resource]);
      if (lacking.some((resource) => quota.limits[resource] !== undefined))
        total.servicesWithoutLimits += sign;
    }
  }

  #totalOf({ id }: Quota): Total {
    const total = this.#totals.get(id) ?? {
      tasks: 0n,
      nanoCpus: 0n,
      memoryBytes: 0n,
      servicesWithoutLimits: 0,
    };
    this.#totals.set(id, total);
    return total;
  }
}

/** Factory for `view.derived`. */
export function quotaUsage(view: StateView): QuotaUsage {
  return new QuotaUsage(view);
}
