/**
 * Reads the kernel's network state without starting a process: links, neighbours, routes and rules over netlink, and
 * sysctls from `/proc`.
 *
 * A request that netlink rejects falls back to the tools. Firewall listings are cached until the nftables generation
 * changes.
 *
 * @see linux/include/uapi/linux/if_link.h, rtnetlink.h, neighbour.h, fib_rules.h, netfilter/nf_tables.h
 */
import { readFile } from 'node:fs/promises';
import { loadLibc, type Libc } from '../../../system/libc.ts';
import {
  NETLINK_NETFILTER,
  NETLINK_ROUTE,
  NetlinkSocket,
  readAttributes,
  readText,
} from '../../../system/netlink.ts';
import type { CommandRunner } from '../commands.ts';
import type { KernelLinks, KernelView } from '../view.ts';
import {
  addressText,
  AF_BRIDGE,
  FAMILIES,
  type Family,
  forwardingEntry,
  macText,
  neighbourRecord,
  NTF_PROXY,
  routeRecord,
} from './records.ts';
import { MAIN_TABLE, ROUTE_PROTOCOL, tableName } from '../../plan/routes.ts';
import { ownEntries } from '../routing-records.ts';
import type { ForwardingEntry, ObservedDevice, ObservedRoute } from '../../plan/types.ts';
import { iprouteView } from '../iproute/view.ts';

const [RTM_GETLINK, RTM_GETROUTE, RTM_GETNEIGH, RTM_GETRULE] = [18, 26, 30, 34];
const NFT_MSG_GETGEN = 0x0a10;
const NFTA_GEN_ID = 1;

/** Requests links without their statistics. */
const IFLA_EXT_MASK = 29;
const RTEXT_FILTER_SKIP_STATS = 8;
const IFF_UP = 1;
const [IFLA_ADDRESS, IFLA_IFNAME, IFLA_MTU, IFLA_MASTER, IFLA_LINKINFO, IFLA_IFALIAS] = [1, 3, 4, 10, 18, 20];
const [INFO_KIND, INFO_DATA, INFO_SLAVE_KIND, INFO_SLAVE_DATA] = [1, 2, 4, 5];
const [VXLAN_ID, VXLAN_LOCAL, VXLAN_LEARNING, VXLAN_PORT, VXLAN_LOCAL6] = [1, 4, 7, 15, 17];
const BRPORT_HAIRPIN = 4;
const NUD_PERMANENT = 0x80;
const [FRA_IIFNAME, FRA_PRIORITY, FRA_FWMARK, FRA_TABLE, FRA_FWMASK, FRA_PROTOCOL] = [3, 6, 10, 15, 16, 21];

type Attributes = ReadonlyMap<number, Buffer>;

/** The view for this host: netlink where possible, otherwise the tools. */
export function kernelView(commands: CommandRunner): KernelView {
  const tools = iprouteView(commands);
  const library = loadLibc();
  return library === null ? tools : netlinkView(library, tools);
}

/** `tools` is the fallback, and lists firewall rules. */
export function netlinkView(library: Libc, tools: KernelView): KernelView {
  /** Runs `reader` on a new socket, which is cheap to open. Returns null if the kernel rejects a request. */
  const query = <T>(protocol: number, reader: (socket: NetlinkSocket) => T): T | null => {
    let socket: NetlinkSocket | null = null;
    try {
      socket = new NetlinkSocket(library, protocol);
      return reader(socket);
    } catch {
      return null;
    } finally {
      socket?.close();
    }
  };
  const generation = (): number | null => query(NETLINK_NETFILTER, readGeneration);
  const listings = new Map<string, readonly string[] | null>();
  let listedAt: number | null = null;
  return {
    links: async (signal) => query(NETLINK_ROUTE, readLinks) ?? (await tools.links(signal)),
    ports: async (signal) => query(NETLINK_ROUTE, readPorts) ?? (await tools.ports(signal)),
    routes: async (signal) => query(NETLINK_ROUTE, readRoutes) ?? (await tools.routes(signal)),
    ownRouting: async (signal) => query(NETLINK_ROUTE, readOwnRouting) ?? (await tools.ownRouting(signal)),
    async ruleListing(argv, signal) {
      const [key, now] = [argv.join(' '), generation()];
      if (now !== listedAt) listings.clear();
      listedAt = now;
      const known = listings.get(key);
      if (known !== undefined) return known;
      const lines = await tools.ruleListing(argv, signal);
      // Legacy iptables has tables of its own, which the generation does not count.
      const isCounted = now !== null && !(await hasLegacyTables());
      if (isCounted && now === listedAt) listings.set(key, lines);
      return lines;
    },
    reportsRuleChanges: async () => generation() !== null && !(await hasLegacyTables()),
    async settings(keys) {
      const read = async (key: string): Promise<[string, string][]> => {
        try {
          return [[key, (await readFile(`/proc/sys/${key.replaceAll('.', '/')}`, 'utf8')).trim()]];
        } catch {
          return [];
        }
      };
      return new Map((await Promise.all(keys.map(read))).flat());
    },
    generation,
  };
}

