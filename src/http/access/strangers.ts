/**
 * Bounds the TCP connections that have not authenticated, in number and in time. The oldest makes room for a new one,
 * so idle connections cannot keep clients out.
 */
import type { Socket } from 'node:net';
import type { Clock, Timer } from '../../base/clock.ts';

export const STRANGERS_MAX = 256;
/** The time for a handshake and a first request that is let in. */
export const STRANGER_MS = 15_000;

type Connection = Pick<Socket, 'remoteAddress' | 'remotePort' | 'localAddress' | 'destroy'>;

/** A TLS socket and the TCP socket below it have nothing else in common that is public. */
function keyOf({ remoteAddress, remotePort, localAddress }: Connection): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}

export class Strangers {
  readonly #clock: Clock;
  readonly #open = new Map<string, { readonly socket: Connection; readonly timer: Timer }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Starts the connection's time, unless it is running. Returns the function to call when it closes. */
  add(socket: Connection): () => void {
    const key = keyOf(socket);
    if (!this.#open.has(key)) {
      const [oldest] = this.#open.keys();
      if (oldest !== undefined && this.#open.size >= STRANGERS_MAX) this.#take(oldest)?.destroy();
      const timer = this.#clock.setTimer(STRANGER_MS, () => this.#take(key)?.destroy());
      this.#open.set(key, { socket, timer });
    }
    return () => void this.#take(key);
  }

  /** The connection has authenticated. */
  admit(socket: Connection): void {
    if (this.#open.size > 0) this.#take(keyOf(socket));
  }

  #take(key: string): Connection | undefined {
    const stranger = this.#open.get(key);
    stranger?.timer.cancel();
    this.#open.delete(key);
    return stranger?.socket;
  }
}
