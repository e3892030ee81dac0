/** Validation rules of a network policy. */
import { parseIpPrefix, prefixesOverlap } from '../../network/ip-address.ts';
import { networkProvider } from '../../placement/sharing.ts';
import type { ServiceSpec } from '../../spec.ts';
import {
  ANY_POD,
  ANY_SERVICE,
  DIRECTIONS,
  POLICY_ENTRIES_MAX,
  type PolicyPeer,
  type PolicyRule,
} from '../../network/network-policy.ts';
import { checkDnsName } from '../names.ts';
import type { Problems } from '../schema.ts';

/** Checks the policy, and returns the spec as it is stored: without one that is empty. */
export function withCheckedPolicy(spec: ServiceSpec, problems: Problems): ServiceSpec {
  if (spec.networkPolicy === undefined) return spec;
  const { networkPolicy: policy, ...rest } = spec;
  if ((policy.ingress ?? policy.egress) === undefined) {
    if (policy.optional === true) problems.push('networkPolicy.optional: the policy restricts no direction');
    return rest;
  }
  const provider = networkProvider(spec.task);
  if (provider !== undefined)
    problems.push(`networkPolicy: the task uses the network of ${provider}; set this on that service`);
  else if (spec.task.networks.length === 0)
    problems.push(
      'networkPolicy: it applies to overlay networks, and the service has none; attach it to one',
    );
  const rules = DIRECTIONS.flatMap((direction) =>
    (policy[direction] ?? []).map((rule, index) => [rule, `networkPolicy.${direction}[${index}]`] as const),
  );
  const entries = rules.reduce((sum, [rule]) => sum + entriesOf(rule), 0);
  if (entries > POLICY_ENTRIES_MAX)
    problems.push(`networkPolicy: has ${entries} rules, peers and ports; use ${POLICY_ENTRIES_MAX} or fewer`);
  else for (const [rule, at] of rules) checkRule(rule, at, problems);
  return spec;
}

function entriesOf({ peers = [], ports = [] }: PolicyRule): number {
  return peers.reduce((sum, { except = [] }) => sum + 1 + except.length, 1 + ports.length);
}

function checkRule({ peers, ports }: PolicyRule, at: string, problems: Problems): void {
  if (peers?.length === 0) problems.push(`${at}.peers: needs a peer; omit it to allow all`);
  if (ports?.length === 0) problems.push(`${at}.ports: needs a port; omit it to allow all`);
  for (const [index, peer] of (peers ?? []).entries()) checkPeer(peer, `${at}.peers[${index}]`, problems);
  for (const [index, { port, endPort }] of (ports ?? []).entries()) {
    if (endPort !== undefined && (port === undefined || endPort < port))
      problems.push(`${at}.ports[${index}].endPort: needs a port that is not above it`);
  }
}

function checkPeer({ service, cidr, except }: PolicyPeer, at: string, problems: Problems): void {
  if ((service === undefined) === (cidr === undefined))
    problems.push(`${at}: needs exactly one of service and cidr`);
  if (service !== undefined && service !== ANY_SERVICE && service !== ANY_POD)
    checkDnsName(service, `${at}.service`, problems);
  if (cidr === undefined) {
    if (except !== undefined) problems.push(`${at}.except: only a range has exceptions`);
    return;
  }
  const range = parseIpPrefix(cidr);
  if (range === null) {
    problems.push(`${at}.cidr: invalid range "${cidr}": write it like 10.0.0.0/8`);
    return;
  }
  for (const text of except ?? []) {
    const part = parseIpPrefix(text);
    if (part === null || part.length <= range.length || !prefixesOverlap(range, part))
      problems.push(`${at}.except: "${text}" is not a smaller range inside ${cidr}`);
  }
}
