/**
 * Simulated RPC connections, with the real layer's interface: calls, streams and closing.
 *
 * Invariants: each direction is ordered; a connection to a dead or unreachable peer is half-open until each end notices
 * independently; values are encoded and decoded as on the wire.
 */
import { SwarmdError, toSwarmdError } from '../../../src/base/errors.ts';
import { connectTimeoutMs } from '../../../src/rpc/limits.ts';
import { ACCEPT_TIMEOUT_MS } from '../../../src/rpc/port-probe.ts';
import { decodeValue, encodeMessage } from '../../../src/rpc/message-pack.ts';
import type {
  PeerIdentity,
  RpcCallOptions,
  RpcConnection,
  RpcContext,
  RpcHandlers,
  RpcStream,
  KeepaliveConnection,
} from '../../../src/rpc/types.ts';
import type { Network } from './network.ts';
import type { Process } from './virtual-time.ts';

/** What a node serves to its peers. */
export interface Served {
  readonly identity: PeerIdentity;
  readonly handlers: RpcHandlers;
  /** Whether the peer may connect. */
  admits(peer: PeerIdentity): boolean;
  /** Accepts a keepalive connection; false if the node did not issue the token. */
  onKeepalive(token: string, watch: KeepaliveConnection): boolean;
}

/** A connection that cannot deliver for this long is closed, like by the real layer's liveness check. */
const STALL_MS = 5_000;
const RETRY_MS = 100;
/** A stream's flow control window, in messages. */
const STREAM_WINDOW = 8;

let connections = 0;

/** One end of a connection that is lost when the process at the other end dies. */
export interface OpenEnd {
  readonly host: string;
  readonly process: Process;
  readonly other: OpenEnd;
  lose(): void;
}

const openEnds = new WeakMap<Process, Set<OpenEnd>>();

/** Remembers an end, so that its other end is lost with its process. */
export function keepOpen(end: OpenEnd): void {
  const ends = openEnds.get(end.process) ?? new Set();
  openEnds.set(end.process, ends.add(end));
}

/** Drops a dead process's connections. Its peers get a reset, or time out. */
export function dropConnections(network: Network<Served>, process: Process): void {
  const { time, dice } = network;
  for (const { host, other } of openEnds.get(process) ?? []) {
    // No reset leaves a machine that is unplugged: the peer has only its own timeouts.
    if (host !== other.host && network.unplugged.has(host)) continue;
    const delayMs = dice.chance(800) ? dice.below(50) : dice.below(STALL_MS);
    time.after(delayMs, other.process, `connection lost ${other.host}`, () => other.lose());
  }
  openEnds.delete(process);
}

function copied(value: unknown): unknown {
  const decoded = decodeValue(Buffer.concat(encodeMessage(value)));
  if (!decoded.ok) throw new Error(`a message does not survive its encoding: ${decoded.reason}`);
  return decoded.value;
}

/** One end of a connection. */
class End implements RpcConnection {
  readonly id = ++connections;
  readonly host: string;
  readonly process: Process;
  readonly peer: PeerIdentity;
  readonly remoteAddress: string;
  readonly closed: Promise<string>;
  other!: End;
  isOpen = true;
  readonly #network: Network<Served>;
  readonly #handlers: RpcHandlers;
  readonly #onClose = new Set<(error: SwarmdError) => void>();
  #resolveClosed: (reason: string) => void = () => {};
  /** A message was lost in a reset. As in TCP, no later one arrives. */
  #hasGap = false;
  #tcpTimeoutMs = Infinity;
  readonly #queue: { label: string; atMs: number; sinceMs: number; deliver: () => void }[] = [];

  constructor(
    network: Network<Served>,
    own: { host: string; process: Process; handlers: RpcHandlers },
    peer: { identity: PeerIdentity; address: string },
  ) {
    this.#network = network;
    this.host = own.host;
    this.process = own.process;
    this.#handlers = own.handlers;
    this.peer = peer.identity;
    this.remoteAddress = peer.address;
    this.closed = new Promise((resolve) => {
      this.#resolveClosed = resolve;
    });
    keepOpen(this);
  }

