/** Builds the routes, policy rules and neighbour entries that accompany the service rules, and diffs sets of them. */
import { Grouping } from '../../base/incremental/grouping.ts';
import { changedKeys } from '../../base/map-changes.ts';
import {
  type BatchOperation,
  entryId,
  type IpFamily,
  type PolicyRule,
  type RoutingEntry,
} from './operations.ts';

/** The routing protocol number that identifies swarmd's routes and rules. */
export const ROUTE_PROTOCOL = 93;
export const MAIN_TABLE = 254;
export const LOCAL_TABLE = 255;
/** Before the main table, after the local one. */
const RULE_PRIORITY = 90;

/** The conventional name of a routing table, or its number. */
export function tableName(table: number): string {
  return table === MAIN_TABLE ? 'main' : table === LOCAL_TABLE ? 'local' : String(table);
}

/** Makes the IPv4 `address` local to the host. */
export function localRoute(address: string): RoutingEntry {
  return { kind: 'local-route', key: `local ${address}`, family: 'ip', address };
}

/** Routes `destination` (an address, a CIDR prefix or `default`) through `gateway`. */
export function gatewayRoute(
  family: IpFamily,
  destination: string,
  gateway: string,
  device: string,
  table = MAIN_TABLE,
): RoutingEntry {
  const key = `${destination} via ${gateway} dev ${device} table ${tableName(table)}`;
  return { kind: 'route', key, family, destination, gateway, device, table };
}

/** Routes packets with `mark` by `table`. */
export function markRule(family: IpFamily, mark: number, table: number): RoutingEntry {
  return policyRule(family, { inputDevice: null, mark, mask: null, table, priority: RULE_PRIORITY });
}

/**
 * Routes locally generated packets that match `mark/mask` by the main table. A VXLAN packet inherits the mark of the
 * packet it encapsulates, and would otherwise loop.
 */
export function ownPacketsRule(family: IpFamily, mark: number, mask: number): RoutingEntry {
  return policyRule(family, {
    inputDevice: 'lo',
    mark,
    mask,
    table: MAIN_TABLE,
    priority: RULE_PRIORITY - 1,
  });
}

export function policyRule(family: IpFamily, rule: PolicyRule): RoutingEntry {
  const input = rule.inputDevice === null ? '' : ` iif ${rule.inputDevice}`;
  const mask = rule.mask === null ? '' : `/0x${rule.mask.toString(16)}`;
  const key = `${family}${input} fwmark 0x${rule.mark.toString(16)}${mask} lookup ${tableName(rule.table)}`;
  return { kind: 'rule', key, family, ...rule };
}

/** Makes the host answer neighbour solicitations for the IPv6 `address` on `device` (proxy NDP). */
export function proxiedNeighbour(address: string, device: string): RoutingEntry {
  return { kind: 'proxy-neighbour', key: `proxy ${address} dev ${device}`, family: 'ip6', address, device };
}

/** A permanent neighbour entry for another node's bridge, so that no packet is delayed or lost by ARP or NDP. */
export function permanentNeighbour(
  family: IpFamily,
  address: string,
  mac: string,
  device: string,
): RoutingEntry {
  return { kind: 'neighbour', key: `${address} lladdr ${mac} dev ${device}`, family, address, mac, device };
}

/** By `entryId`. */
export const routesById: Grouping<RoutingEntry> = new Grouping(
  (entry) => [[entryId(entry), entry]],
  ({ key }) => key,
);

/** The operations that turn `before` into `after`: IPv4 first, and within a family deletions first. */
export function diffRouting(
  before: ReadonlyMap<string, RoutingEntry>,
  after: ReadonlyMap<string, RoutingEntry>,
): BatchOperation[] {
  const keys = [...changedKeys(before, after)];
  // An entry that was replaced in place no longer exists; deleting it would delete its replacement.
  const stale = keys
    .flatMap((key) => (after.has(key) ? [] : (before.get(key) ?? [])))
    .filter((entry) => !routesById.of(after).has(entryId(entry)));
  const missing = keys.flatMap((key) => (before.has(key) ? [] : (after.get(key) ?? [])));
  const operations = [
    ...stale.map((entry) => ({ kind: 'delete-entry', entry }) as const),
    ...missing.map((entry) => ({ kind: 'add-entry', entry }) as const),
  ];
  return ['ip', 'ip6'].flatMap((family) => operations.filter(({ entry }) => entry.family === family));
}
