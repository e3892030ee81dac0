/** The rules of a network policy as users write them: `web,10.0.0.0/8,except=10.1.0.0/16,port=5432`. */
import { ok, refuse, type Result } from '../../base/result.ts';
import { parseIpAddress } from './ip-address.ts';
import type { PolicyPeer, PolicyPort, PolicyRule } from './network-policy.ts';

/** As the only rule: the direction allows nothing. */
export const NO_RULE = 'none';
/** As the only rule: the direction is not restricted. */
export const ANY_RULE = 'any';

/** Whether a peer that is written as one word is an address or a range, and not a service. */
export function isRange(text: string): boolean {
  return text.includes('/') || parseIpAddress(text) !== null;
}

/** An address becomes the range that holds only it. */
export function asRange(text: string): string {
  const address = parseIpAddress(text);
  return address === null ? text : `${text}/${address.version === 4 ? 32 : 128}`;
}

/** `80`, `53/udp`, `8000-8100`, or a protocol alone for all its ports. */
export function parsePolicyPort(text: string): Result<PolicyPort> {
  if (text === 'tcp' || text === 'udp' || text === 'sctp') return ok({ protocol: text });
  const [, first, last, protocol = 'tcp'] =
    /^(\d{1,5})(?:-(\d{1,5}))?(?:\/(tcp|udp|sctp))?$/.exec(text) ?? [];
  const [port, endPort] = [Number(first), Number(last ?? first)];
  if (!(port >= 1 && port <= endPort && endPort <= 65_535))
    return refuse(`invalid port "${text}": write it like 80, 53/udp, 8000-8100 or udp`);
  return ok({ protocol: protocol as PolicyPort['protocol'], port, ...(last !== undefined && { endPort }) });
}

export function policyPortText({ protocol, port, endPort }: PolicyPort): string {
  if (port === undefined) return protocol;
  return `${port}${endPort === undefined ? '' : `-${endPort}`}${protocol === 'tcp' ? '' : `/${protocol}`}`;
}

export function parsePolicyRule(text: string): Result<PolicyRule> {
  const peers: PolicyPeer[] = [];
  const ports: PolicyPort[] = [];
  for (const part of text.split(',').map((one) => one.trim())) {
    const [, key, value = ''] = /^(?:(\w+)=)?(.*)$/s.exec(part) ?? [];
    const last = peers.at(-1);
    if (key === 'port') {
      const port = parsePolicyPort(value);
      if (!port.ok) return port;
      ports.push(port.value);
    } else if (key === 'except') {
      if (last?.cidr === undefined) return refuse(`"${part}" must follow the range that it is a part of`);
      peers[peers.length - 1] = { ...last, except: [...(last.except ?? []), asRange(value)] };
    } else if (key === 'service') peers.push({ service: value });
    else if (key !== undefined || isReserved(value))
      return refuse(`invalid part "${part}" of a rule: write a service, a range, except=RANGE or port=PORT`);
    else peers.push(isRange(value) ? { cidr: asRange(value) } : { service: value });
  }
  return ok({ ...(peers.length > 0 && { peers }), ...(ports.length > 0 && { ports }) });
}

/** What is more likely a slip than the name of a service. Such a name needs `service=`. */
function isReserved(word: string): boolean {
  return word === NO_RULE || word === ANY_RULE || /^\d*$/.test(word);
}

export function policyRuleText({ peers = [], ports = [] }: PolicyRule): string {
  const parts = peers.flatMap(({ service, cidr = '', except = [] }) => {
    if (service === undefined) return [cidr, ...except.map((range) => `except=${range}`)];
    return isReserved(service) || isRange(service) ? `service=${service}` : service;
  });
  return [...parts, ...ports.map((port) => `port=${policyPortText(port)}`)].join(',') || ANY_RULE;
}
