/**
 * One open connection: a WebSocket over mutual TLS that multiplexes calls, streams and notifications in both
 * directions. It owns the socket, the pings and the call and stream tables.
 *
 * Invariants:
 * - No input from the peer can throw out of this class. A protocol violation closes only this connection.
 * - On close, every call and stream fails with UNAVAILABLE; `closed` resolves after the socket has closed.
 */
import type { Socket } from 'node:net';
import type { WebSocket } from 'ws';
import { earliestMs, timesOf } from '../base/steady-time.ts';
import type { Clock, Timer } from '../base/clock.ts';
import { errorMessage, SwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { type CallLink, IncomingCalls, OutgoingCalls } from './calls.ts';
import type { RpcCounters } from './counters.ts';
import {
  sliceRecord,
  decodeRecord,
  type EncodedRecord,
  encodeRecord,
  isMethodName,
  type RpcRecord,
} from './frame.ts';
import { anonymousLimits, batchBytes, type RpcLimits } from './limits.ts';
import { SendQueue } from './send-queue.ts';
import { type StreamTableLink, StreamTable } from './streams.ts';
import type { SharedTimer } from './shared-timer.ts';
import type {
  PeerIdentity,
  RpcCallOptions,
  RpcConnection,
  RpcContext,
  RpcHandlers,
  RpcStream,
} from './types.ts';
import { enableTcpKeepalive } from './tcp-keepalive.ts';
import { escalateAssertion } from './wire-error.ts';

export interface PeerConnectionOptions {
  readonly socket: WebSocket;
  /** The socket underneath the WebSocket. */
  readonly transport: Socket;
  /** Which end of the TLS connection this is. */
  readonly side: 'client' | 'server';
  readonly peer: PeerIdentity | null;
  /** Whether the client presented no certificate. The server then applies `anonymousLimits`. */
  readonly anonymousClient: boolean;
  readonly remoteAddress: string;
  readonly handlers: RpcHandlers;
  readonly clock: Clock;
  /** Fires every `pingIntervalMs`. */
  readonly ticks: SharedTimer;
  readonly log: Logger;
  readonly limits: RpcLimits;
  readonly counters: RpcCounters;
}

const closeNormal = 1000;
const closeProtocol = 1002;
/** Maximum length of the reason in a WebSocket close frame. */
const closeReasonBytesMax = 123;

let lastConnectionId = 0;

/** The largest WebSocket frame to accept for a given message size limit. */
export function frameBytesMax(messageBytesMax: number): number {
  return Math.max(messageBytesMax + 16, batchBytes);
}

/** One end of an open connection. */
export class PeerConnection implements RpcConnection {
  readonly id: number;
  readonly peer: PeerIdentity | null;
  readonly remoteAddress: string;
  readonly closed: Promise<string>;
  readonly #options: PeerConnectionOptions;
  readonly #log: Logger;
  readonly #peerName: string;
  readonly #receiveBytesMax: number;
  readonly #sendMessageBytesMax: number;
  readonly #sendQueue: SendQueue;
  readonly #outgoing: OutgoingCalls;
  readonly #incoming: IncomingCalls;
  readonly #streams: StreamTable;
  readonly #notifyContext: RpcContext;
  readonly #closedAbort = new AbortController();
  #resolveClosed: (reason: string) => void = () => {};
  #closing: { readonly reason: string; readonly error: SwarmdError } | null = null;
  #stopKeepalive: () => void;
  #closeTimer: Timer | null = null;
  #pingTimeoutMs: number | undefined;
  #silentTicks = 0;
  #bytesRead = 0;

  constructor(options: PeerConnectionOptions) {
    const { limits, peer, remoteAddress, anonymousClient, side } = options;
    this.id = ++lastConnectionId;
    this.peer = peer;
    this.remoteAddress = remoteAddress;
    this.#options = options;
    this.#peerName =
      peer === null
        ? `a joining node at ${remoteAddress}`
        : `${peer.role} ${peer.nodeId} at ${remoteAddress}`;
    this.#log = options.log.child({ connection: this.id, peer: peer?.nodeId ?? null, remoteAddress });
    this.closed = new Promise((resolve) => {
      this.#resolveClosed = resolve;
    });
    const restricted = Math.min(anonymousLimits.messageBytesMax, limits.messageBytesMax);
    this.#receiveBytesMax = anonymousClient && side === 'server' ? restricted : limits.messageBytesMax;
    this.#sendMessageBytesMax = anonymousClient && side === 'client' ? restricted : limits.messageBytesMax;
    this.#sendQueue = new SendQueue(
      (frame, done) => options.socket.send(frame, { binary: true }, done),
      () => this.#streams.pump(),
    );
    const isServingAnonymous = anonymousClient && side === 'server';
    const callLink = this.#callLink(isServingAnonymous);
    this.#outgoing = new OutgoingCalls(this.#callLink(false));
    this.#incoming = new IncomingCalls(callLink, options.handlers.calls, this);
    const streamLink = this.#streamLink(isServingAnonymous);
    this.#streams = new StreamTable(streamLink, options.handlers.streams, this, side === 'client');
    this.#notifyContext = { connection: this, signal: this.#closedAbort.signal };
    this.#listen();
    this.#stopKeepalive = options.ticks.subscribe(() => this.#onKeepalive());
  }

  #callLink(restricted: boolean): CallLink {
    const { clock, limits } = this.#options;
    return {
      clock,
      log: this.#log,
      peerName: this.#peerName,
      callsInFlightMax: restricted ? anonymousLimits.callsInFlightMax : limits.callsInFlightMax,
      sendMessageBytesMax: this.#sendMessageBytesMax,
      sendBytesMax: limits.sendBytesMax,
      isFull: () => this.#sendQueue.unsentBytes >= limits.sendBytesMax,
      post: (record) => this.#post(record),
    };
  }

  #streamLink(restricted: boolean): StreamTableLink {
    const { limits } = this.#options;
    return {
      log: this.#log,
      peerName: this.#peerName,
      limits,
      acceptMax: restricted ? anonymousLimits.streamsOpenMax : limits.streamsOpenMax,
      sendMessageBytesMax: this.#sendMessageBytesMax,
      isBusy: () => this.#sendQueue.unsentBytes >= limits.streamSendBytes,
      post: (record) => this.#post(record),
      onViolation: (what) => this.#onViolation(what),
    };
  }

  async call(method: string, params: unknown, options: RpcCallOptions): Promise<unknown> {
    if (this.#closing !== null) throw this.#closing.error;
    return this.#outgoing.call(method, params, options);
  }

  openStream(method: string, params: unknown, options: { readonly signal: AbortSignal }): RpcStream {
    return this.#streams.open(method, params, options.signal, this.#closing?.error ?? null);
  }

  notify(method: string, data: Uint8Array): boolean {
    const { limits, counters } = this.#options;
    const isFull = this.#sendQueue.unsentBytes + data.byteLength > limits.sendBytesMax;
    if (this.#closing === null && !isFull && isMethodName(method)) {
      const record = encodeRecord({ kind: 'notify', method, data });
      if (record.bytes <= this.#sendMessageBytesMax) {
        this.#post(record);
        return true;
      }
    }
    counters.notificationsDropped++;
    return false;
  }

  notifyNow(method: string, messages: readonly Uint8Array[]): void {
    for (const data of messages) this.notify(method, data);
    this.#sendQueue.flush();
  }

  setPingTimeout(timeoutMs: number): void {
    this.#pingTimeoutMs = timeoutMs;
  }

  allowSilence(silenceMs: number): void {
    if (this.#closing !== null) return;
    const { limits, clock, ticks } = this.#options;
    if (silenceMs > limits.idleTcpTimeoutMs) this.setTcpTimeout();
    // Certificate expiry is checked on ticks, so never skip ticks beyond it.
    const validMs = (this.peer?.certificateExpiresAtMs ?? Infinity) - earliestMs(timesOf(clock));
    const skipTicks = Math.floor(Math.max(0, Math.min(silenceMs, validMs)) / limits.pingIntervalMs);
    // Subscribe before unsubscribing, or the timer would restart when this is its only subscriber.
    const stop = this.#stopKeepalive;
    this.#stopKeepalive = ticks.subscribe(() => this.#onKeepalive(), skipTicks);
    stop();
    this.#silentTicks = 0;
  }

  setTcpTimeout(timeoutMs = this.#options.limits.idleTcpTimeoutMs): boolean {
    return enableTcpKeepalive(this.#options.transport, timeoutMs);
  }

  close(reason: string): void {
    this.#shutDown(closeNormal, reason, `it was closed here: ${reason}`);
  }

  #post(record: EncodedRecord): void {
    if (this.#closing !== null) return;
    this.#sendQueue.post(record);
    const { sendBytesCut } = this.#options.limits;
    if (this.#sendQueue.unsentBytes >= sendBytesCut) {
      this.#terminate(`the peer does not read: ${sendBytesCut} bytes (sendBytesCut) are unsent`);
    }
  }

  #listen(): void {
    const { socket } = this.#options;
    socket.on('message', (data: Buffer, isBinary: boolean) => {
      if (this.#closing !== null) return;
      if (isBinary) this.#onFrame(data);
      else this.#onViolation('a text frame');
    });
    socket.on('error', (error) => {
      const isViolation = 'code' in error && String(error.code).startsWith('WS_ERR');
      if (isViolation) this.#onViolation(`an invalid frame (${error.message})`);
      else this.#shutDown(closeNormal, error.message, errorMessage(error));
    });
    socket.on('close', (code, reason) => {
      const text = reason.toString('utf8');
      this.#shutDown(
        closeNormal,
        '',
        text === '' ? `the peer went away (code ${code})` : `the peer closed it: ${text}`,
      );
      this.#onSocketClosed();
    });
  }

  #onFrame(frame: Buffer): void {
    let at = 0;
    while (at < frame.byteLength && this.#closing === null) {
      const raw = sliceRecord(frame, at, this.#receiveBytesMax);
      if (!raw.ok) return this.#onViolation(raw.reason);
      at = raw.value.next;
      const record = decodeRecord(raw.value);
      if (!record.ok) return this.#onViolation(record.reason);
      this.#onRecord(record.value);
    }
  }

  #onRecord(record: RpcRecord): void {
    switch (record.kind) {
      case 'notify':
        return this.#onNotify(record.method, record.data);
      case 'call':
        if (!this.#incoming.onCall(record.id, record.method, record.params))
          this.#onViolation('a duplicate call id');
        return;
      case 'cancel':
        return this.#incoming.onCancel(record.id);
      case 'response':
        if (!this.#outgoing.onResponse(record.id, record.value))
          this.#onViolation('a response to an unknown call');
        return;
      case 'call-error':
        if (!this.#outgoing.onError(record.id, record.error))
          this.#onViolation('a response to an unknown call');
        return;
      default:
        return this.#streams.onRecord(record);
    }
  }

  #onNotify(method: string, data: Uint8Array): void {
    const { handlers, counters } = this.#options;
    const handler = Object.hasOwn(handlers.notifications, method)
      ? handlers.notifications[method]
      : undefined;
    if (handler === undefined) {
      counters.notificationsRefused++;
      return;
    }
    try {
      handler(data, this.#notifyContext);
    } catch (error) {
      counters.notificationsRefused++;
      escalateAssertion(error);
      this.#log.error('a notification handler failed', { method, error });
    }
  }

  #onViolation(what: string): void {
    if (this.#closing !== null) return;
    this.#options.counters.protocolViolations++;
    this.#log.warn('the peer violated the RPC protocol', { what });
    this.#shutDown(closeProtocol, `you sent ${what}`, `the peer sent ${what}`);
  }

  /** Fails everything pending and sends a close frame. Destroys the socket if the peer does not respond in time. */
  #shutDown(code: number, closeReason: string, reason: string): void {
    if (this.#closing !== null) return;
    const { socket, limits, clock } = this.#options;
    const message = `the connection to ${this.#peerName} is closed: ${reason}`;
    const error = new SwarmdError('UNAVAILABLE', message, { details: { remoteAddress: this.remoteAddress } });
    this.#closing = { reason, error };
    this.#log.debug('closing the connection', { reason });
    this.#sendQueue.flush();
    this.#sendQueue.stop();
    this.#outgoing.failAll(error);
    this.#incoming.abortAll(error);
    this.#streams.failAll(error);
    this.#closedAbort.abort(error);
    this.#closeTimer = clock.setTimer(limits.closeTimeoutMs, () => socket.terminate());
    socket.close(code, clip(closeReason));
  }

  /** Destroys the socket without waiting for the close handshake, for a peer that is dead or not reading. */
  #terminate(reason: string): void {
    if (this.#closing === null) this.#options.counters.deadPeers++;
    this.#shutDown(closeNormal, '', reason);
    this.#options.socket.terminate();
  }

  #onSocketClosed(): void {
    this.#stopKeepalive();
    this.#closeTimer?.cancel();
    this.#resolveClosed(this.#closing?.reason ?? 'the socket is gone');
  }

  /**
   * Counts consecutive intervals without a received byte (part of a large message counts too), and pings after the
   * first. Counting intervals instead of elapsed time keeps a stall of this process from looking like a dead peer:
   * however long the stall, it counts as one interval.
   */
  #onKeepalive(): void {
    if (this.#closing !== null) return;
    const { socket, transport, limits, clock } = this.#options;
    const hasReceived = transport.bytesRead !== this.#bytesRead;
    if (hasReceived) this.#silentTicks = 0;
    this.#bytesRead = transport.bytesRead;
    const silentMs = this.#silentTicks * limits.pingIntervalMs;
    if (silentMs >= (this.#pingTimeoutMs ?? limits.pingTimeoutMs)) {
      this.#terminate(`the peer was silent for ${silentMs} ms (pingTimeoutMs)`);
      return;
    }
    if (socket.bufferedAmount >= limits.sendBytesCut) {
      this.#terminate(`the peer does not read: ${socket.bufferedAmount} bytes are unsent`);
      return;
    }
    const expiresAtMs = this.peer?.certificateExpiresAtMs;
    if (expiresAtMs !== undefined && expiresAtMs < earliestMs(timesOf(clock))) {
      this.#shutDown(closeNormal, 'your certificate expired', "the peer's certificate expired");
      return;
    }
    this.#silentTicks++;
    if (!hasReceived) socket.ping();
  }
}

/** Truncates the text to fit a close frame. */
function clip(text: string): string {
  let clipped = text;
  while (Buffer.byteLength(clipped, 'utf8') > closeReasonBytesMax) clipped = clipped.slice(0, -1);
  return clipped;
}