  /** Sends to the other end, in order. */
  carry(label: string, deliver: () => void): void {
    if (!this.isOpen || !this.process.alive) return;
    const { faults, dice } = this.#network;
    if (faults.reset > 0 && dice.chance(faults.reset)) {
      this.#hasGap = true;
      this.breakDown();
    }
    if (this.#hasGap) return;
    this.#enqueue(`${label} ${this.host}>${this.other.host}`, deliver);
  }

  #enqueue(label: string, deliver: () => void): void {
    const { time } = this.#network;
    const atMs = time.nowMs + this.#network.delayMs(this.host, this.other.host);
    this.#queue.push({ label, atMs, sinceMs: time.nowMs, deliver });
    if (this.#queue.length === 1) this.#pumpAt(atMs);
  }

  #pumpAt(atMs: number): void {
    const { time } = this.#network;
    time.after(atMs - time.nowMs, null, this.#queue[0]?.label ?? 'connection', () => this.#pump());
  }

  /** Delivers the head of the queue, or finds out why it cannot be delivered. */
  #pump(): void {
    const { time } = this.#network;
    const { other } = this;
    const head = this.#queue[0];
    if (head === undefined) return;
    const passes = this.#network.passes(this.host, other.host);
    if (!this.process.alive || (passes && (!other.process.alive || !other.isOpen))) {
      this.#queue.length = 0;
      this.close('the peer is gone');
      return;
    }
    if (!passes) {
      const isTimedOut = time.nowMs - head.sinceMs > this.#tcpTimeoutMs;
      if (isTimedOut) time.after(0, this.process, `connection lost ${this.host}`, () => this.lose());
      if (isTimedOut || time.nowMs - head.sinceMs > STALL_MS) {
        this.#queue.length = 0;
        this.breakDown();
      } else this.#pumpAt(time.nowMs + RETRY_MS);
      return;
    }
    if (other.process.pausedUntilMs > time.nowMs) {
      this.#pumpAt(other.process.pausedUntilMs + 0.001);
      return;
    }
    this.#queue.shift();
    const next = this.#queue[0];
    if (next !== undefined) this.#pumpAt(Math.max(next.atMs, time.nowMs));
    head.deliver();
  }

  /** Breaks the path; each end notices independently. */
  breakDown(): void {
    const { time, dice } = this.#network;
    for (const end of [this, this.other]) {
      time.after(dice.below(STALL_MS), end.process, `connection lost ${end.host}`, () => end.lose());
    }
  }

  /** This end notices that the connection is lost. */
  lose(): void {
    this.#queue.length = 0;
    this.#end('the connection was lost');
  }

  call(method: string, params: unknown, options: RpcCallOptions): Promise<unknown> {
    const sent = copied(params);
    const { time } = this.#network;
    return new Promise((resolve, reject) => {
      const remote = new AbortController();
      const finish = (settle: () => void): void => {
        timer?.cancel();
        options.signal.removeEventListener('abort', onAbort);
        this.#onClose.delete(fail);
        settle();
      };
      const fail = (error: SwarmdError): void => finish(() => reject(error));
      const giveUp = (error: SwarmdError): void => {
        this.carry('cancel', () => remote.abort(error));
        fail(error);
      };
      const onAbort = (): void => giveUp(new SwarmdError('CANCELLED', `${method} was cancelled`));
      const timer =
        options.timeoutMs === undefined
          ? null
          : time.after(options.timeoutMs, this.process, `timeout ${method}`, () =>
              giveUp(new SwarmdError('TIMEOUT', `${method} was not answered in time`)),
            );
      if (!this.isOpen || options.signal.aborted) {
        fail(new SwarmdError(this.isOpen ? 'CANCELLED' : 'UNAVAILABLE', `${method} was not sent`));
        return;
      }
      options.signal.addEventListener('abort', onAbort, { once: true });
      this.#onClose.add(fail);
      const { other } = this;
      this.carry(`call ${method}`, () => {
        other.serveCall(method, sent, remote, (answer) => {
          finish(() => ('error' in answer ? reject(answer.error) : resolve(answer.value)));
        });
      });
    });
  }

