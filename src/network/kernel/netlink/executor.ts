/**
 * Applies batch operations over rtnetlink and sysctls through `/proc/sys`, without starting a process: nearly every
 * task that starts or stops in the cluster changes a route or an FDB entry on every node. Device setup is rare and is
 * delegated to the iproute executor, as is everything else when netlink is unavailable.
 *
 * @see linux/include/uapi/linux/rtnetlink.h, neighbour.h, fib_rules.h
 */
import { writeFile } from 'node:fs/promises';
import { setImmediate } from 'node:timers/promises';
import { getSystemErrorMessage } from 'node:util';
import { errorMessage, invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { parseIpAddress } from '../../../model/network/ip-address.ts';
import { loadLibc } from '../../../system/libc.ts';
import {
  NETLINK_ROUTE,
  NetlinkSocket,
  NetlinkWriter,
  NLM_F_APPEND,
  NLM_F_CREATE,
  NLM_F_EXCL,
  NLM_F_REPLACE,
} from '../../../system/netlink.ts';
import {
  type BatchOperation,
  type FdbEntry,
  isBatchOperation,
  type KernelEntry,
  type RoutingEntry,
} from '../../plan/operations.ts';
import { LOCAL_TABLE, ROUTE_PROTOCOL } from '../../plan/routes.ts';
import { FLOOD_MAC } from '../../plan/types.ts';
import type { CommandRunner } from '../commands.ts';
import type { KernelExecutor, OperationFailure } from '../executor.ts';
import { iprouteExecutor } from '../iproute/executor.ts';
import { AF_BRIDGE, FAMILIES } from './records.ts';

/** Messages per send. Each may produce an error reply, and all replies must fit in the socket's receive buffer. */
const MESSAGES_PER_SEND = 100;

const [RTM_GETLINK, RTM_SETLINK, RTM_NEWROUTE, RTM_DELROUTE] = [18, 19, 24, 25];
const [RTM_NEWNEIGH, RTM_DELNEIGH, RTM_NEWRULE, RTM_DELRULE] = [28, 29, 32, 33];
const REPLACE = NLM_F_CREATE | NLM_F_REPLACE;
const [IFLA_IFNAME, IFLA_MASTER, IFLA_PROTINFO] = [3, 10, 12];
const BRPORT_HAIRPIN = 4;
const [RTA_DST, RTA_OIF, RTA_GATEWAY, RTA_TABLE] = [1, 4, 5, 15];
const RTNH_F_ONLINK = 4;
const [RTN_UNICAST, RTN_LOCAL] = [1, 2];
const [SCOPE_UNIVERSE, SCOPE_HOST, SCOPE_NOWHERE] = [0, 254, 255];
const [NDA_DST, NDA_LLADDR] = [1, 2];
const [NUD_REACHABLE, NUD_NOARP, NUD_PERMANENT] = [0x02, 0x40, 0x80];
const [NTF_SELF, NTF_PROXY] = [0x02, 0x08];
const [FRA_IIFNAME, FRA_PRIORITY, FRA_FWMARK, FRA_TABLE, FRA_FWMASK, FRA_PROTOCOL] = [3, 6, 10, 15, 16, 21];
const FR_ACT_TO_TBL = 1;

const FAILURE_CODES: Readonly<Record<number, OperationFailure['code']>> = {
  2: 'ENOENT',
  3: 'ESRCH',
  17: 'EEXIST',
  19: 'ENODEV',
};

type Entry<K extends RoutingEntry['kind']> = Extract<RoutingEntry, { readonly kind: K }>;

/** The executor for this host: netlink where possible, otherwise the tools. */
export function kernelExecutor(commands: CommandRunner): KernelExecutor {
  const tools = iprouteExecutor(commands);
  return {
    async execute(operations, signal) {
      const failures: (readonly OperationFailure[])[] = [];
      let batch: BatchOperation[] = [];
      const flush = async (): Promise<void> => {
        if (batch.length > 0) failures.push((await sendBatch(batch)) ?? (await tools.execute(batch, signal)));
        batch = [];
      };
      for (const operation of operations) {
        if (isBatchOperation(operation)) {
          batch.push(operation);
          continue;
        }
        await flush();
        if (operation.kind === 'set-sysctl') failures.push(await writeSysctl(operation.key, operation.value));
        else failures.push(await tools.execute([operation], signal));
      }
      await flush();
      return failures.flat();
    },
  };
}

async function writeSysctl(key: string, value: string): Promise<OperationFailure[]> {
  try {
    await writeFile(`/proc/sys/${key.replaceAll('.', '/')}`, value);
    return [];
  } catch (error) {
    return [{ code: 'OTHER', message: `cannot set ${key}: ${errorMessage(error)}` }];
  }
}

/** Resolves with null if netlink cannot be used. Part of the batch may have been applied; repeating it is harmless. */
async function sendBatch(operations: readonly BatchOperation[]): Promise<OperationFailure[] | null> {
  const library = loadLibc();
  if (library === null) return null;
  let socket: NetlinkSocket | null = null;
  try {
    socket = new NetlinkSocket(library, NETLINK_ROUTE);
    const encoder = new BatchEncoder(socket);
    const chunks: Buffer[] = [];
    for (let at = 0; at < operations.length; at += MESSAGES_PER_SEND) {
      chunks.push(encoder.encode(operations.slice(at, at + MESSAGES_PER_SEND)));
    }
    const { failures } = encoder;
    for (const chunk of chunks) {
      for (const errno of socket.sendBatch(chunk)) {
        const message = `netlink request failed: ${getSystemErrorMessage(-errno)}`;
        failures.push({ code: FAILURE_CODES[errno] ?? 'OTHER', message });
      }
      if (chunks.length > 1) await setImmediate();
    }
    return failures;
  } catch (error) {
    if (error instanceof SwarmdError) return null;
    throw error;
  } finally {
    socket?.close();
  }
}

class BatchEncoder {
  /** One for each operation that was skipped because its device does not exist. */
  readonly failures: OperationFailure[] = [];
  readonly #socket: NetlinkSocket;
  /** Interface indexes by name; null if there is no such device. */
  readonly #indexes = new Map<string, number | null>();
  #writer = new NetlinkWriter();

  constructor(socket: NetlinkSocket) {
    this.#socket = socket;
  }

  encode(operations: readonly BatchOperation[]): Buffer {
    this.#writer = new NetlinkWriter();
    for (const operation of operations) {
      if (operation.kind === 'enable-hairpin') this.#hairpin(operation.device);
      else if (operation.kind === 'set-master') this.#master(operation.device, operation.bridge);
      else this.#entry(operation.entry, operation.kind === 'add-entry');
    }
    return this.#writer.bytes;
  }

  #entry(entry: KernelEntry, isAdd: boolean): void {
    if (entry.kind === 'rule') return this.#rule(entry, isAdd);
    const index = this.#indexOf(entry.kind === 'local-route' ? 'lo' : entry.device);
    if (index === null) return;
    switch (entry.kind) {
      case 'local-route':
      case 'route':
        return this.#route(entry, index, isAdd);
      case 'neighbour':
      case 'proxy-neighbour':
        return this.#neighbour(entry, index, isAdd);
      case 'fdb':
        return this.#fdb(entry, index, isAdd);
    }
  }

  /** Records a failure and returns null if the device does not exist. */
  #indexOf(device: string): number | null {
    const index = this.#indexes.getOrInsertComputed(device, () => interfaceIndex(this.#socket, device));
    if (index === null) this.failures.push({ code: 'ENODEV', message: `cannot find device "${device}"` });
    return index;
  }

  #route(route: Entry<'local-route' | 'route'>, index: number, isAdd: boolean): void {
    const isLocal = route.kind === 'local-route';
    const [address = '', length] = (isLocal ? route.address : route.destination).split('/');
    const destination = address === 'default' ? null : addressBytes(address);
    const bits = destination === null ? 0 : Number(length ?? 8 * destination.length);
    const table = isLocal ? LOCAL_TABLE : route.table;
    const type = isLocal ? RTN_LOCAL : isAdd ? RTN_UNICAST : 0;
    const scope = !isAdd ? SCOPE_NOWHERE : isLocal ? SCOPE_HOST : SCOPE_UNIVERSE;
    // Without onlink the kernel rejects a gateway whose address belonged to a task whose route is not yet deleted.
    const flags = route.family === 'ip6' ? RTNH_F_ONLINK : 0;
    const family = FAMILIES[route.family];
    const header = [family, bits, 0, 0, headerTable(table), ROUTE_PROTOCOL, scope, type, flags, 0, 0, 0];
    const message = this.#writer.message(
      isAdd ? RTM_NEWROUTE : RTM_DELROUTE,
      isAdd ? REPLACE : 0,
      Buffer.from(header),
    );
    if (destination !== null) message.bytesOf(RTA_DST, destination);
    if (!isLocal) message.bytesOf(RTA_GATEWAY, addressBytes(route.gateway));
    message.u32(RTA_OIF, index).u32(RTA_TABLE, table);
  }

  #rule({ family, inputDevice, mark, mask, table, priority }: Entry<'rule'>, isAdd: boolean): void {
    const action = isAdd ? FR_ACT_TO_TBL : 0;
    const header = Buffer.from([FAMILIES[family], 0, 0, 0, headerTable(table), 0, 0, action, 0, 0, 0, 0]);
    const message = this.#writer.message(
      isAdd ? RTM_NEWRULE : RTM_DELRULE,
      isAdd ? NLM_F_CREATE | NLM_F_EXCL : 0,
      header,
    );
    if (inputDevice !== null) message.text(FRA_IIFNAME, inputDevice);
    if (mask !== null) message.u32(FRA_FWMASK, mask);
    message.u32(FRA_FWMARK, mark).u32(FRA_PRIORITY, priority).u32(FRA_TABLE, table);
    message.bytesOf(FRA_PROTOCOL, Uint8Array.of(ROUTE_PROTOCOL));
  }

  #neighbour(entry: Entry<'neighbour' | 'proxy-neighbour'>, index: number, isAdd: boolean): void {
    const isProxy = entry.kind === 'proxy-neighbour';
    const header = neighbourHeader(FAMILIES[entry.family], index, NUD_PERMANENT, isProxy ? NTF_PROXY : 0);
    const message = this.#writer.message(isAdd ? RTM_NEWNEIGH : RTM_DELNEIGH, isAdd ? REPLACE : 0, header);
    message.bytesOf(NDA_DST, addressBytes(entry.address));
    if (isAdd && !isProxy) message.bytesOf(NDA_LLADDR, macBytes(entry.mac));
  }

  /** The flood address has one entry per peer, so it is appended; any other address has a single entry. */
  #fdb({ mac, peer }: FdbEntry, index: number, isAdd: boolean): void {
    const isFlood = mac === FLOOD_MAC;
    const state = NUD_NOARP | (isAdd && !isFlood ? NUD_REACHABLE : NUD_PERMANENT);
    const flags = !isAdd ? 0 : isFlood ? NLM_F_CREATE | NLM_F_APPEND : REPLACE;
    this.#writer
      .message(isAdd ? RTM_NEWNEIGH : RTM_DELNEIGH, flags, neighbourHeader(AF_BRIDGE, index, state, NTF_SELF))
      .bytesOf(NDA_LLADDR, macBytes(mac))
      .bytesOf(NDA_DST, addressBytes(peer));
  }

  #hairpin(device: string): void {
    const index = this.#indexOf(device);
    if (index === null) return;
    this.#writer
      .message(RTM_SETLINK, 0, linkHeader(AF_BRIDGE, index))
      .nest(IFLA_PROTINFO, (port) => port.bytesOf(BRPORT_HAIRPIN, Uint8Array.of(1)));
  }

  #master(device: string, bridge: string): void {
    const index = this.#indexOf(device);
    if (index === null) return;
    const master = this.#indexOf(bridge);
    if (master !== null) this.#writer.message(RTM_SETLINK, 0, linkHeader(0, index)).u32(IFLA_MASTER, master);
  }
}

