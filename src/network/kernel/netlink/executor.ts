/**
 * Carries out the lines that the plans write for `ip -batch` and `bridge -batch` by netlink: no process for a change of a route
 * or of a forwarding entry, of which each node has one for nearly every task that comes or goes in the cluster.
 *
 * Invariants: each line is carried out whatever becomes of the others, and is complained of as the tools do; a text with a
 * line of another form is left whole to the tools.
 *
 * @see linux/include/uapi/linux/rtnetlink.h, neighbour.h, fib_rules.h
 */
import { setImmediate } from 'node:timers/promises';
import { SwarmdError } from '../../../base/errors.ts';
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
import type { CommandResult } from '../commands.ts';

/** Lines at a time: each may have a complaint, and the socket has room for so many. */
const LINES_AT_ONCE = 100;

const [RTM_GETLINK, RTM_SETLINK] = [18, 19];
const ROUTE = { replace: 24, del: 25 } as const;
const NEIGHBOUR = { replace: 28, append: 28, del: 29 } as const;
const RULE = { add: 32, del: 33 } as const;
const FLAGS = {
  add: NLM_F_CREATE | NLM_F_EXCL,
  append: NLM_F_CREATE | NLM_F_APPEND,
  replace: NLM_F_CREATE | NLM_F_REPLACE,
  del: 0,
} as const;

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
const FAMILY = { '-4': 2, '-6': 10, bridge: 7 } as const;
const TABLES: Readonly<Record<string, number>> = { main: 254, local: 255 };

/** What the tools say, as far as somebody reads it. */
const COMPLAINTS: Readonly<Record<number, string>> = {
  2: 'No such file or directory',
  3: 'No such process',
  17: 'File exists',
  19: 'No such device',
};

/** Words that another word follows. */
const OPTIONS = new Set(
  'via dev proto table lladdr nud dst iif fwmark lookup prio protocol hairpin master'.split(' '),
);

interface Line {
  readonly verb: string;
  readonly options: ReadonlyMap<string, string>;
  /** The other words. */
  readonly words: readonly string[];
}

/** As `ip FAMILY -force -batch` or `bridge -force -batch` would; null where only they can. */
export async function carryOutBatch(
  family: keyof typeof FAMILY,
  input: string,
): Promise<CommandResult | null> {
  const library = loadLibc();
  if (library === null) return null;
  let socket: NetlinkSocket | null = null;
  try {
    socket = new NetlinkSocket(library, NETLINK_ROUTE);
    const batch = new LineWriter(socket, family);
    const parts: Buffer[] = [];
    const lines = input.split('\n').filter((line) => line !== '');
    for (let at = 0; at < lines.length; at += LINES_AT_ONCE) {
      parts.push(batch.write(lines.slice(at, at + LINES_AT_ONCE)));
    }
    const complaints: number[] = [];
    for (const part of parts) {
      complaints.push(...socket.carryOut(part));
      if (parts.length > 1) await setImmediate();
    }
    const stderr = [
      ...batch.complaints,
      ...complaints.map((errno) => `RTNETLINK answers: ${COMPLAINTS[errno] ?? `error ${errno}`}`),
    ].join('\n');
    return { exitCode: stderr === '' ? 0 : 1, stdout: '', stderr };
  } catch (error) {
    // Nothing was sent before all was understood; what was is carried out again without harm.
    if (error instanceof SwarmdError) return null;
    throw error;
  } finally {
    socket?.close();
  }
}

class LineWriter {
  readonly complaints: string[] = [];
  readonly #socket: NetlinkSocket;
  readonly #family: number;
  /** Numbers of devices by name; null: there is none. */
  readonly #devices = new Map<string, number | null>();
  #writer = new NetlinkWriter();

  constructor(socket: NetlinkSocket, family: keyof typeof FAMILY) {
    this.#socket = socket;
    this.#family = FAMILY[family];
  }

  write(lines: readonly string[]): Buffer {
    this.#writer = new NetlinkWriter();
    for (const text of lines) {
      const [object, verb = '', ...rest] = text.split(' ');
      const options = new Map<string, string>();
      const words: string[] = [];
      for (let i = 0; i < rest.length; i++) {
        const word = rest[i] as string;
        if (OPTIONS.has(word)) options.set(word, rest[++i] ?? '');
        else words.push(word);
      }
      const line: Line = { verb, options, words };
      const device = options.get('dev');
      const index = device === undefined ? 0 : this.#indexOf(device);
      if (index === null) this.complaints.push(`Cannot find device "${device}"`);
      else if (object === 'route') this.#route(line, index);
      else if (object === 'rule') this.#rule(line);
      else if (object === 'neigh') this.#neighbour(line, index);
      else if (object === 'fdb') this.#forwarding(line, index);
      else if (object === 'link') this.#port(line, index);
      else throw unknown(text);
    }
    return this.#writer.bytes;
  }

