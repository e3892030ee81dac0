/**
 * Which names a stack may take. A stack owns those that start with `STACK_`, unless a stack with a longer name, such as
 * `shop_db` beside `shop`, owns them.
 */
import { serviceNames } from '../../model/network/name-claims.ts';
import { isLinkable } from '../../model/network/pod-link.ts';
import { isNamesOnly } from '../../model/network/names-only.ts';
import type { ClusterNode, Service } from '../../model/objects.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { need, type Need } from './needs.ts';
import type { NeighbourNames } from './neighbour-names.ts';
import { mayOverlap, namePattern, stackOf } from './patterns.ts';
import type { ProposedState } from './proposed-state.ts';
import { unpublishedPorts } from '../../model/routes/task-ports.ts';
import { taskSpecOf } from '../../model/workload/identity.ts';

/** Why `name`, which may be a pattern, is not the stack's own; null if it is. */
export function foreignName(state: ProposedState, stack: string, name: string): string | null {
  if (!name.startsWith(`${stack}_`)) return `${name} does not start with ${stack}_`;
  const lower = name.toLowerCase();
  const candidates = lower.includes('*')
    ? [...state.stacks().keys()].filter((other) => mayOverlap(`${other}_*`, lower))
    : Array.from(lower.matchAll(/_/g), ({ index }) => lower.slice(0, index));
  const isTaken = candidates.some(
    (prefix) =>
      prefix.length >= stack.length &&
      state
        .stacks()
        .get(prefix)
        ?.some((other) => other !== stack),
  );
  return isTaken ? `${name} has the prefix of another stack` : null;
}

/** Like {@link foreignName}. A volume has no label in the state, so an ambiguous name belongs to whoever used it. */
export function foreignVolume(state: ProposedState, stack: string, volume: string): string | null {
  const users = state
    .origins()(volume)
    .filter(({ access }) => access === '');
  if (users.some((one) => one.stack !== stack)) return `another stack has used ${volume}`;
  return users.some((one) => one.volume === volume) ? null : foreignName(state, stack, volume);
}

/** What creating an object of this name needs. */
export function nameNeeds(state: ProposedState, stack: string, name: string): Need[] {
  const why = foreignName(state, stack, name);
  return why === null ? [] : [{ ...need('name', name), setting: 'name', why }];
}

const HOSTNAME = 'task.container.hostname';

function shortName(spec: ServiceSpec): string {
  return serviceNames({ name: spec.name, stack: stackOf(spec) }).at(-1) as string;
}

/** The DNS names of a service on a network, with their settings. */
function dnsNames(spec: ServiceSpec, networkId: string): Map<string, string> {
  const index = spec.task.networks.findIndex(({ target }) => target === networkId);
  const { hostname = '' } = taskSpecOf(spec).container;
  const aliases = spec.task.networks[index]?.aliases;
  if (aliases === undefined) return new Map();
  return new Map([
    ...(hostname === '' ? [] : [[namePattern(hostname, spec).toLowerCase(), HOSTNAME] as const]),
    ...aliases.map((alias) => [alias.toLowerCase(), `task.networks[${index}].aliases`] as const),
    [shortName(spec), 'name'],
    [spec.name.toLowerCase(), 'name'],
  ]);
}

/** `name` is in lower case. */
function isOwnDnsName(state: ProposedState, stack: string, name: string): boolean {
  return (
    name.startsWith(`${stack.toLowerCase()}_`) &&
    foreignName(state, stack, stack + name.slice(stack.length)) === null
  );
}

/** The name of a network on which other stacks may resolve names; null for any other. */
function sharedNetwork(state: ProposedState, stack: string, id: string): string | null {
  const spec = state.get('network', id)?.spec;
  if (spec === undefined || ['host', 'null'].includes(spec.driver)) return null;
  return stackOf(spec) !== stack || state.neighboursOn(id, stack).length > 0 ? spec.name : null;
}

const INGRESS = 'the ingress network';

/** No name ends with a future task's ID. */
const UNIQUE_HOSTNAME = /^[a-z0-9][a-z0-9.-]*-\{\{\.Task\.ID\}\}$/;
const ONE_LABEL = /^[a-z0-9-]+(?:\{\{\.Task\.\w+\}\})?$/;
const NUMBERED = /^([a-z0-9-]+-)\{\{\.Task\.Ordinal\}\}$/;

/**
 * Whether a pod's host name takes nothing from others on the ingress network, whose engines do not know the pods that their
 * nodes link. While a node cannot link, only a numbered name that no neighbour has passes. A dot could make an outside name.
 */
