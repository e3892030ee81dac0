/**
 * Reads the kernel's network state by running `ip`, `bridge`, `sysctl` and the firewall tools. Malformed output, or a
 * missing optional tool, reads as empty.
 */
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import type { CommandRunner } from '../commands.ts';
import type { BridgePort, KernelView } from '../view.ts';
import { number, parseList, record, text } from '../../plan/json.ts';
import type { RoutingEntry } from '../../plan/operations.ts';
import { ROUTE_PROTOCOL } from '../../plan/routes.ts';
import { ownEntries } from '../routing-records.ts';
import type { ForwardingEntry, ObservedDevice, ObservedRoute } from '../../plan/types.ts';

const COMMON_QUERIES = `route show table all proto ${ROUTE_PROTOCOL}\nrule show\nneigh show nud permanent\n`;
/** Input for one `ip -j -batch` per family. Each query prints a JSON array on its own line, or nothing if unsupported. */
const ROUTING_QUERIES = { ip: COMMON_QUERIES, ip6: `${COMMON_QUERIES}neigh show proxy\n` } as const;

export function iprouteView(commands: CommandRunner): KernelView {
  const read = async (signal: AbortSignal, ...argv: string[]): Promise<string> => {
    const result = await commands(argv, { signal });
    if (result.exitCode !== 0) {
      throw new SwarmdError('INTERNAL', `"${argv.join(' ')}" failed: ${result.stderr}`);
    }
    return result.stdout;
  };
  return {
    async links(signal) {
      const [vxlan, bridges, entries] = await Promise.all([
        read(signal, 'ip', '-j', '-d', 'link', 'show', 'type', 'vxlan'),
        read(signal, 'ip', '-j', 'link', 'show', 'type', 'bridge'),
        read(signal, 'bridge', '-j', 'fdb', 'show'),
      ]);
      return {
        devices: parseDevices(vxlan, parseForwardingEntries(entries)),
        bridges: parseBridges(bridges),
      };
    },
    async ports(signal) {
      const { exitCode, stdout } = await commands(['bridge', '-j', '-d', 'link', 'show'], { signal });
      return exitCode === 0 ? parsePorts(stdout) : [];
    },
    async routes(signal) {
      const result = await optional(commands(['ip', '-j', '-4', 'route', 'show'], { signal }));
      return parseRoutes(result?.stdout ?? '');
    },
    async ownRouting(signal) {
      const found = new Map<string, RoutingEntry>();
      for (const [family, flag] of [
        ['ip', '-4'],
        ['ip6', '-6'],
      ] as const) {
        // The exit code is ignored: a family or kind of entry that the kernel lacks is simply empty.
        const argv = ['ip', flag, '-j', '-force', '-batch', '-'];
        const { stdout } = await commands(argv, { signal, input: ROUTING_QUERIES[family] });
        const records = stdout.split('\n').flatMap((line) => parseList(line.startsWith('[') ? line : ''));
        for (const [key, entry] of ownEntries(family, records)) found.set(key, entry);
      }
      return found;
    },
    async ruleListing(argv, signal) {
      const rules = await optional(commands(argv, { signal }));
      return rules === null || rules.exitCode !== 0 ? null : rules.stdout.split('\n');
    },
    reportsRuleChanges: async () => false,
    async settings(keys, signal) {
      if (keys.length === 0) return new Map();
      // -e ignores the keys of bridges that do not exist yet.
      const result = await optional(commands(['sysctl', '-e', ...keys], { signal }));
      return parseSettings(result?.stdout ?? '');
    },
    generation: () => null,
  };
}

/** VXLAN devices from `ip -j -d link show type vxlan`, with their forwarding entries by device name. */
export function parseDevices(
  output: string,
  entries: ReadonlyMap<string, readonly ForwardingEntry[]>,
): ObservedDevice[] {
  return parseList(output).flatMap((link) => {
    const name = text(link['ifname']);
    const info = record(record(link['linkinfo'])['info_data']);
    if (name === '') return [];
    return [
      {
        name,
        vni: number(info['id']),
        local: text(info['local'] ?? info['local6']),
        port: number(info['port']),
        mtu: number(link['mtu']),
        master: text(link['master']),
        up: isUp(link),
        learning: info['learning'] === true,
        alias: text(link['ifalias']),
        forwarding: entries.get(name) ?? [],
      },
    ];
  });
}

function isUp({ flags }: Record<string, unknown>): boolean {
  return Array.isArray(flags) && flags.includes('UP');
}

/** MAC addresses by bridge name from `ip -j link show type bridge`; '' for a bridge that is down. */
export function parseBridges(output: string): ReadonlyMap<string, string> {
  return new Map(
    parseList(output).map((link) => [text(link['ifname']), isUp(link) ? text(link['address']) : '']),
  );
}

/** Static FDB entries with a peer, by device, from `bridge -j fdb show`. */
export function parseForwardingEntries(output: string): ReadonlyMap<string, readonly ForwardingEntry[]> {
  const byDevice = new Map<string, ForwardingEntry[]>();
  for (const entry of parseList(output)) {
    const [device, mac, peer] = [text(entry['ifname']), text(entry['mac']), text(entry['dst'])];
    const isLearned = !['static', 'permanent'].includes(text(entry['state']));
    if (device === '' || mac === '' || peer === '' || isLearned) continue;
    byDevice.getOrInsert(device, []).push({ mac, peer });
  }
  return byDevice;
}

/** Bridge ports from `bridge -j -d link show`. */
export function parsePorts(output: string): BridgePort[] {
  return parseList(output).flatMap((port) => {
    const [name, bridge] = [text(port['ifname']), text(port['master'])];
    return name === '' || bridge === '' ? [] : [{ name, bridge, hairpin: port['hairpin'] !== false }];
  });
}

/** Routes from `ip -j -4 route show`. */
export function parseRoutes(output: string): ObservedRoute[] {
  return parseList(output).flatMap((route) => {
    const [prefix, device] = [text(route['dst']), text(route['dev'])];
    if (prefix === '') return [];
    const cidr = prefix === 'default' ? '' : prefix.includes('/') ? prefix : `${prefix}/32`;
    return [{ prefix: cidr, device, gateway: text(route['gateway']) }];
  });
}

/** Parses the `key = value` lines of `sysctl`. */
export function parseSettings(output: string): ReadonlyMap<string, string> {
  const lines = output.split('\n').filter((line) => line.includes('='));
  return new Map(
    lines.map((line) => {
      const [key = '', value = ''] = line.split('=');
      return [key.trim(), value.trim()];
    }),
  );
}

/** Null for a command that is not installed. */
async function optional<T>(result: Promise<T>): Promise<T | null> {
  try {
    return await result;
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return null;
    throw error;
  }
}