async function hasLegacyTables(): Promise<boolean> {
  return (await readFile('/proc/net/ip_tables_names', 'utf8').catch(() => '')).includes('filter');
}

function readGeneration(socket: NetlinkSocket): number | null {
  const [reply] = socket.request(NFT_MSG_GETGEN, Buffer.alloc(4));
  return readAttributes(reply?.body, 4).get(NFTA_GEN_ID)?.readUInt32BE(0) ?? null;
}

interface Link {
  readonly name: string;
  readonly isUp: boolean;
  readonly attributes: Attributes;
  /** IFLA_LINKINFO: attributes of the link's kind, and of its role as a bridge port. */
  readonly info: Attributes;
}

/** All links, by interface index. */
function readAllLinks(socket: NetlinkSocket): ReadonlyMap<number, Link> {
  const links = socket.dump(RTM_GETLINK, Buffer.alloc(16), (request) =>
    request.u32(IFLA_EXT_MASK, RTEXT_FILTER_SKIP_STATS),
  );
  return new Map(
    links.map(({ body }) => {
      const attributes = readAttributes(body, 16);
      const name = readText(attributes.get(IFLA_IFNAME));
      const isUp = (body.readUInt32LE(8) & IFF_UP) !== 0;
      return [
        body.readInt32LE(4),
        { name, isUp, attributes, info: readAttributes(attributes.get(IFLA_LINKINFO)) },
      ];
    }),
  );
}

function readLinks(socket: NetlinkSocket): KernelLinks {
  const links = readAllLinks(socket);
  const forwarding = new Map<number, ForwardingEntry[]>();
  const header = Buffer.alloc(12);
  header[0] = AF_BRIDGE;
  for (const { body } of socket.dump(RTM_GETNEIGH, header)) {
    const entry = forwardingEntry(body);
    if (entry === null) continue;
    const device = body.readInt32LE(4);
    forwarding.getOrInsert(device, []).push(entry);
  }
  const devices: ObservedDevice[] = [];
  const bridges = new Map<string, string>();
  for (const [index, { name, isUp, attributes, info }] of links) {
    const kind = readText(info.get(INFO_KIND));
    if (kind === 'bridge') bridges.set(name, isUp ? macText(attributes.get(IFLA_ADDRESS)) : '');
    if (kind !== 'vxlan') continue;
    const data = readAttributes(info.get(INFO_DATA));
    devices.push({
      name,
      vni: data.get(VXLAN_ID)?.readUInt32LE(0) ?? 0,
      local: addressText(data.get(VXLAN_LOCAL) ?? data.get(VXLAN_LOCAL6)),
      port: data.get(VXLAN_PORT)?.readUInt16BE(0) ?? 0,
      mtu: attributes.get(IFLA_MTU)?.readUInt32LE(0) ?? 0,
      master: masterOf(attributes, links),
      up: isUp,
      learning: data.get(VXLAN_LEARNING)?.[0] === 1,
      alias: readText(attributes.get(IFLA_IFALIAS)),
      forwarding: forwarding.get(index) ?? [],
    });
  }
  return { devices, bridges };
}

