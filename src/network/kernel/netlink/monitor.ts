/**
 * Monitors the kernel through netlink multicast groups. Dropped notifications are reported as drift, since one of them
 * may have been a deletion.
 *
 * @see linux/include/uapi/linux/rtnetlink.h, netfilter/nfnetlink.h
 */
import type { Clock } from '../../../base/clock.ts';
import { loadLibc } from '../../../system/libc.ts';
import {
  NETLINK_NETFILTER,
  NETLINK_ROUTE,
  type NetlinkMessage,
  NetlinkSocket,
  readAttributes,
  readText,
} from '../../../system/netlink.ts';
import { ENGINE_TABLE, FIREWALLD_TABLE } from '../../host-firewall.ts';
import { IprouteMonitor } from '../iproute/monitor.ts';
import type { KernelEvent, KernelMonitor } from '../monitor.ts';
import { ownEntries } from '../routing-records.ts';
import {
  AF_BRIDGE,
  type DeviceName,
  familyOf,
  forwardingEntry,
  neighbourRecord,
  routeRecord,
} from './records.ts';
import { isFrontendChain } from '../../plan/frontends.ts';
import { ROUTE_PROTOCOL } from '../../plan/routes.ts';
import { TABLE } from '../../plan/services.ts';

/** RTNLGRP_LINK, RTNLGRP_NEIGH, and the route and rule groups of IPv4 and IPv6. */
const ROUTE_GROUPS = [1, 3, 7, 8, 11, 19];
const NFTABLES_GROUPS = [7];
const [NEWLINK, DELLINK, GETLINK, DELRULE, DELTABLE, DELFILTER] = [16, 17, 18, 33, 0x0a02, 0x0a08];
const [NEWCHAIN, NEWFILTER] = [0x0a03, 0x0a06];
/** The iptables chains that determine where swarmd's jumps belong, and the engine's chains. */
const SHARED_CHAIN = /^(FORWARD$|POSTROUTING$|DOCKER|SWARMD-)/;
const [NEWROUTE, DELROUTE, NEWNEIGH, DELNEIGH] = [24, 25, 28, 29];
/** Additions are frequent and irrelevant, so the kernel filters them out. */
const IGNORED = [NEWROUTE, NEWNEIGH];
const OWN_DEVICE = /^(sw|vx)\d+$/;
const IFF_UP = 1;
const ALL_FLAGS = 0xffffffff;
const [IFLA_IFNAME, IFLA_MASTER] = [3, 10];
const FRA_PROTOCOL = 21;
const [NFTA_TABLE_NAME, NFTA_RULE_CHAIN, NFTA_CHAIN_NAME] = [1, 2, 3];

/** The monitor for this host: netlink where possible, otherwise the tools. */
export function kernelMonitor(clock: Clock, listener: (event: KernelEvent) => void): KernelMonitor {
  return netlinkMonitor(listener) ?? new IprouteMonitor(clock, listener);
}

function netlinkMonitor(listener: (event: KernelEvent) => void): KernelMonitor | null {
  const library = loadLibc();
  if (library === null) return null;
  const cleanups: (() => void)[] = [];
  const cleanUp = (): void => {
    for (const one of cleanups.splice(0).reverse()) one();
  };
  const open = (protocol: number): NetlinkSocket => {
    const socket = new NetlinkSocket(library, protocol);
    cleanups.push(() => socket.close());
    return socket;
  };
  try {
    const querySocket = open(NETLINK_ROUTE);
    const names = new DeviceNames((index) => nameOf(querySocket, index));
    for (const [protocol, groups, ignored] of [
      [NETLINK_ROUTE, ROUTE_GROUPS, IGNORED],
      [NETLINK_NETFILTER, NFTABLES_GROUPS, []],
    ] as const) {
      const unsubscribe = open(protocol).subscribe(groups, ignored, (messages) => {
        if (messages === null) {
          names.clear();
          return listener({ kind: 'drift' });
        }
        for (const message of messages) {
          names.note(message);
          const event = readEvent(message, names.get);
          if (event !== null) listener(event);
        }
      });
      cleanups.push(unsubscribe);
    }
    return { close: async () => cleanUp() };
  } catch {
    cleanUp();
    return null;
  }
}

