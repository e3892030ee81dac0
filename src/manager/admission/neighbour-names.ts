/** What names mean to the tasks and containers of other stacks before a change, by the resolver's own rule. */
import { endpointNames } from '../../model/network/endpoint-names.ts';
import {
  canonicalName,
  type Claimant,
  claimOf,
  type ClaimScope,
  holdersOf,
  type NameClaim,
  networkNamesOf,
  serviceNames,
  STACKLESS_CLAIM,
  strongest,
} from '../../model/network/name-claims.ts';
import type { Service } from '../../model/objects.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { isTemplate } from '../../model/task-template.ts';
import { taskSpecOf } from '../../model/workload/identity.ts';
import { mayOverlap, stackOf } from './patterns.ts';
import { lazy, type ProposedState } from './proposed-state.ts';
import { stackIndex } from './stack-index.ts';

/** Tasks or containers that resolve every name alike. */
interface Client {
  readonly stack: string;
  readonly networkIds: readonly string[];
  readonly search: readonly string[];
}

/** The claims that decide what a name means to a task of `stack`. */
type Claims = (name: string, stack: string) => NameClaim[];
type NamedClaim = readonly [name: string, claim: NameClaim];

interface NetworkClaims {
  readonly network: ClaimScope['network'];
  readonly isOverlay: boolean;
  readonly all: Claims;
  /** Those that the resolver also knows while the service has no ready task. */
  readonly lasting: Claims;
}

function claimantOf(spec: ServiceSpec): Claimant {
  return { name: spec.name, stack: stackOf(spec), selector: spec.selector };
}

/** A thousand stacks may have a `web`, so each lookup returns only the winners and the asking stack's own. */
function indexed(claims: readonly NamedClaim[]): Claims {
  const own = new Map(claims.map(([name, claim]) => [`${name} ${claim.stack}`, claim]));
  const winners = new Map<string, NameClaim[]>();
  for (const [name, rivals] of Map.groupBy(claims, ([one]) => one))
    winners.set(name, strongest(rivals.map(([, claim]) => claim)));
  return (name, stack) => (winners.get(name) ?? []).concat(own.get(`${name} ${stack}`) ?? []);
}

