/** Reads NetworkPolicies, which add up, into the `networkPolicy` of the workloads that they select. */
import { parseIpPrefix } from '../../../../model/network/ip-address.ts';
import {
  ANY_POD,
  ANY_SERVICE,
  type Direction,
  DIRECTIONS,
  type NetworkPolicy,
  type PolicyPeer,
  type PolicyPort,
  type PolicyRule,
} from '../../../../model/network/network-policy.ts';
import type { Field } from '../../field.ts';
import { podsText, readLabelSelector } from '../label-selector.ts';
import { awaits, type Manifest, type NeighbourWorkload, type Workload } from '../objects.ts';
import { passOverAnnotations } from '../annotations.ts';
import { isOnHostNetwork, type Pods } from './pods.ts';
import { isEntry } from './publishing.ts';
import { portsOf, readPortReference, readProtocol, type Service } from './service.ts';

/** A workload of any stack. */
type Peer = Pick<NeighbourWorkload, 'service' | 'ports'>;

interface Peers {
  readonly peers: readonly PolicyPeer[];
  readonly workloads: readonly Peer[];
  /** Whether they may include pods that the files lack, such as an ingress controller. */
  readonly hasStrangers: boolean;
}

interface WrittenPort {
  readonly protocol: PolicyPort['protocol'];
  readonly reference: number | string | undefined;
  readonly endPort: number | undefined;
}

/** An absent member matches all. */
interface WrittenRule {
  readonly from: Peers | undefined;
  readonly ports: readonly WrittenPort[] | undefined;
}

type Rules = Partial<Record<Direction, WrittenRule[]>>;

export function readNetworkPolicies(
  policies: readonly Manifest[],
  pods: Pods,
  services: readonly Service[],
): void {
  const selected = new Map<Workload, Rules>();
  for (const policy of policies) policy.field.report.attempt(() => readPolicy(policy, pods, selected));
  for (const [workload, rules] of selected) {
    const networkPolicy = policyOf(workload, rules, pods);
    if (networkPolicy !== undefined) workload.spec = { ...workload.spec, networkPolicy };
  }
  for (const service of services) warnOfEntries(service, selected);
}

function readPolicy(manifest: Manifest, pods: Pods, selected: Map<Workload, Rules>): void {
  passOverAnnotations(manifest);
  const { namespace, field } = manifest;
  const spec = field.required('spec');
  const written = {
    ingress: spec.list('ingress').map((rule) => readRule(rule, 'from', namespace, pods)),
    egress: spec.list('egress').map((rule) => readRule(rule, 'to', namespace, pods)),
  };
  const stated = spec.list('policyTypes').map((type) => type.choice(['Ingress', 'Egress']).toLowerCase());
  const implied = written.egress.length > 0 ? DIRECTIONS : (['ingress'] as const);
  const directions = stated.length > 0 ? DIRECTIONS.filter((one) => stated.includes(one)) : implied;
  const selector = spec.get('podSelector');
  const workloads = pods.matching([namespace], selector);
  if (workloads.length === 0 && !awaits(manifest, podsText(selector ? readLabelSelector(selector) : [])))
    (selector ?? spec).warn('it selects no pod of these files, so the policy has no effect');
  for (const workload of workloads) {
    if (isOnHostNetwork(workload)) {
      (selector ?? spec).warn(
        `the policy does not apply to ${workload.manifest.field.path}, which uses its node's network`,
      );
      continue;
    }
    const rules = selected.getOrInsertComputed(workload, () => ({}));
    for (const direction of directions) (rules[direction] ??= []).push(...written[direction]);
  }
}

function readRule(rule: Field, key: 'from' | 'to', namespace: string, pods: Pods): WrittenRule {
  const ports = rule.list('ports').map(readPort);
  const entries = rule.list(key).map((peer) => readPeer(peer, namespace, pods));
  const from = {
    peers: entries.flatMap(({ peers }) => peers),
    workloads: entries.flatMap(({ workloads }) => workloads),
    hasStrangers: entries.some(({ hasStrangers }) => hasStrangers),
  };
  return { from: entries.length === 0 ? undefined : from, ports: ports.length === 0 ? undefined : ports };
}

function readPort(field: Field): WrittenPort {
  const port = field.get('port');
  const reference = port && readPortReference(port);
  const end = field.get('endPort');
  if (end !== undefined && typeof reference !== 'number')
    throw end.error('a range needs a number as its port');
  return { protocol: readProtocol(field), reference, endPort: end?.integer(Number(reference), 65_535) };
}

