/**
 * The networks of Kubernetes stacks, and which of them nodes route between (ADR 118).
 * Invariant: a network is among them exactly while a service is derived from one of its stack's stored objects.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { tally } from '../../base/tally.ts';
import { matchesPattern } from '../../model/access/caller.ts';
import type { StackGrant } from '../../model/access/grant.ts';
import { isEncrypted } from '../../model/defaults.ts';
import type { NetworkId } from '../../model/ids.ts';
import type { KubernetesObject } from '../../model/kubernetes/objects.ts';
import {
  type PodNetwork,
  type Reach,
  reaches,
  serviceDomainName,
  type ServiceOffer,
} from '../../model/network/reach.ts';
import { type ClusterNode, STACK_LABEL } from '../../model/objects.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import type { Change } from './actions.ts';
import type { DerivedState, StateView } from './view.ts';

export const REACH_PREFIX = 'reach=';

export type PodNetworks = ReadonlyMap<NetworkId, PodNetwork & { readonly reach: Reach }>;

/** The patterns of the `reach` grants among `allows`. */
export function reachPatterns(allows: readonly string[]): string[] {
  return allows.flatMap((text) => (text.startsWith(REACH_PREFIX) ? text.slice(REACH_PREFIX.length) : []));
}

/** The stacks that the pods of `stack` may connect to, by all grants that hold for it. */
export function reachOf(grants: Iterable<StackGrant>, stack: string): Reach {
  const own = [...grants].filter(({ id }) => matchesPattern(id, stack));
  const patterns = new Set(own.flatMap(({ allows }) => reachPatterns(allows)));
  return { stack, patterns: patterns.has('*') ? ['*'] : [...patterns].sort() };
}

/** Of a Service. */
export function offerOf({
  name,
  namespace,
  meta,
  isPrivate,
  privateTo = [],
  creatorStacks,
}: KubernetesObject): ServiceOffer {
  return {
    name: serviceDomainName(name, namespace).toLowerCase(),
    createdAt: meta.createdAt,
    ...(isPrivate && { onlyTo: privateTo }),
    ...(creatorStacks && { creatorStacks }),
  };
}

/** Obtain with `view.derived(reachIndex)`. */
export class ReachIndex implements DerivedState<'grant' | 'network' | 'kubernetesObject'> {
  readonly tables = ['grant', 'network', 'kubernetesObject'] as const;
  readonly #view: StateView;
  /** How many services are derived in each stack. */
  readonly #services = new Map<string, number>();
  #networks: PodNetworks = new Map();
  readonly #links = new Map<NetworkId, readonly NetworkId[]>();
  #isStale = true;

  constructor(view: StateView) {
    this.#view = view;
    for (const object of view.all('kubernetesObject')) this.#count(object, 1);
  }

  changed(change: Change<'grant' | 'network' | 'kubernetesObject'>): void {
    if (change.table === 'grant' || change.table === 'network') this.#isStale = true;
    if (change.table !== 'kubernetesObject' || change.before?.service === change.after?.service) return;
    this.#count(change.before, -1);
    this.#count(change.after, 1);
    this.#isStale = true;
  }

  /** The same map for as long as its content is. */
  get networks(): PodNetworks {
    if (!this.#isStale) return this.#networks;
    this.#isStale = false;
    const next = this.#find();
    const isSame =
      next.size === this.#networks.size &&
      next.entries().every(([id, network]) => deepEqual(network, this.#networks.get(id)));
    if (isSame) return this.#networks;
    this.#links.clear();
    return (this.#networks = next);
  }

  /** The networks that `node` needs besides its `own`: those that they reach, and for the replies those that reach them. */
  linkedTo({ description }: ClusterNode, own: Iterable<string>): NetworkId[] {
    const { networks } = this;
    if (networks.size < 2 || description.networkRung !== 'overlay') return [];
    return [...own].flatMap((id) => {
      const one = networks.get(id as NetworkId);
      if (one === undefined) return [];
      return this.#links.getOrInsertComputed(id as NetworkId, () =>
        [...networks].flatMap(([otherId, other]) =>
          reaches(one, other) || reaches(other, one) ? otherId : [],
        ),
      );
    });
  }

  #find(): PodNetworks {
    const view = this.#view;
    if (this.#services.size === 0) return new Map();
    const wide = [...view.all('grant')].filter(({ id }) => id.includes('*'));
    return new Map(
      [...this.#services.keys()].flatMap((stack) => {
        const network = view.byName('network', `${stack}_default`);
        if (network?.spec.labels[STACK_LABEL] !== stack) return [];
        const { spec } = network;
        if (spec.driver !== 'overlay' || spec.internal || spec.ingress || traitsOf(spec).actsAsBridge)
          return [];
        const own = view.get('grant', stack);
        const reach = reachOf(own === undefined ? wide : [own, ...wide], stack);
        return [[network.id, { reach, encrypted: isEncrypted(spec) }] as const];
      }),
    );
  }

  #count(object: KubernetesObject | null, by: 1 | -1): void {
    if (object?.service !== undefined) tally(this.#services, object.stack, by);
  }
}

/** Factory for `view.derived`. */
export function reachIndex(view: StateView): ReachIndex {
  return new ReachIndex(view);
}