  #indexOf(device: string): number | null {
    let index = this.#devices.get(device);
    if (index !== undefined) return index;
    try {
      const [link] = this.#socket.ask(RTM_GETLINK, Buffer.alloc(16), (request) =>
        request.text(IFLA_IFNAME, device),
      );
      index = link?.body.readInt32LE(4) ?? null;
    } catch (error) {
      if (!(error instanceof SwarmdError) || COMPLAINTS[Number(error.details['errno'])] === undefined)
        throw error;
      index = null;
    }
    this.#devices.set(device, index);
    return index;
  }

  /** `[local] PREFIX [via GATEWAY] dev DEVICE proto NUMBER table TABLE [onlink]` */
  #route({ verb, options, words }: Line, index: number): void {
    const isLocal = words[0] === 'local';
    const [prefix = ''] = words.slice(isLocal ? 1 : 0);
    const [address = '', length] = prefix.split('/');
    const to = address === 'default' ? null : addressBytes(address);
    const table = tableNumber(options.get('table'));
    const type = isLocal ? RTN_LOCAL : verb === 'del' ? 0 : RTN_UNICAST;
    const scope = verb === 'del' ? SCOPE_NOWHERE : isLocal ? SCOPE_HOST : SCOPE_UNIVERSE;
    const bits = to === null ? 0 : Number(length ?? 8 * to.length);
    const small = table < 256 ? table : 0;
    const flags = words.includes('onlink') ? RTNH_F_ONLINK : 0;
    const protocol = Number(options.get('proto'));
    const header = [this.#family, bits, 0, 0, small, protocol, scope, type, flags, 0, 0, 0];
    const message = this.#writer.message(lookUp(ROUTE, verb), lookUp(FLAGS, verb), Buffer.from(header));
    if (to !== null) message.bytesOf(RTA_DST, to);
    const gateway = options.get('via');
    if (gateway !== undefined) message.bytesOf(RTA_GATEWAY, addressBytes(gateway));
    message.u32(RTA_OIF, index);
    if (small === 0) message.u32(RTA_TABLE, table);
  }

  /** `[iif DEVICE] fwmark MARK[/MASK] lookup TABLE prio NUMBER protocol NUMBER` */
  #rule({ verb, options }: Line): void {
    const table = tableNumber(options.get('lookup'));
    const small = table < 256 ? table : 0;
    const action = verb === 'del' ? 0 : FR_ACT_TO_TBL;
    const header = [this.#family, 0, 0, 0, small, 0, 0, action, 0, 0, 0, 0];
    const message = this.#writer.message(lookUp(RULE, verb), lookUp(FLAGS, verb), Buffer.from(header));
    const iif = options.get('iif');
    if (iif !== undefined) message.text(FRA_IIFNAME, iif);
    const [mark, mask] = (options.get('fwmark') ?? '').split('/');
    message.u32(FRA_FWMARK, Number(mark));
    if (mask !== undefined) message.u32(FRA_FWMASK, Number(mask));
    message.u32(FRA_PRIORITY, Number(options.get('prio')));
    message.bytesOf(FRA_PROTOCOL, Uint8Array.of(Number(options.get('protocol'))));
    if (small === 0) message.u32(FRA_TABLE, table);
  }

  /** `proxy ADDRESS dev DEVICE` or `ADDRESS [lladdr MAC] dev DEVICE [nud permanent]` */
  #neighbour({ verb, options, words }: Line, index: number): void {
    const isProxy = words[0] === 'proxy';
    const message = this.#neighbourMessage(verb, index, NUD_PERMANENT, isProxy ? NTF_PROXY : 0);
    message.bytesOf(NDA_DST, addressBytes(words[isProxy ? 1 : 0] ?? ''));
    const mac = options.get('lladdr');
    if (mac !== undefined) message.bytesOf(NDA_LLADDR, hardwareBytes(mac));
  }

  /** `MAC dev DEVICE dst PEER self [permanent|static]` */
  #forwarding({ verb, options, words }: Line, index: number): void {
    const state = NUD_NOARP | (words.includes('static') ? NUD_REACHABLE : NUD_PERMANENT);
    this.#neighbourMessage(verb, index, state, NTF_SELF)
      .bytesOf(NDA_LLADDR, hardwareBytes(words[0] ?? ''))
      .bytesOf(NDA_DST, addressBytes(options.get('dst') ?? ''));
  }

  /** `set dev DEVICE hairpin on` or `set dev DEVICE master BRIDGE` */
  #port({ verb, options }: Line, index: number): void {
    const header = Buffer.alloc(16);
    header.writeInt32LE(index, 4);
    const master = options.get('master');
    if (verb === 'set' && master !== undefined) {
      const bridge = this.#indexOf(master);
      if (bridge === null) this.complaints.push(`Cannot find device "${master}"`);
      else this.#writer.message(RTM_SETLINK, 0, header).u32(IFLA_MASTER, bridge);
      return;
    }
    if (verb !== 'set' || options.get('hairpin') !== 'on') throw unknown(verb);
    header[0] = this.#family;
    this.#writer
      .message(RTM_SETLINK, 0, header)
      .nest(IFLA_PROTINFO, (port) => port.bytesOf(BRPORT_HAIRPIN, Uint8Array.of(1)));
  }

  #neighbourMessage(verb: string, index: number, state: number, flags: number): NetlinkWriter {
    const header = Buffer.from([this.#family, 0, 0, 0, 0, 0, 0, 0, state, 0, flags, 0]);
    header.writeInt32LE(index, 4);
    return this.#writer.message(lookUp(NEIGHBOUR, verb), lookUp(FLAGS, verb), header);
  }
}

function unknown(text: string): SwarmdError {
  return new SwarmdError('INVALID_ARGUMENT', `"${text}" is left to the tools`);
}

function lookUp(numbers: Readonly<Record<string, number>>, verb: string): number {
  const number = numbers[verb];
  if (number === undefined) throw unknown(verb);
  return number;
}

function tableNumber(name = ''): number {
  return TABLES[name] ?? Number(name);
}

function addressBytes(text: string): Buffer {
  const address = parseIpAddress(text);
  if (address === null) throw unknown(text);
  return Buffer.from(address.value.toString(16).padStart(address.version === 4 ? 8 : 32, '0'), 'hex');
}

function hardwareBytes(text: string): Buffer {
  return Buffer.from(text.replaceAll(':', ''), 'hex');
}