function readPeer(field: Field, namespace: string, pods: Pods): Peers {
  const block = field.get('ipBlock');
  if (block !== undefined) {
    const [cidr, except] = [readRange(block.required('cidr')), block.list('except').map(readRange)];
    return {
      peers: [{ cidr, ...(except.length > 0 && { except }) }],
      workloads: [],
      hasStrangers: cidr.endsWith('/0'),
    };
  }
  const [namespaces, selector] = [field.get('namespaceSelector'), field.get('podSelector')];
  const within = namespaces === undefined ? [namespace] : pods.namespaces(namespaces);
  const [own, foreign] = [pods.matching(within, selector).map(asPeer), pods.neighbours(within, selector)];
  const workloads = [...own, ...foreign];
  const hasStrangers = namespaces !== undefined || own.length === 0;
  // Naming each of them would make the policies grow with the square of the number of workloads.
  const isEmpty = (one: Field | undefined): boolean =>
    one === undefined || readLabelSelector(one).length === 0;
  if (pods.hasNeighbours && namespaces !== undefined && isEmpty(namespaces) && isEmpty(selector))
    // A worker of 0.2.0 knows only the first.
    return { peers: [{ service: ANY_SERVICE }, { service: ANY_POD }], workloads, hasStrangers };
  if (workloads.length === 0)
    field.notApplicable(pods.hasNeighbours ? 'it selects no pod so far' : 'it selects no pod of these files');
  const ofStack =
    own.length === pods.all.length && own.length > 1 ? [{ service: ANY_SERVICE }] : own.map(peerOf);
  return { peers: [...ofStack, ...foreign.map(peerOf)], workloads, hasStrangers };
}

function readRange(field: Field): string {
  if (parseIpPrefix(field.text()) === null) throw field.error('must be a CIDR range, such as 10.0.0.0/8');
  return field.text();
}

function asPeer({ spec, ports }: Workload): Peer {
  return { service: spec.name, ports };
}

function peerOf({ service }: Peer): PolicyPeer {
  return { service };
}

function policyOf(workload: Workload, written: Rules, pods: Pods): NetworkPolicy | undefined {
  const policy: Partial<Record<Direction, PolicyRule[]>> = {};
  for (const direction of DIRECTIONS) {
    const rules = written[direction];
    if (rules === undefined || rules.some(({ from, ports }) => (from ?? ports) === undefined)) continue;
    policy[direction] = distinct(
      rules.flatMap((rule) =>
        direction === 'ingress' ? ruleOf(rule.from?.peers, rule.ports, workload) : egressRules(rule, pods),
      ),
    );
  }
  const { ingress, egress } = policy;
  if ((ingress ?? egress) === undefined) return undefined;
  // Many charts list the ports at which they listen anyway, and run on clusters that enforce no policy.
  const onlyListsPorts =
    egress === undefined &&
    ingress?.length !== 0 &&
    written.ingress?.every(({ from }) => from === undefined) === true;
  return { ...policy, ...(onlyListsPorts && { optional: true }) };
}

/** A port's name may stand for another number in each of the called workloads. */
function egressRules({ from, ports }: WrittenRule, pods: Pods): PolicyRule[] {
  const named = ports?.filter(({ reference }) => typeof reference === 'string') ?? [];
  const called =
    named.length === 0 ? [] : (from?.workloads ?? [...pods.all.map(asPeer), ...pods.neighbours()]);
  return [...ruleOf(from?.peers, ports), ...called.flatMap((one) => ruleOf([peerOf(one)], named, one))];
}

/** No rule if a list has become empty: it then matches nothing. */
function ruleOf(
  peers: readonly PolicyPeer[] | undefined,
  written: WrittenRule['ports'],
  called?: Pick<Peer, 'ports'>,
): PolicyRule[] {
  const ports = written?.flatMap(({ protocol, reference, endPort }): PolicyPort[] => {
    if (reference === undefined) return [{ protocol }];
    if (typeof reference === 'number')
      return [{ protocol, port: reference, ...(endPort !== undefined && { endPort }) }];
    return called === undefined
      ? []
      : portsOf(called, protocol, reference).map((port) => ({ protocol, port }));
  });
  if (peers?.length === 0 || ports?.length === 0) return [];
  return [{ ...(peers && { peers: distinct(peers) }), ...(ports && { ports: distinct(ports) }) }];
}

function distinct<T>(values: readonly T[]): T[] {
  return [...new Map(values.map((value) => [JSON.stringify(value), value])).values()];
}

/** A policy does not apply to published ports and routes, which matters where it would have closed one. */
function warnOfEntries(service: Service, selected: ReadonlyMap<Workload, Rules>): void {
  for (const entry of service.ports.filter((one) => isEntry(service, one))) {
    const { protocol, target } = entry.port;
    const isClosed = (workload: Workload): boolean =>
      portsOf(workload, protocol, target).some(
        (number) =>
          selected.get(workload)?.ingress?.some(({ from, ports }) => {
            const [rule] = from?.hasStrangers === false ? [] : ruleOf(undefined, ports, workload);
            return (
              rule !== undefined &&
              (rule.ports?.some(
                (one) =>
                  one.protocol === protocol &&
                  (one.port ?? 0) <= number &&
                  number <= (one.endPort ?? one.port ?? number),
              ) ??
                true)
            );
          }) === false,
      );
    const closed = service.workloads.find(isClosed);
    if (closed !== undefined)
      entry.field.warn(
        `it is open to all clients, although no NetworkPolicy admits them to ${closed.manifest.field.path}: policies do not apply to published ports and routes`,
      );
  }
}