/** Learns names from the notifications. Asking blocks this thread for as long as the engine changes any device. */
class DeviceNames {
  readonly #names = new Map<number, string>();
  readonly get: DeviceName;

  constructor(ask: DeviceName) {
    this.get = (index) => this.#names.getOrInsertComputed(index, ask);
  }

  note({ type, body }: NetlinkMessage): void {
    if (type !== NEWLINK && type !== DELLINK) return;
    const [index, name] = [body.readInt32LE(4), readText(readAttributes(body, 16).get(IFLA_IFNAME))];
    // A bridge sends DELLINK for a device that only leaves it.
    if (name === '' || (type === DELLINK && body[0] !== AF_BRIDGE)) this.#names.delete(index);
    else this.#names.set(index, name);
  }

  clear(): void {
    this.#names.clear();
  }
}

/** The name of a device; '' if it no longer exists. */
function nameOf(querySocket: NetlinkSocket, index: number): string {
  const header = Buffer.alloc(16);
  header.writeInt32LE(index, 4);
  try {
    const [link] = querySocket.request(GETLINK, header);
    return readText(readAttributes(link?.body, 16).get(IFLA_IFNAME));
  } catch {
    return '';
  }
}

/** Decodes a notification; null if it is irrelevant. */
export function readEvent({ type, body }: NetlinkMessage, deviceName: DeviceName): KernelEvent | null {
  switch (type) {
    case DELROUTE: {
      if (body[5] !== ROUTE_PROTOCOL) return null;
      return deletionEvent(body, routeRecord(body, deviceName));
    }
    case DELNEIGH: {
      if (body[0] !== AF_BRIDGE) return deletionEvent(body, neighbourRecord(body, deviceName));
      const entry = forwardingEntry(body);
      if (entry === null) return null;
      return { kind: 'deleted', entry: { kind: 'fdb', device: deviceName(body.readInt32LE(4)), ...entry } };
    }
    case DELTABLE:
      return readText(readAttributes(body, 4).get(NFTA_TABLE_NAME)) === TABLE ? { kind: 'drift' } : null;
    case NEWCHAIN:
    case NEWFILTER:
    case DELFILTER: {
      const rule = readAttributes(body, 4);
      const table = readText(rule.get(NFTA_TABLE_NAME));
      const chain = readText(rule.get(type === NEWCHAIN ? NFTA_CHAIN_NAME : NFTA_RULE_CHAIN));
      // A flush deletes rules. swarmd changes its own rules for services constantly, so those do not count.
      if (table === TABLE) return type === DELFILTER && !isFrontendChain(chain) ? { kind: 'drift' } : null;
      const isShared = table === ENGINE_TABLE || table === FIREWALLD_TABLE || SHARED_CHAIN.test(chain);
      return isShared || (type === DELFILTER && chain === 'INPUT') ? { kind: 'firewall' } : null;
    }
    case DELRULE:
      return readAttributes(body, 12).get(FRA_PROTOCOL)?.[0] === ROUTE_PROTOCOL ? { kind: 'drift' } : null;
    case DELLINK: {
      const device = readText(readAttributes(body, 16).get(IFLA_IFNAME));
      return OWN_DEVICE.test(device) ? { kind: 'drift' } : null;
    }
    case NEWLINK: {
      const link = readAttributes(body, 16);
      const [device, master] = [readText(link.get(IFLA_IFNAME)), link.get(IFLA_MASTER)?.readUInt32LE(0) ?? 0];
      // A device that goes down loses its routes without notifications. A new device reports all flags as changed.
      const [flags, changed] = [body.readUInt32LE(8), body.readUInt32LE(12)];
      const isTakenDown = changed !== ALL_FLAGS && (changed & IFF_UP) !== 0 && (flags & IFF_UP) === 0;
      if (isTakenDown && OWN_DEVICE.test(device)) return { kind: 'drift' };
      if (master === 0 || /^vx\d+$/.test(device)) return null;
      const bridge = deviceName(master);
      return /^sw\d+$/.test(bridge) ? { kind: 'port', device, bridge } : null;
    }
    default:
      return null;
  }
}

function deletionEvent(body: Buffer, record: Record<string, unknown>): KernelEvent | null {
  const family = familyOf(body);
  const [entry] = family === null ? [] : ownEntries(family, [record]).values();
  return entry === undefined ? null : { kind: 'deleted', entry };
}