function interfaceIndex(socket: NetlinkSocket, device: string): number | null {
  try {
    const [link] = socket.request(RTM_GETLINK, linkHeader(0, 0), (request) =>
      request.text(IFLA_IFNAME, device),
    );
    return link?.body.readInt32LE(4) ?? null;
  } catch (error) {
    if (error instanceof SwarmdError && FAILURE_CODES[Number(error.details['errno'])] !== undefined)
      return null;
    throw error;
  }
}

/** `struct ifinfomsg` */
function linkHeader(family: number, index: number): Buffer {
  const header = Buffer.alloc(16);
  header[0] = family;
  header.writeInt32LE(index, 4);
  return header;
}

/** `struct ndmsg` */
function neighbourHeader(family: number, index: number, state: number, flags: number): Buffer {
  const header = Buffer.from([family, 0, 0, 0, 0, 0, 0, 0, state, 0, flags, 0]);
  header.writeInt32LE(index, 4);
  return header;
}

/** The header has one byte for the table; the attribute carries the full number. */
function headerTable(table: number): number {
  return table < 256 ? table : 0;
}

function addressBytes(text: string): Buffer {
  const address = parseIpAddress(text);
  if (address === null) throw invalidArgument(`invalid IP address "${text}"`);
  return Buffer.from(address.value.toString(16).padStart(address.version === 4 ? 8 : 32, '0'), 'hex');
}

function macBytes(text: string): Buffer {
  return Buffer.from(text.replaceAll(':', ''), 'hex');
}
