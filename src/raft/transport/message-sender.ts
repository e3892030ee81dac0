/**
 * Encodes the core's messages and passes them to the transport, in one batch per recipient.
 *
 * A batch keeps the core's order and omits redundant messages. A snapshot message starts a transfer. A recipient that
 * may not know the sender's address gets the address list first.
 *
 * An append that only announces a commit waits briefly, since the next append announces it too. Any other message takes
 * it along, so the order holds and no read waits for it.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { encodePeerAddressList, encodeMessage } from './codec.ts';
import type { Member } from '../core/member.ts';
import type { Message } from '../core/types.ts';
import type { MemberTable } from '../members.ts';
import type { SnapshotSender } from '../snapshot/transfer.ts';
import type { RaftTransport } from '../types.ts';

/** How long the announcement of a commit may wait for another message. */
export const COMMIT_WAIT_MS = 5;

/** Sends frames to `to`. They are dropped if its address is unknown, which Raft tolerates like any loss. */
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
 * Drops messages that a later one makes redundant: appends that carry only a commit index, and acknowledgements of a
 * lower index. The core emits these for each message that it handles, and it handles many per iteration.
 */
export function withoutCovered(messages: readonly Message[]): readonly Message[] {
  const later = { append: new Map<number, Message>(), 'append-response': new Map<number, Message>() };
  const kept: Message[] = [];
  for (const sent of messages.toReversed()) {
    const { type, to, term } = sent;
    if (type === 'append' || type === 'append-response') {
      const next = later[type].get(to);
      const isEssential =
        type === 'append' ? sent.entries.length > 0 : sent.reject || sent.index > (next?.index ?? 0);
      if (next !== undefined && next.term === term && !next.reject && !isEssential) continue;
      later[type].set(to, sent);
    }
    kept.push(sent);
  }
  return kept.reverse();
}

export class MessageSender {
  readonly #state: Readonly<Member>;
  readonly #members: MemberTable;
  readonly #transport: RaftTransport;
  readonly #sender: SnapshotSender;
  readonly #clock: Clock;
  #waiting: readonly Message[] = [];
  #timer: Timer | null = null;

  constructor(
    state: Readonly<Member>,
    members: MemberTable,
    transport: RaftTransport,
    sender: SnapshotSender,
    clock: Clock,
  ) {
    this.#state = state;
    this.#members = members;
    this.#transport = transport;
    this.#sender = sender;
    this.#clock = clock;
  }

  post(messages: readonly Message[]): void {
    if (messages.length === 0) return;
    this.#waiting = withoutCovered([...this.#waiting, ...messages]);
    if (!this.#waiting.every((sent) => this.#mayWait(sent))) return this.flush();
    this.#timer ??= this.#clock.setTimer(COMMIT_WAIT_MS, () => this.flush());
  }

  /** Sends the messages that wait. */
  flush(): void {
    const messages = this.#waiting;
    this.discard();
    const outbox = new Map<number, Uint8Array[]>();
    for (const sent of messages) {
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

  /** Drops the messages that wait. */
  discard(): void {
    this.#waiting = [];
    this.#timer?.cancel();
    this.#timer = null;
  }

  /** A probe may not wait, nor may the commit of a configuration change: a removed member is soon out of reach. */
  #mayWait({ type, entries, to }: Message): boolean {
    const { roleState, log, replicas } = this.#state;
    if (type !== 'append' || entries.length > 0 || roleState.kind !== 'leader') return false;
    return replicas.get(to)?.mode.kind === 'streaming' && roleState.configBarrier <= log.applied;
  }

  /** A new or lagging member may lack the configuration change that holds the sender's address. */
  #needsContacts(sent: Message): boolean {
    if (sent.type === 'vote' || sent.type === 'pre-vote') return true;
    const { roleState, replicas, config } = this.#state;
    const replica = replicas.get(sent.to);
    if (replica === undefined || roleState.kind !== 'leader') return false;
    // A silent member may have been put back to a disk from before this leader joined.
    const isSilent = !replica.active && roleState.ticksSinceCheck > config.electionTicks / 2;
    return replica.matchIndex < this.#members.index || (isSilent && sent.type === 'heartbeat');
  }

  #contactList(to: number): Uint8Array {
    return encodePeerAddressList({ to, index: this.#members.index, contacts: this.#members.list });
  }
}
