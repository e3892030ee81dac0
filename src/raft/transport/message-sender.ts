/**
 * Messages of the core on their way out: encoded, and handed to the transport in one batch a receiver.
 *
 * Invariants: a batch keeps the core's order; what a later message of it says as well is left out; a snapshot message
 * becomes a transfer; a receiver that may not know how to answer is told the members' addresses first.
 */
import { encodePeerAddressList, encodeMessage } from './codec.ts';
import type { Member } from '../core/member.ts';
import type { Message } from '../core/types.ts';
import type { MemberTable } from '../members.ts';
import type { SnapshotSender } from '../snapshot/transfer.ts';
import type { RaftTransport } from '../types.ts';

/** Hands frames for `to` to the transport; without an address they are lost, like any message may be. */
export function transmit(
  transport: RaftTransport,
  members: MemberTable,
  to: number,
  frames: readonly Uint8Array[],
): void {
  const member = members.contact(to);
  if (member !== null) transport.send(member, frames);
}

/**
 * The messages without those that a later one makes superfluous: appends that only tell how far the log is committed,
 * and acknowledgements of less. The core says both for each message it takes, and it takes many in a turn.
 */
export function withoutCovered(messages: readonly Message[]): readonly Message[] {
  const later = { append: new Map<number, Message>(), 'append-response': new Map<number, Message>() };
  const kept: Message[] = [];
  for (const sent of messages.toReversed()) {
    const { type, to, term } = sent;
    if (type === 'append' || type === 'append-response') {
      const next = later[type].get(to);
      const says =
        type === 'append' ? sent.entries.length > 0 : sent.reject || sent.index > (next?.index ?? 0);
      if (next !== undefined && next.term === term && !next.reject && !says) continue;
      later[type].set(to, sent);
    }
    kept.push(sent);
  }
  return kept.reverse();
}

/** The outgoing mail of one node. */
export class MessageSender {
  readonly #state: Readonly<Member>;
  readonly #members: MemberTable;
  readonly #transport: RaftTransport;
  readonly #sender: SnapshotSender;

  constructor(
    state: Readonly<Member>,
    members: MemberTable,
    transport: RaftTransport,
    sender: SnapshotSender,
  ) {
    this.#state = state;
    this.#members = members;
    this.#transport = transport;
    this.#sender = sender;
  }

  /** Sends messages for peers. */
  post(messages: readonly Message[]): void {
    const outbox = new Map<number, Uint8Array[]>();
    for (const sent of withoutCovered(messages)) {
      if (sent.type === 'snapshot') {
        this.#sender.start(sent);
        continue;
      }
      let frames = outbox.get(sent.to);
      if (frames === undefined) {
        frames = this.#needsContacts(sent) ? [this.#contactList(sent.to)] : [];
        outbox.set(sent.to, frames);
      }
      frames.push(encodeMessage(sent));
    }
    for (const [to, frames] of outbox) transmit(this.#transport, this.#members, to, frames);
  }

  /** Who lacks a change of the group cannot know from its own log where the sender is: a joiner, or who was away. */
  #needsContacts(sent: Message): boolean {
    if (sent.type === 'vote' || sent.type === 'pre-vote') return true;
    const match = this.#state.replicas.get(sent.to)?.matchIndex;
    return match !== undefined && match < this.#members.index;
  }

  #contactList(to: number): Uint8Array {
    return encodePeerAddressList({ to, index: this.#members.index, contacts: this.#members.list });
  }
}
