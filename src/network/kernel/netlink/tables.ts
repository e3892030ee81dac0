/**
 * Gives the kernel many chains and elements at once, in its own form: `nft` takes the same as text four times slower.
 *
 * Invariants: chains come before anything refers to them, so no packet meets them half loaded; elements, which are met at
 * once, come in one transaction, and only when nothing else of the table is left to change.
 *
 * @see linux/include/uapi/linux/netfilter/nf_tables.h, and what `nft --debug=mnl` shows for such a table
 */
import { setImmediate } from 'node:timers/promises';
import { parseIpAddress } from '../../../model/network/ip-address.ts';
import { loadLibc } from '../../../system/libc.ts';
import {
  NETLINK_NETFILTER,
  NetlinkSocket,
  NetlinkWriter,
  NLM_F_APPEND,
  NLM_F_CREATE,
  NLM_F_EXCL,
} from '../../../system/netlink.ts';
import { type ElementChange, elementChanges, type NftChain, type NftTable } from '../../plan/nft.ts';

/** Fewer are not worth it. */
const CHAINS_MIN = 50;
const ELEMENTS_MIN = 50;
/** More do not fit into one attribute. */
const ADDRESSES_MAX = 1_000;
/** A list of this size surely fits into one attribute. */
const LIST_BYTES = 32_768;
/** Chains are sent once they have this size: the event loop turns in between. */
const PART_BYTES = 65_536;

const [BATCH_BEGIN, BATCH_END] = [0x10, 0x11];
const [NEWTABLE, NEWCHAIN, NEWRULE, NEWSET, NEWSETELEM, DELSETELEM] = [
  0x0a00, 0x0a03, 0x0a06, 0x0a09, 0x0a0c, 0x0a0e,
];
const FAMILY = { ip: 2, ip6: 10, bridge: 7 } as const;
/** Anonymous, constant, a map: it lives and ends with its rule. */
const MAP_OF_A_RULE = 0x1 | 0x2 | 0x8;
/** How `nft` numbers its types. */
const [INTEGER, ADDRESS] = [4, { ip: 7, ip6: 8, bridge: 0 }];
/** Tells `nft` how to show the elements: numbers are in the order of this machine, addresses in that of the network. */
const SHOWN = Buffer.from('000401000000010402000000060400000000', 'hex');
/** Forms of lists that are kept; others are written anew. */
const BLANKS_MAX = 256;
const IP_PROTOCOLS = { tcp: 6, udp: 17, sctp: 132 } as const;
const NFT_GOTO = 0xfffffffc;
const [DOT, ZERO] = ['.'.charCodeAt(0), '0'.charCodeAt(0)];

/** How far a table came. */
export interface Loaded {
  /** What is in the kernel now; null: no table, or one of unknown content. */
  readonly table: NftTable | null;
  readonly transactions: number;
}

/**
 * Brings the table, which is `current` now, closer to `wanted`; null: it must not exist yet. What is left is for `nft`:
 * everything, where the kernel does not take it from us. Never rejects.
 */
export async function loadMuch(wanted: NftTable, current: NftTable | null): Promise<Loaded> {
  const fresh = [...wanted.chains].filter(
    ([name, { turns = [] }]) =>
      turns.length > 0 && turns.length <= ADDRESSES_MAX && current?.chains.has(name) !== true,
  );
  let table = current;
  let transactions = 0;
  const library = loadLibc();
  const writer = new NetlinkWriter();
  let socket: NetlinkSocket | null = null;
  try {
    for (let at = fresh.length < CHAINS_MIN ? fresh.length : 0; library !== null && at < fresh.length; ) {
      const part = new Batch(wanted, writer);
      if (table === null) part.table();
      const chains = new Map<string, NftChain>(table?.chains);
      for (; at < fresh.length && part.length < PART_BYTES; at++) {
        const [name, chain] = fresh[at] as [string, NftChain];
        part.chain(name, chain.turns ?? []);
        chains.set(name, chain);
      }
      socket ??= new NetlinkSocket(library, NETLINK_NETFILTER);
      socket.transact(part.end());
      table = { ...wanted, sets: table?.sets ?? new Map(), chains };
      transactions += 1;
      await setImmediate();
    }
    const changes = table === null ? null : elementChanges(table, wanted);
    const count = changes?.reduce((sum, { gone, come }) => sum + gone.length + come.length, 0) ?? 0;
    if (library !== null && changes !== null && count >= ELEMENTS_MIN) {
      const whole = new Batch(wanted, writer);
      for (const change of changes) whole.elements(change);
      socket ??= new NetlinkSocket(library, NETLINK_NETFILTER);
      socket.transact(whole.end());
      table = wanted;
      transactions += 1;
    }
  } catch {
    // A table that a former process left is replaced whole; what the kernel wants in another form it gets from `nft`.
  } finally {
    socket?.close();
  }
  return { table, transactions };
}