function isHarmlessOnIngress(state: ProposedState, neighbours: NeighbourNames, spec: ServiceSpec): boolean {
  const task = taskSpecOf(spec);
  const { hostname = '' } = task.container;
  if (!isLinkable(task) || !ONE_LABEL.test(hostname)) return false;
  const isOnOverlays = task.networks.every(
    (one) => !isNamesOnly(one) && state.get('network', one.target)?.spec.driver === 'overlay',
  );
  const canLink = ({ description: { networkRung, engineVersion, linksPods } }: ClusterNode): boolean =>
    linksPods === true || networkRung !== 'overlay' || engineVersion === '';
  if (isOnOverlays && [...state.view.all('node')].every(canLink)) return true;
  const [, stem] = NUMBERED.exec(hostname) ?? [];
  return stem !== undefined && !neighbours.hasNumberedOutside(stackOf(spec), stem);
}

/**
 * What a host name needs that is new on a network with other stacks, such as the ingress network. The engine answers for
 * it before swarmd's DNS server is asked, so it would take any name from the tasks on its node, even a private one.
 */
export function hostnameNeeds(
  state: ProposedState,
  neighbours: NeighbourNames,
  before: Service | null,
  spec: ServiceSpec,
): Need[] {
  const stack = stackOf(spec);
  const isOnIngress = ({ endpoint, routes }: ServiceSpec): boolean =>
    routes !== undefined ||
    unpublishedPorts(endpoint).length > 0 ||
    endpoint.ports.some(({ publishMode }) => publishMode === 'ingress');
  const networksOf = (one: ServiceSpec): string[] => [
    ...(isOnIngress(one) && !isHarmlessOnIngress(state, neighbours, one) ? [INGRESS] : []),
    ...one.task.networks.flatMap(({ target }) => sharedNetwork(state, stack, target) ?? []),
  ];
  const { hostname = '' } = taskSpecOf(spec).container;
  const name = namePattern(hostname, spec).toLowerCase();
  if (hostname === '' || UNIQUE_HOSTNAME.test(hostname)) return [];
  const kept =
    before !== null && taskSpecOf(before.spec).container.hostname === hostname ? networksOf(before.spec) : [];
  const network = networksOf(spec).find((one) => !kept.includes(one));
  const isOwn = isOwnDnsName(state, stack, name);
  if (network === undefined || (isOwn && !neighbours.isUsedOutside(stack, name))) return [];
  const advice = isOwn ? 'choose one that no other stack uses' : `start it with ${stack}_`;
  const why = `other stacks on ${network} would resolve it; omit it, or ${advice}`;
  return [{ ...need('name', name), setting: HOSTNAME, why }];
}

/**
 * The DNS names that a service newly takes on networks with other stacks, and that could answer for a neighbour. Stacks
 * may have the same short name, such as `web`: each resolves its own, and others keep the first.
 */
export function shadowingNeeds(
  state: ProposedState,
  neighbours: NeighbourNames,
  before: Service | null,
  spec: ServiceSpec,
): Need[] {
  const stack = stackOf(spec);
  return spec.task.networks.flatMap(({ target }) => {
    const network = sharedNetwork(state, stack, target);
    if (network === null) return [];
    const others = state.neighboursOn(target, stack);
    const kept = before === null ? new Map<string, string>() : dnsNames(before.spec, target);
    const isShadowing = (name: string): boolean => {
      if (neighbours.wouldTake(spec, target, name)) return true;
      // `nameNeeds` judges the form of a full name.
      if (name === spec.name.toLowerCase() && name !== shortName(spec)) return false;
      const isShort = name === shortName(spec);
      // A selector service's names win over the short names of others.
      const mayShare = isShort && spec.selector === undefined;
      const isOwn = isOwnDnsName(state, stack, name);
      // A dot can make it a task's name (`db.1`) or a public one, and an underscore a future stack's.
      if (/[.*]/.test(name) ? !isOwn : !isOwn && !isShort && name.includes('_')) return true;
      if (
        !isOwn &&
        [...state.stacks()].some(
          ([prefix, same]) => name.startsWith(`${prefix}_`) && same.some((other) => other !== stack),
        )
      )
        return true;
      return others.some(
        (other) =>
          mayOverlap(other.spec.name.toLowerCase(), name) ||
          (dnsNames(other.spec, target).has(name) && !(mayShare && name === shortName(other.spec))),
      );
    };
    const why = `it could answer for another name on network ${network}`;
    return [...dnsNames(spec, target)]
      .filter(([name, setting]) => setting !== HOSTNAME && !kept.has(name) && isShadowing(name))
      .map(([name, setting]) => ({ ...need('name', setting === 'name' ? spec.name : name), setting, why }));
  });
}
