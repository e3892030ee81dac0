/**
 * PURE: routes, policy rules and proxied neighbours that go with the rules of services, as lines for `ip -batch`.
 *
 * Invariant: an entry's key is the same whether it is planned or read from the kernel, so that two sets of keys say
 * what differs; everything carries swarmd's protocol number, by which it is found again.
 */
import { parseList, text } from './json.ts';

/** Marks our routes and rules among those of others. */
export const ROUTE_PROTOCOL = 93;
/** Before the main table, after the local one. */
const RULE_PRIORITY = 90;

/** One entry of the kernel's routing. */
export interface RouteEntry {
  readonly key: string;
  readonly family: Family;
  /** Lines for `ip -batch`, of one family a batch. */
  readonly add: string;
  readonly remove: string;
}

type Family = 'ip' | 'ip6';

/** The host answers for `address`. */
export function localRoute(address: string): RouteEntry {
  const route = `local ${address}/32 dev lo proto ${ROUTE_PROTOCOL} table local`;
  return {
    family: 'ip',
    key: `local ${address}`,
    add: `route replace ${route}`,
    remove: `route del ${route}`,
  };
}

/** Packets to `address` go through the host `gateway`. */
export function hostRoute(family: Family, address: string, gateway: string, device: string): RouteEntry {
  return viaRoute(family, address, gateway, device, 'main');
}

/** Packets looked up in `table` go through the host `gateway`. */
export function defaultRoute(family: Family, gateway: string, device: string, table: number): RouteEntry {
  return viaRoute(family, 'default', gateway, device, String(table));
}

function viaRoute(family: Family, to: string, gateway: string, device: string, table: string): RouteEntry {
  const rest = `${to} via ${gateway} dev ${device}`;
  // Else the kernel refuses a gateway that has the address of a task whose route is still to go.
  const onlink = family === 'ip6' ? ' onlink' : '';
  const route = `${rest} proto ${ROUTE_PROTOCOL} table ${table}${onlink}`;
  return {
    family,
    key: `${rest} table ${table}`,
    add: `route replace ${route}`,
    remove: `route del ${route}`,
  };
}

/** Packets with `mark` are looked up in `table`. */
export function markRule(family: Family, mark: number, table: number): RouteEntry {
  return policyRule(family, `fwmark 0x${mark.toString(16)} lookup ${table}`, RULE_PRIORITY);
}

/**
 * The host's own packets with a mark of `mark/mask` are routed as any other: those of a VXLAN device take over the mark of
 * what they carry, and would go in circles.
 */
export function ownPacketsRule(family: Family, mark: number, mask: string): RouteEntry {
  return policyRule(family, `iif lo fwmark 0x${mark.toString(16)}/${mask} lookup main`, RULE_PRIORITY - 1);
}

function policyRule(family: Family, selector: string, priority: number): RouteEntry {
  const rule = `${selector} prio ${priority} protocol ${ROUTE_PROTOCOL}`;
  return { family, key: `${family} ${selector}`, add: `rule add ${rule}`, remove: `rule del ${rule}` };
}

/** The host answers neighbour solicitations for the IPv6 address on `device`. */
export function proxiedNeighbour(address: string, device: string): RouteEntry {
  const entry = `proxy ${address} dev ${device}`;
  return { family: 'ip6', key: entry, add: `neigh replace ${entry}`, remove: `neigh del ${entry}` };
}

/** The bridge of another host has `mac`: known for good, so that no packet waits or is lost for a question. */
export function knownNeighbour(family: Family, address: string, mac: string, device: string): RouteEntry {
  return {
    family,
    key: `${address} lladdr ${mac} dev ${device}`,
    add: `neigh replace ${address} lladdr ${mac} dev ${device} nud permanent`,
    remove: `neigh del ${address} dev ${device}`,
  };
}

/** What {@link parseRouting} reads: the lines for one `ip -j -batch` a family; each prints a list on a line of its own. */
export const routingQueries = {
  ip: `route show table all proto ${ROUTE_PROTOCOL}\nrule show\nneigh show nud permanent\n`,
  ip6: `route show table all proto ${ROUTE_PROTOCOL}\nrule show\nneigh show nud permanent\nneigh show proxy\n`,
} as const;

/** What was printed, in one family. What the kernel lacks prints nothing. */
export function parseRouting(family: Family, output: string): ReadonlyMap<string, RouteEntry> {
  const entries = output.split('\n').flatMap((line) => parseList(line.startsWith('[') ? line : ''));
  return ownEntries(family, entries);
}

/**
 * Ours among `entries` of one family, by key; each is as `ip -j` prints it, and says itself what it is. Neighbours carry no
 * mark: those on our bridges count.
 */
export function ownEntries(
  family: Family,
  entries: readonly Record<string, unknown>[],
): ReadonlyMap<string, RouteEntry> {
  const found = entries.flatMap((entry): RouteEntry[] => {
    if ('priority' in entry) return parseRule(family, entry);
    if ('proxy' in entry || 'lladdr' in entry) return parseNeighbour(family, entry);
    return parseRoute(family, entry);
  });
  return new Map(found.map((entry) => [entry.key, entry]));
}

function parseNeighbour(family: Family, entry: Record<string, unknown>): RouteEntry[] {
  const [address, mac, device] = [text(entry['dst']), text(entry['lladdr']), text(entry['dev'])];
  if (!/^sw\d+$/.test(device)) return [];
  return [
    'proxy' in entry ? proxiedNeighbour(address, device) : knownNeighbour(family, address, mac, device),
  ];
}

function parseRoute(family: Family, route: Record<string, unknown>): RouteEntry[] {
  const [to, gateway, device] = [text(route['dst']), text(route['gateway']), text(route['dev'])];
  if (route['type'] === 'local') return [localRoute(to)];
  if (gateway === '') return [];
  const table = text(route['table']);
  return [viaRoute(family, to, gateway, device, table === '' ? 'main' : table)];
}

function parseRule(family: Family, rule: Record<string, unknown>): RouteEntry[] {
  if (text(rule['protocol']) !== String(ROUTE_PROTOCOL)) return [];
  const iif = rule['iif'] === undefined ? '' : `iif ${text(rule['iif'])} `;
  const mask = rule['fwmask'] === undefined ? '' : `/${text(rule['fwmask'])}`;
  const selector = `${iif}fwmark ${text(rule['fwmark'])}${mask} lookup ${text(rule['table'])}`;
  return [policyRule(family, selector, Number(rule['priority']))];
}

/** The batches that turn `before` into `after`, by the family `ip` is told; '' for none. What goes goes first. */
export function routingBatches(
  before: ReadonlyMap<string, RouteEntry>,
  after: ReadonlyMap<string, RouteEntry>,
): Readonly<Record<'-4' | '-6', string>> {
  // One that was replaced in its place is gone already, and what removes it would remove the other.
  const places = new Set([...after.values()].map(({ remove }) => remove));
  const batch = (family: Family): string => {
    const gone = [...before.values()].filter(
      (entry) => entry.family === family && !after.has(entry.key) && !places.has(entry.remove),
    );
    const come = [...after.values()].filter((entry) => entry.family === family && !before.has(entry.key));
    return [...gone.map(({ remove }) => `${remove}\n`), ...come.map(({ add }) => `${add}\n`)].join('');
  };
  return { '-4': batch('ip'), '-6': batch('ip6') };
}
