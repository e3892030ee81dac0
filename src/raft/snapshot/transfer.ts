/**
 * Transfers snapshots between members in chunks, with a sliding window and go-back-N retransmission.
 *
 * Invariants:
 * - There is at most one transfer per peer.
 * - A receiver accepts chunks only in order, and acknowledges with the next chunk that it expects.
 * - The core sees the snapshot message only after the whole state has arrived.
 * - A sender that gets no acknowledgement for too long reports failure, and the core starts over.
 */
import { encodeAck, encodeChunk, type SnapshotAck, type SnapshotChunk } from '../transport/codec.ts';
import type { Message } from '../core/types.ts';
import { chunkCount, type RaftStorage, SNAPSHOT_CHUNK_BYTES } from '../storage/interface.ts';

/** Limits of a snapshot transfer. */
export const snapshotTransferLimits = {
  /** Unacknowledged chunks in flight. */
  windowChunks: 4,
  /** The largest state that a receiver accepts. */
  stateBytes: 1024 * 1024 * 1024,
  /** Election timeouts without an acknowledgement before a transfer fails. */
  quietRounds: 10,
} as const;

interface Sending {
  readonly message: Message;
  chunks: number;
  bytes: number;
  /** The next chunk that the receiver expects. */
  acked: number;
  /** The next chunk to send. */
  next: number;
  quietTicks: number;
  quietRounds: number;
  pumping: boolean;
}

/** Called with the result of a transfer. */
export type TransferEnd = (to: number, outcome: 'sent' | 'failed') => void;

/** The sending side, for all peers. */
export class SnapshotSender {
  readonly #storage: RaftStorage;
  readonly #send: (to: number, frame: Uint8Array) => void;
  readonly #onEnd: TransferEnd;
  readonly #sending = new Map<number, Sending>();

  constructor(storage: RaftStorage, send: (to: number, frame: Uint8Array) => void, onEnd: TransferEnd) {
    this.#storage = storage;
    this.#send = send;
    this.#onEnd = onEnd;
  }

  /** Starts sending the snapshot in `message`, replacing any earlier transfer to the same member. */
  start(message: Message): void {
    const sending: Sending = {
      message,
      chunks: -1,
      bytes: 0,
      acked: 0,
      next: 0,
      quietTicks: 0,
      quietRounds: 0,
      pumping: false,
    };
    this.#sending.set(message.to, sending);
    void this.#pump(sending);
  }

  onAck(ack: SnapshotAck): void {
    const sending = this.#sending.get(ack.from);
    const snapshot = sending?.message.snapshot;
    if (sending === undefined || snapshot?.index !== ack.index || snapshot.term !== ack.term) return;
    sending.quietTicks = 0;
    sending.quietRounds = 0;
    if (sending.chunks >= 0 && ack.next >= sending.chunks) {
      this.#finish(sending, 'sent');
      return;
    }
    // A lower acknowledgement means that the receiver restarted and lost its chunks.
    if (ack.next < sending.acked) sending.next = ack.next;
    sending.acked = ack.next;
    sending.next = Math.max(sending.next, ack.next);
    void this.#pump(sending);
  }

  /**
   * Retransmits after `maxTicks` without an acknowledgement, and fails the transfer after `quietRounds` such timeouts.
   */
  tick(maxTicks: number): void {
    for (const sending of this.#sending.values()) {
      sending.quietTicks++;
      if (sending.quietTicks < maxTicks) continue;
      sending.quietTicks = 0;
      sending.quietRounds++;
      sending.next = sending.acked;
      if (sending.quietRounds >= snapshotTransferLimits.quietRounds) this.#finish(sending, 'failed');
      else void this.#pump(sending);
    }
  }

  /** Drops every transfer without reporting it, for when this member stops leading. */
  stopAll(): void {
    this.#sending.clear();
  }

  async #pump(sending: Sending): Promise<void> {
    if (sending.pumping) return;
    sending.pumping = true;
    try {
      await this.#sendWindow(sending);
    } catch {
      // A read error fails only this transfer. A broken disk is detected at the next write.
      this.#finish(sending, 'failed');
    } finally {
      sending.pumping = false;
    }
  }

  async #sendWindow(sending: Sending): Promise<void> {
    const { snapshot, to } = sending.message;
    if (snapshot === null) return;
    const { index, term } = snapshot;
    if (sending.chunks < 0) {
      const size = await this.#storage.snapshotSize(index, term);
      if (size === null) {
        this.#finish(sending, 'failed');
        return;
      }
      sending.chunks = size.chunks;
      sending.bytes = size.bytes;
    }
    const { message, chunks, bytes } = sending;
    while (sending.next < chunks && sending.next < sending.acked + snapshotTransferLimits.windowChunks) {
      const chunk = sending.next++;
      const payload = await this.#storage.readSnapshotChunk(index, term, chunk);
      if (this.#sending.get(to) !== sending) return;
      if (payload === null) {
        this.#finish(sending, 'failed');
        return;
      }
      this.#send(to, encodeChunk({ message, chunk, chunks, bytes, payload }));
    }
  }

  #finish(sending: Sending, outcome: 'sent' | 'failed'): void {
    const { to } = sending.message;
    if (this.#sending.get(to) !== sending) return;
    this.#sending.delete(to);
    this.#onEnd(to, outcome);
  }
}

/** The receiving side, which assembles one snapshot at a time. */
export class SnapshotReceiver {
  readonly #self: number;
  readonly #reply: (to: number, frame: Uint8Array) => void;
  #index = 0;
  #term = 0;
  #chunks = 0;
  #next = 0;
  #state: Uint8Array = new Uint8Array(0);

  constructor(self: number, reply: (to: number, frame: Uint8Array) => void) {
    this.#self = self;
    this.#reply = reply;
  }

  /** Returns the whole state after its last chunk, otherwise null. If not `needed`, acknowledges all chunks at once. */
  onChunk(received: SnapshotChunk, needed: boolean): Uint8Array | null {
    const { message, chunk, chunks, bytes, payload } = received;
    const { snapshot } = message;
    if (snapshot === null || bytes > snapshotTransferLimits.stateBytes || chunks !== chunkCount(bytes))
      return null;
    if (!needed) {
      this.#ack(message.from, snapshot.index, snapshot.term, chunks);
      return null;
    }
    if (snapshot.index !== this.#index || snapshot.term !== this.#term) {
      this.#index = snapshot.index;
      this.#term = snapshot.term;
      this.#chunks = chunks;
      this.#next = 0;
      this.#state = new Uint8Array(bytes);
    }
    const isExpected = chunk === this.#next && chunks === this.#chunks && bytes === this.#state.length;
    const at = chunk * SNAPSHOT_CHUNK_BYTES;
    if (isExpected && payload.length === Math.min(SNAPSHOT_CHUNK_BYTES, bytes - at)) {
      this.#state.set(payload, at);
      this.#next++;
    }
    this.#ack(message.from, snapshot.index, snapshot.term, this.#next);
    if (!isExpected || this.#next < this.#chunks) return null;
    const state = this.#state;
    this.#index = 0;
    this.#state = new Uint8Array(0);
    return state;
  }

  #ack(to: number, index: number, term: number, next: number): void {
    this.#reply(to, encodeAck({ from: this.#self, to, index, term, next }));
  }
}