function masterOf(attributes: Attributes, links: ReadonlyMap<number, Link>): string {
  return links.get(attributes.get(IFLA_MASTER)?.readUInt32LE(0) ?? 0)?.name ?? '';
}

function readPorts(socket: NetlinkSocket) {
  const links = readAllLinks(socket);
  return [...links.values()]
    .filter(({ info }) => readText(info.get(INFO_SLAVE_KIND)) === 'bridge')
    .map(({ name, attributes, info }) => ({
      name,
      bridge: masterOf(attributes, links),
      hairpin: readAttributes(info.get(INFO_SLAVE_DATA)).get(BRPORT_HAIRPIN)?.[0] !== 0,
    }));
}

/** The routes of a family in the format of `ip -j`, filtered by `table` and `protocol` unless these are 0. */
function listRoutes(
  socket: NetlinkSocket,
  links: ReadonlyMap<number, Link>,
  family: Family,
  table: number,
  protocol: number,
): Record<string, string>[] {
  const header = Buffer.from([FAMILIES[family], 0, 0, 0, table, protocol, 0, 0, 0, 0, 0, 0]);
  const chosen = table === 0 ? '' : tableName(table);
  return (
    socket
      .dump(RTM_GETROUTE, header)
      // Kernels before 4.20 do not filter dumps.
      .filter(({ body }) => protocol === 0 || body[5] === protocol)
      .map(({ body }) => routeRecord(body, (index) => links.get(index)?.name ?? ''))
      .filter((route) => chosen === '' || route['table'] === chosen)
  );
}

function readRoutes(socket: NetlinkSocket): ObservedRoute[] {
  return listRoutes(socket, readAllLinks(socket), 'ip', MAIN_TABLE, 0).map(
    ({ dst = '', dev = '', gateway = '' }) => ({
      prefix: dst === 'default' ? '' : dst.includes('/') ? dst : `${dst}/32`,
      device: dev,
      gateway,
    }),
  );
}

function readOwnRouting(socket: NetlinkSocket) {
  const links = readAllLinks(socket);
  return new Map(
    (['ip', 'ip6'] as const).flatMap((family) => [
      ...ownEntries(family, [
        ...listRoutes(socket, links, family, 0, ROUTE_PROTOCOL),
        ...listRules(socket, family),
        ...listNeighbours(socket, links, family, 0),
        ...(family === 'ip' ? [] : listNeighbours(socket, links, family, NTF_PROXY)),
      ]),
    ]),
  );
}

function listRules(socket: NetlinkSocket, family: Family): Record<string, unknown>[] {
  const header = Buffer.alloc(12);
  header[0] = FAMILIES[family];
  return socket.dump(RTM_GETRULE, header).map(({ body }) => {
    const rule = readAttributes(body, 12);
    const number = (type: number): number => rule.get(type)?.readUInt32LE(0) ?? 0;
    const mask = number(FRA_FWMASK);
    return {
      priority: number(FRA_PRIORITY),
      protocol: String(rule.get(FRA_PROTOCOL)?.[0]),
      fwmark: `0x${number(FRA_FWMARK).toString(16)}`,
      table: tableName(number(FRA_TABLE)),
      ...(rule.has(FRA_IIFNAME) ? { iif: readText(rule.get(FRA_IIFNAME)) } : {}),
      ...(mask === 0xffffffff ? {} : { fwmask: `0x${mask.toString(16)}` }),
    };
  });
}

/** Permanent neighbours, or with NTF_PROXY the proxy entries. */
function listNeighbours(
  socket: NetlinkSocket,
  links: ReadonlyMap<number, Link>,
  family: Family,
  flags: number,
): Record<string, unknown>[] {
  const header = Buffer.alloc(12);
  header[0] = FAMILIES[family];
  header[10] = flags;
  return socket.dump(RTM_GETNEIGH, header).flatMap(({ body }) => {
    if ((body.readUInt8(10) & NTF_PROXY) === 0 && (body.readUInt16LE(8) & NUD_PERMANENT) === 0) return [];
    return [neighbourRecord(body, (index) => links.get(index)?.name ?? '')];
  });
}
