/**
 * The node id and address of each Raft member. They travel in the `context` of configuration changes and the `data` of
 * snapshots, so every member that knows a configuration also knows its addresses.
 */
import { SwarmdError } from '../base/errors.ts';
import type { ConfigChange } from './core/membership.ts';
import type { ConfigState } from './core/types.ts';
import type { RaftMember } from './types.ts';

/** How to reach a member. */
export interface PeerAddress extends Pick<RaftMember, 'id' | 'nodeId' | 'address'> {
  /** Set if the member was force-removed; its messages are ignored from then on. */
  readonly expelled?: true;
}

const MEMBER_ID_MAX = 2 ** 48 - 1;

/** Whether `id` is a valid member id: a positive integer of at most 48 bits. */
export function isMemberId(id: unknown): id is number {
  return typeof id === 'number' && Number.isInteger(id) && id > 0 && id <= MEMBER_ID_MAX;
}

export function encodePeerAddresses(contacts: readonly PeerAddress[]): Uint8Array {
  const rows = contacts.map(({ id, nodeId, address, expelled }) =>
    expelled === true ? { id, nodeId, address, expelled } : { id, nodeId, address },
  );
  return new TextEncoder().encode(JSON.stringify(rows));
}

/** Decodes the output of {@link encodePeerAddresses}; null for malformed input. */
export function parsePeerAddresses(bytes: Uint8Array): readonly PeerAddress[] | null {
  try {
    const rows = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes)) as unknown;
    return Array.isArray(rows) && rows.every(isContact) ? rows : null;
  } catch {
    return null;
  }
}

/** Decodes stored addresses; throws CORRUPT for malformed input. */
export function decodePeerAddresses(bytes: Uint8Array): readonly PeerAddress[] {
  if (bytes.length === 0) return [];
  const contacts = parsePeerAddresses(bytes);
  if (contacts !== null) return contacts;
  throw new SwarmdError(
    'CORRUPT',
    'the member list in the raft log cannot be read; remove this manager from the cluster and join again',
  );
}

function isContact(row: unknown): row is PeerAddress {
  if (typeof row !== 'object' || row === null) return false;
  const { id, nodeId, address, expelled } = row as Record<string, unknown>;
  if (expelled !== undefined && expelled !== true) return false;
  return isMemberId(id) && typeof nodeId === 'string' && typeof address === 'string';
}

/** The members of the current configuration and their addresses. */
export class MemberTable {
  #contacts = new Map<number, PeerAddress>();
  readonly #expelled = new Map<number, PeerAddress>();
  #expelledIds: readonly number[] = [];
  /** Addresses that members have announced and that may not be in the log yet. */
  readonly #moved = new Map<number, string>();
  /** Index of the last configuration change or snapshot that the table reflects. */
  #index = 0;
  /** Addresses from a leader or candidate with a newer configuration, used until the local log catches up. */
  #learned: { readonly index: number; readonly contacts: ReadonlyMap<number, PeerAddress> } | null = null;
  #config: ConfigState;
  #list: readonly RaftMember[] = [];
  #reach: readonly RaftMember[] = [];

  constructor(config: ConfigState, contacts: readonly PeerAddress[]) {
    this.#config = config;
    this.#record(contacts);
    this.#rebuild();
  }

  /** All members in ascending id order, with their logged addresses. The array is replaced only on a change. */
  get list(): readonly RaftMember[] {
    return this.#list;
  }

  /** Like {@link list}, but with the most recent known addresses. */
  get reach(): readonly RaftMember[] {
    return this.#reach;
  }

  get config(): ConfigState {
    return this.#config;
  }

  /** Index of the last configuration change or snapshot that the table reflects; 0 before the first. */
  get index(): number {
    return this.#index;
  }

  get(id: number): RaftMember | null {
    return this.#list.find((member) => member.id === id) ?? null;
  }

  /** The most recent address of `id`. It outlives the member's removal, since messages may still be in flight. */
  contact(id: number): RaftMember | null {
    const known = this.#learned?.contacts.get(id) ?? this.#contacts.get(id);
    if (known === undefined) return null;
    const { nodeId } = known;
    const address = this.#moved.get(id) ?? known.address;
    return { id, nodeId, address, voter: this.get(id)?.voter ?? false };
  }

  /** Whether `id` was force-removed. */
  isExpelled(id: number): boolean {
    return this.#expelled.has(id);
  }

  /** The ids of force-removed members, in ascending order. */
  get expelled(): readonly number[] {
    return this.#expelledIds;
  }

  /** Records an announced address, which holds until the log sets that member's address. */
  moved(id: number, address: string): void {
    if (!this.#contacts.has(id)) return;
    this.#moved.set(id, address);
    this.#rebuildReach();
  }

  /**
   * Records another member's addresses as of `index`. They take precedence while they are newer than the local log: the
   * missing entries may change the leader's address, and could not be acknowledged at the old one.
   */
  learn(contacts: readonly PeerAddress[], index: number): void {
    if (index <= Math.max(this.#index, this.#learned?.index ?? 0)) return;
    const rows = contacts.filter(({ id }) => !this.#expelled.has(id));
    const named = rows.map(({ id, nodeId, address }) => [id, { id, nodeId, address }] as const);
    this.#learned = { index, contacts: new Map(named) };
    this.#rebuildReach();
  }

  /** Records the change applied at `index` and the resulting configuration. */
  apply(change: ConfigChange, config: ConfigState, index: number): void {
    this.#record(decodePeerAddresses(change.context));
    this.#setConfig(config, index);
  }

  /** Replaces the table with the one in the snapshot at `index`. */
  restore(config: ConfigState, data: Uint8Array, index: number): void {
    this.#contacts = new Map();
    this.#record(decodePeerAddresses(data));
    this.#setConfig(config, index);
  }

  #setConfig(config: ConfigState, index: number): void {
    this.#config = config;
    this.#index = index;
    if (this.#learned !== null && this.#learned.index <= index) this.#learned = null;
    this.#rebuild();
  }

  /** Encodes the current and the force-removed members for a snapshot. */
  encode(): Uint8Array {
    return encodePeerAddresses([
      ...this.#list,
      ...this.expelled.map((id) => this.#expelled.get(id) as PeerAddress),
    ]);
  }

  #record(contacts: readonly PeerAddress[]): void {
    for (const contact of contacts) {
      this.#moved.delete(contact.id);
      if (contact.expelled === true) {
        this.#expelled.set(contact.id, contact);
        this.#contacts.delete(contact.id);
        this.#expelledIds = [...this.#expelled.keys()].sort((a, b) => a - b);
      } else {
        this.#contacts.set(contact.id, contact);
      }
    }
  }

  #rebuild(): void {
    const { voters, votersOutgoing, learners, learnersNext } = this.#config;
    const ids = new Set([...voters, ...votersOutgoing, ...learners, ...learnersNext]);
    this.#list = [...ids]
      .sort((a, b) => a - b)
      .map((id) => ({
        id,
        nodeId: this.#contacts.get(id)?.nodeId ?? '',
        address: this.#contacts.get(id)?.address ?? '',
        voter: voters.includes(id) || votersOutgoing.includes(id),
      }));
    this.#rebuildReach();
  }

  #rebuildReach(): void {
    this.#reach = this.#list.map((member) => this.contact(member.id) ?? member);
  }
}