/** One transaction for one table. */
class Batch {
  readonly #writer: NetlinkWriter;
  readonly #family: NftTable['family'];
  readonly #table: string;
  readonly #header: Buffer;

  /** Takes over the memory of `writer`. */
  constructor({ family, name }: NftTable, writer: NetlinkWriter) {
    this.#family = family;
    this.#table = name;
    this.#header = Buffer.from([FAMILY[family], 0, 0, 0]);
    // Of the subsystem nftables.
    this.#writer = writer.clear().message(BATCH_BEGIN, 0, Buffer.from([0, 0, 0, 10]));
  }

  get length(): number {
    return this.#writer.length;
  }

  end(): Buffer {
    return this.#writer.message(BATCH_END, 0, Buffer.from([0, 0, 0, 10])).bytes;
  }

  /** Makes the table, which must not exist. */
  table(): void {
    this.#message(NEWTABLE, NLM_F_CREATE | NLM_F_EXCL);
  }

  /** `dnat to numgen inc mod N map { 0 : address, ... }` */
  chain(name: string, addresses: readonly string[]): void {
    const set = `__${name}`;
    const size = addresses.length;
    this.#message(NEWCHAIN, NLM_F_CREATE).text(3, name);
    this.#message(NEWSET, NLM_F_CREATE)
      .text(2, set)
      .u32be(3, MAP_OF_A_RULE)
      .u32be(4, INTEGER)
      .u32be(5, 4)
      .u32be(6, ADDRESS[this.#family])
      .u32be(7, this.#family === 'ip' ? 4 : 16)
      .u32be(10, 1)
      .nest(9, (description) => description.u32be(1, size))
      .bytesOf(13, SHOWN);
    this.#message(NEWSETELEM, NLM_F_CREATE)
      .text(2, set)
      .bytesOf(3, choices(addresses, this.#family === 'ip' ? 4 : 16));
    this.#message(NEWRULE, NLM_F_CREATE | NLM_F_APPEND)
      .text(2, name)
      .nest(4, (rule) => {
        expression(rule, 'numgen', () => rule.u32be(1, 1).u32be(2, size).u32be(3, 0).u32be(4, 0));
        expression(rule, 'lookup', () => rule.u32be(2, 1).u32be(3, 1).text(1, set));
        expression(rule, 'nat', () => rule.u32be(1, 1).u32be(2, FAMILY[this.#family]).u32be(3, 1));
      });
  }

  /** Throws where the set is of a kind that is left to `nft`. */
  elements({ name, set, gone, come }: ElementChange): void {
    const [type = '', flags] = set.options;
    const [, keys = '', value = ''] = /^type ([^:]*?)(?: : (\w+))?$/.exec(type) ?? [];
    if (keys === '' || flags !== undefined || !['', 'verdict'].includes(value))
      throw new Error(`${type} is left`);
    const types = keys.split(' . ');
    const key = (element: NetlinkWriter, text: string): void => {
      const parts = types.length === 1 ? [text] : text.split(' . ');
      element.nest(1, () =>
        element.bytesOf(1, ...parts.map((part, index) => valueBytes(types[index], part))),
      );
    };
    this.#list(DELSETELEM, name, gone, key);
    this.#list(NEWSETELEM, name, come, (element, text) => {
      key(element, text);
      const chain = /^goto (\w+)$/.exec(set.elements.get(text) ?? '')?.[1];
      if ((chain === undefined) !== (value === '')) throw new Error(`${text} is left`);
      if (chain === undefined) return;
      element.nest(2, () => element.nest(2, () => element.u32be(1, NFT_GOTO).text(2, chain)));
    });
  }

  /** Elements of a set, in as many messages as their attributes need. */
  #list(
    type: number,
    set: string,
    items: readonly string[],
    fill: (element: NetlinkWriter, item: string, index: number) => void,
  ): void {
    for (let at = 0; at < items.length; ) {
      const message = this.#message(type, type === NEWSETELEM ? NLM_F_CREATE : 0).text(2, set);
      const end = message.length + LIST_BYTES;
      message.nest(3, () => {
        for (; at < items.length && message.length < end; at++) {
          message.nest(1, () => fill(message, items[at] as string, at));
        }
      });
    }
  }

  /** Each begins with the name of the table. */
  #message(type: number, flags: number): NetlinkWriter {
    return this.#writer.message(type, flags, this.#header).text(1, this.#table);
  }
}

function expression(rule: NetlinkWriter, name: string, fill: () => void): void {
  rule.nest(1, () => rule.text(1, name).nest(2, fill));
}

const blankChoices = new Map<string, Buffer>();

/**
 * The elements `0 : address, ...` of a map. Most services have as many tasks as others: but for the addresses, what was
 * written once is copied.
 */
function choices(addresses: readonly string[], addressBytes: 4 | 16): Buffer {
  const key = `${addressBytes} ${addresses.length}`;
  let blank = blankChoices.get(key);
  if (blank === undefined) {
    const writer = new NetlinkWriter();
    for (const index of addresses.keys()) {
      writer.nest(1, () => {
        writer.nest(1, () => writer.u32(1, index));
        writer.nest(2, () => writer.bytesOf(1, new Uint8Array(addressBytes)));
      });
    }
    blank = writer.bytes;
    if (blankChoices.size < BLANKS_MAX) blankChoices.set(key, blank);
  }
  const written = Buffer.from(blank);
  const each = blank.length / addresses.length;
  for (let i = 0; i < addresses.length; i++) {
    putAddress(written, (i + 1) * each - addressBytes, addresses[i] as string);
  }
  return written;
}

/** Writes an address as it is in packets. The place must be zero. */
function putAddress(into: Uint8Array, at: number, text: string): void {
  if (text.includes(':')) {
    const digits = (parseIpAddress(text)?.value ?? 0n).toString(16).padStart(32, '0');
    into.set(Buffer.from(digits, 'hex'), at);
    return;
  }
  let octet = 0;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code !== DOT) octet = 10 * octet + code - ZERO;
    else {
      into[at++] = octet;
      octet = 0;
    }
  }
  into[at] = octet;
}

/** A value as it is in packets. Short ones occur only in concatenations, which pad each part to four bytes. */
function valueBytes(type: string | undefined, text: string): Uint8Array {
  switch (type) {
    case 'ipv4_addr':
    case 'ipv6_addr': {
      const address = new Uint8Array(type === 'ipv4_addr' ? 4 : 16);
      putAddress(address, 0, text);
      return address;
    }
    case 'ifname': {
      const name = Buffer.alloc(16);
      name.write(text.slice(1, -1));
      return name;
    }
    case 'inet_proto':
      return Uint8Array.of(IP_PROTOCOLS[text as keyof typeof IP_PROTOCOLS], 0, 0, 0);
    case 'inet_service':
      return Uint8Array.of(Number(text) >> 8, Number(text) & 0xff, 0, 0);
    default:
      throw new Error(`${type} is left`);
  }
}