export class NeighbourNames {
  readonly #state: ProposedState;
  readonly #networks = new Map<string, NetworkClaims | null>();
  readonly #clients = new Map<string, readonly Client[]>();
  /** The attachments of standalone containers. */
  readonly #containers = lazy(() => {
    const all = [...this.#state.view.all('node')].flatMap(({ containers = [] }) => containers);
    return {
      byNetwork: Map.groupBy(all, ({ networkId }): string => networkId),
      byContainer: Map.groupBy(all, ({ container }) => container),
    };
  });
  /** A service without a stack or a network has its name on all networks, while it has a task. */
  readonly #unattached = lazy(() => new Set(this.#state.view.derived(stackIndex).unattached.values()));
  /** The names of all services and containers, on any network. */
  readonly #everywhere = lazy(() => [
    ...[...this.#containers().byNetwork.values()].flat().map(({ names = [] }) => ({
      stack: '',
      names: names.map((name) => canonicalName(name)),
      hostnames: [],
    })),
    ...[...this.#state.view.all('service')].map((service) => ({
      stack: stackOf(service.spec),
      names: [
        ...serviceNames(claimantOf(service.spec)),
        ...networkNamesOf(service).flatMap(({ names }) => names),
      ],
      hostnames: this.#expandedHostnames(service).map(([name]) => name),
    })),
  ]);

  constructor(state: ProposedState) {
    this.#state = state;
  }

  /**
   * Whether anything outside the stack has a name that the pattern may match. Either may have more labels at its end:
   * a slot, a network or a search domain.
   */
  isUsedOutside(stack: string, pattern: string): boolean {
    return this.#everywhere().some(
      (one) =>
        one.stack !== stack &&
        [...one.names, ...one.hostnames].some((name) => mayOverlap(`${name}.*`, `${pattern}.*`)),
    );
  }

  /** Whether anything outside the stack is named `stem` and a number. Numbered tasks of several stacks may be namesakes. */
  hasNumberedOutside(stack: string, stem: string): boolean {
    const isNumbered = (name: string): boolean =>
      name.startsWith(stem) && /^\d+$/.test(name.slice(stem.length));
    return this.#everywhere().some((one) => one.stack !== stack && one.names.some(isNumbered));
  }

  /** Whether, with `name` on that network, the service could answer where another stack now gets something else. */
  wouldTake(spec: ServiceSpec, networkId: string, name: string): boolean {
    const joined = this.#claimsOn(networkId);
    if (joined === null) return false;
    const added = claimOf(claimantOf(spec), name);
    const forms = [name, `tasks.${name}`, `${name}.1`, `${name}.${joined.network.name.toLowerCase()}`];
    return this.#clientsOn(networkId).some(({ stack, networkIds, search }) => {
      if (stack === added.stack) return false;
      const networks = networkIds.flatMap((id) => this.#claimsOn(id) ?? []);
      const holders = (form: string, claims: (on: NetworkClaims, base: string) => NameClaim[]): string[] => {
        const scopes = networks.map(
          (on): ClaimScope => ({ network: on.network, claims: (base) => claims(on, base) }),
        );
        return [form, ...search.map((domain) => `${form}.${domain}`)].flatMap((asked) => [
          ...holdersOf(asked, stack, scopes),
        ]);
      };
      return forms.some((form) => {
        const before = holders(form, (on, base) =>
          on.all(base, stack).concat(this.#unattached().has(base) ? STACKLESS_CLAIM : []),
        );
        if (before.every((holder) => holder === added.stack)) return false;
        // On its own networks the engine answers, before swarmd is asked.
        if (!joined.isOverlay) return true;
        const after = holders(form, (on, base) =>
          on.lasting(base, stack).concat(on === joined && base === name ? added : []),
        );
        return after.includes(added.stack);
      });
    });
  }

  #clientsOn(networkId: string): readonly Client[] {
    return this.#clients.getOrInsertComputed(networkId, () => {
      const { byNetwork, byContainer } = this.#containers();
      const clients = [
        ...this.#state.networkUsers(networkId).map((service) => ({
          stack: stackOf(service.spec).toLowerCase(),
          networkIds: networkNamesOf(service).map((one) => one.networkId),
          search: (service.spec.task.container.dns?.search ?? []).map((domain) => canonicalName(domain)),
        })),
        ...(byNetwork.get(networkId) ?? []).map(({ container }) => ({
          stack: '',
          networkIds: (byContainer.get(container) ?? []).map((one) => one.networkId),
          search: [],
        })),
      ];
      return [...new Map(clients.map((client) => [JSON.stringify(client), client])).values()];
    });
  }

  /** Null for a network without names. */
  #claimsOn(id: string): NetworkClaims | null {
    return this.#networks.getOrInsertComputed(id, () => {
      const spec = this.#state.view.get('network', id)?.spec;
      if (spec === undefined || ['host', 'null'].includes(spec.driver)) return null;
      const services = [...this.#state.networkUsers(id)];
      const declared = [
        ...services.flatMap((service) => declaredClaims(service, id)),
        ...(this.#containers().byNetwork.get(id) ?? []).flatMap(({ names = [] }) =>
          names.map((name): NamedClaim => [canonicalName(name), STACKLESS_CLAIM]),
        ),
      ];
      const isOverlay = spec.driver === 'overlay';
      return {
        network: { id, name: spec.name },
        isOverlay,
        all: indexed([...declared, ...services.flatMap((service) => this.#expandedHostnames(service))]),
        lasting: indexed(isOverlay ? declared : []),
      };
    });
  }

  #expandedHostnames({ id, spec }: Service): NamedClaim[] {
    if (!isTemplate(taskSpecOf(spec).container.hostname ?? '')) return [];
    const { view } = this.#state;
    return [...view.tasksOfService(id)].flatMap((task) => {
      const node = view.get('node', task.nodeId);
      const { names = [] } = node === undefined ? {} : endpointNames(task, node);
      return names.map((name): NamedClaim => [canonicalName(name), claimOf(claimantOf(spec), name)]);
    });
  }
}

function declaredClaims(service: Service, networkId: string): NamedClaim[] {
  const claimant = claimantOf(service.spec);
  return networkNamesOf(service)
    .filter((one) => one.networkId === networkId)
    .flatMap(({ names, joinedAt }) =>
      [...serviceNames(claimant), ...names].map(
        (name): NamedClaim => [name, claimOf(claimant, name, joinedAt)],
      ),
    );
}
