/** Converts routing records in the format of `ip -j` to entries. The netlink decoder produces the same format. */
import { text } from '../plan/json.ts';
import type { IpFamily, RoutingEntry } from '../plan/operations.ts';
import {
  gatewayRoute,
  LOCAL_TABLE,
  localRoute,
  MAIN_TABLE,
  permanentNeighbour,
  policyRule,
  proxiedNeighbour,
  ROUTE_PROTOCOL,
} from '../plan/routes.ts';

type RoutingRecord = Readonly<Record<string, unknown>>;

/**
 * swarmd's entries among `records`, by key. The caller has already filtered routes by protocol. Neighbours have no
 * protocol number, so all on swarmd's bridges count.
 */
export function ownEntries(
  family: IpFamily,
  records: readonly RoutingRecord[],
): ReadonlyMap<string, RoutingEntry> {
  const entries = records.flatMap((record) => {
    if ('priority' in record) return parseRule(family, record);
    if ('proxy' in record || 'lladdr' in record) return parseNeighbour(family, record);
    return parseRoute(family, record);
  });
  return new Map(entries.map((entry) => [entry.key, entry]));
}

function parseNeighbour(family: IpFamily, record: RoutingRecord): RoutingEntry[] {
  const [address, mac, device] = [text(record['dst']), text(record['lladdr']), text(record['dev'])];
  if (!/^sw\d+$/.test(device)) return [];
  return [
    'proxy' in record ? proxiedNeighbour(address, device) : permanentNeighbour(family, address, mac, device),
  ];
}

function parseRoute(family: IpFamily, route: RoutingRecord): RoutingEntry[] {
  const [destination, gateway, table] = [text(route['dst']), text(route['gateway']), tableNumber(route)];
  if (route['type'] === 'local') return [localRoute(destination)];
  if (gateway === '' || Number.isNaN(table)) return [];
  return [gatewayRoute(family, destination, gateway, text(route['dev']), table)];
}

function parseRule(family: IpFamily, rule: RoutingRecord): RoutingEntry[] {
  const table = tableNumber(rule);
  if (text(rule['protocol']) !== String(ROUTE_PROTOCOL) || Number.isNaN(table)) return [];
  return [
    policyRule(family, {
      inputDevice: rule['iif'] === undefined ? null : text(rule['iif']),
      mark: Number(text(rule['fwmark'])),
      mask: rule['fwmask'] === undefined ? null : Number(text(rule['fwmask'])),
      table,
      priority: Number(rule['priority']),
    }),
  ];
}

/** NaN for a table that the administrator has named; swarmd uses none of those. */
function tableNumber(record: RoutingRecord): number {
  const name = text(record['table']);
  return name === '' || name === 'main' ? MAIN_TABLE : name === 'local' ? LOCAL_TABLE : Number(name);
}