  /** Serves an incoming call. `respond` runs at the caller's end. */
  serveCall(
    method: string,
    params: unknown,
    abort: AbortController,
    answer: (outcome: { value: unknown } | { error: SwarmdError }) => void,
  ): void {
    const onClose = (error: SwarmdError): void => abort.abort(error);
    this.#onClose.add(onClose);
    const reply = (outcome: { value: unknown } | { error: SwarmdError }): void => {
      this.#onClose.delete(onClose);
      this.carry(`answer ${method}`, () => answer(outcome));
    };
    const handler = this.#handlers.calls[method];
    if (handler === undefined) {
      reply({ error: new SwarmdError('NOT_FOUND', `no method ${method}`) });
      return;
    }
    new Promise((resolve) => resolve(handler(params, this.#context(abort)))).then(
      (value) => reply({ value: copied(value) }),
      (error: unknown) => reply({ error: rebuilt(error) }),
    );
  }

  openStream(method: string, params: unknown, { signal }: { readonly signal: AbortSignal }): RpcStream {
    const { other } = this;
    const near = new StreamEnd(this);
    const far = new StreamEnd(other);
    near.other = far;
    far.other = near;
    const sent = copied(params);
    this.#onClose.add((error) => near.fail(error));
    if (!this.isOpen) near.fail(new SwarmdError('UNAVAILABLE', 'the connection is closed'));
    signal.addEventListener('abort', () => near.destroy(new SwarmdError('CANCELLED', 'the caller gave up')), {
      once: true,
    });
    this.carry(`open ${method}`, () => other.serveStream(method, sent, far));
    return near;
  }

  serveStream(method: string, params: unknown, stream: StreamEnd): void {
    const abort = new AbortController();
    this.#onClose.add((error) => {
      abort.abort(error);
      stream.fail(error);
    });
    void stream.closed.then(() => abort.abort(new SwarmdError('CANCELLED', 'the stream ended')));
    const handler = this.#handlers.streams[method];
    if (handler === undefined) {
      stream.destroy(new SwarmdError('NOT_FOUND', `no stream ${method}`));
      return;
    }
    new Promise((resolve) => resolve(handler(params, stream, this.#context(abort)))).then(
      () => stream.finish(),
      (error: unknown) => stream.destroy(rebuilt(error)),
    );
  }

  /** Simulated connections detect failures without pings. */
  allowSilence(): void {}

  setTcpTimeout(timeoutMs = Infinity): boolean {
    this.#tcpTimeoutMs = timeoutMs;
    return true;
  }

  notifyNow(method: string, messages: readonly Uint8Array[]): void {
    for (const data of messages) this.notify(method, data);
  }

  notify(method: string, data: Uint8Array): boolean {
    const { other } = this;
    this.carry(`notify ${method}`, () =>
      other.#handlers.notifications[method]?.(data, other.#context(new AbortController())),
    );
    return this.isOpen;
  }

  close(reason: string): void {
    if (!this.isOpen) return;
    // The close arrives after all earlier data. If it cannot, the other end's liveness check closes the connection.
    const { other } = this;
    if (this.process.alive) this.#enqueue('closed', () => other.lose());
    this.#end(reason);
  }

  #end(reason: string): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    openEnds.get(this.process)?.delete(this);
    const error = new SwarmdError('UNAVAILABLE', `the connection is closed: ${reason}`);
    for (const onClose of [...this.#onClose]) onClose(error);
    this.#onClose.clear();
    this.#resolveClosed(reason);
  }

  #context(abort: AbortController): RpcContext {
    return { connection: this, signal: abort.signal };
  }
}

function rebuilt(error: unknown): SwarmdError {
  const { code, message, details } = toSwarmdError(error);
  return new SwarmdError(code, message, { details: copied(details) as Record<string, unknown> });
}

/** One end of a stream. */
class StreamEnd implements RpcStream {
  other!: StreamEnd;
  readonly closed: Promise<void>;
  readonly #connection: End;
  readonly #received: unknown[] = [];
  #resolveClosed: () => void = () => {};
  #error: SwarmdError | null = null;
  #ended = false;
  #over = false;
  #inFlight = 0;
  #wakeReader: () => void = () => {};
  #wakeWriters: (() => void)[] = [];

  constructor(connection: End) {
    this.#connection = connection;
    this.closed = new Promise((resolve) => {
      this.#resolveClosed = resolve;
    });
  }

  async write(message: unknown, signal?: AbortSignal): Promise<void> {
    const sent = copied(message);
    while (this.#inFlight >= STREAM_WINDOW && !this.#over && signal?.aborted !== true) {
      await new Promise<void>((resolve) => {
        this.#wakeWriters.push(resolve);
        signal?.addEventListener('abort', () => resolve(), { once: true });
      });
    }
    if (signal?.aborted === true) throw new SwarmdError('CANCELLED', 'the write was cancelled');
    if (this.#over) throw this.#error ?? new SwarmdError('CANCELLED', 'the stream is over');
    this.#inFlight += 1;
    const { other } = this;
    this.#connection.carry('stream', () => {
      this.#inFlight -= 1;
      const waiting = this.#wakeWriters;
      this.#wakeWriters = [];
      for (const wake of waiting) wake();
      other.#received.push(sent);
      other.#wakeReader();
    });
  }

  end(): void {
    const { other } = this;
    this.#connection.carry('stream end', () => other.#end());
  }

  /** This side is done: the peer reads what was written, then the end. */
  finish(): void {
    this.end();
    this.#over = true;
    this.#resolveClosed();
  }

  destroy(error?: SwarmdError): void {
    if (this.#over) return;
    const { other } = this;
    const reason = error ?? new SwarmdError('CANCELLED', 'the peer ended the stream');
    this.#connection.carry('stream destroyed', () => other.fail(reason));
    this.fail(error ?? new SwarmdError('CANCELLED', 'the stream was destroyed'));
  }

  /** Ends this end with an error. */
  fail(error: SwarmdError): void {
    if (this.#over) return;
    this.#error = error;
    this.#over = true;
    this.#finishWaits();
  }

  #end(): void {
    this.#ended = true;
    this.#wakeReader();
  }

  #finishWaits(): void {
    this.#resolveClosed();
    this.#wakeReader();
    for (const wake of this.#wakeWriters) wake();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<unknown> {
    try {
      for (;;) {
        if (this.#error !== null) throw this.#error;
        if (this.#received.length > 0) yield this.#received.shift();
        else if (this.#ended) return;
        else await new Promise<void>((resolve) => (this.#wakeReader = resolve));
      }
    } finally {
      this.destroy();
    }
  }
}

/** Connects a process on `host` to whoever listens at `address`. Rejects with UNAVAILABLE, or when `signal` aborts. */
export function connect(
  network: Network<Served>,
  from: { host: string; address: string; process: Process; identity: PeerIdentity; handlers: RpcHandlers },
  address: string,
  signal: AbortSignal | undefined,
): Promise<RpcConnection> {
  const { time } = network;
  return new Promise((resolve, reject) => {
    const refuse = (why: string): void => reject(new SwarmdError('UNAVAILABLE', `${address}: ${why}`));
    signal?.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
    const to = network.hostAt(address);
    const untilMs = time.nowMs + connectTimeoutMs;
    const attempt = (): void => {
      if (signal?.aborted === true) return;
      const listener = network.at(address);
      const leftMs = untilMs - time.nowMs;
      // The kernel accepts for a paused process, but the handshake waits for the process.
      const pausedMs = (listener?.process.pausedUntilMs ?? 0) - time.nowMs;
      const lost = !network.passes(from.host, to) || !network.passes(to, from.host);
      if (lost || pausedMs > leftMs)
        time.after(leftMs, from.process, 'connect timeout', () => refuse('no answer'));
      else if (pausedMs > 0)
        time.after(pausedMs + 0.001, from.process, `connect ${from.host}>${to}`, attempt);
      else if (listener === null) refuse('nobody listens');
      else if (!listener.served.admits(from.identity)) refuse('refused');
      else {
        const { served, host, process } = listener;
        const near = new End(network, from, { identity: served.identity, address });
        const far = new End(
          network,
          { host, process, handlers: served.handlers },
          { identity: from.identity, address: from.address },
        );
        near.other = far;
        far.other = near;
        resolve(near);
      }
    };
    time.after(network.delayMs(from.host, to) * 2, from.process, `connect ${from.host}>${to}`, attempt);
  });
}

/** Whether the kernel at `address` accepts a TCP connection from `from`. */
export async function isListening(
  network: Network<Served>,
  from: { readonly host: string; readonly process: Process },
  address: string,
): Promise<boolean> {
  const to = network.hostAt(address);
  const isReached = network.passes(from.host, to) && network.passes(to, from.host);
  const delayMs = isReached ? network.delayMs(from.host, to) * 2 : ACCEPT_TIMEOUT_MS;
  await network.time.sleep(delayMs, from.process, `probe ${from.host}>${to}`);
  return isReached && network.at(address) !== null;
}
