/**
 * Bounds the TCP connections that have not authenticated: their number, their time and what they have sent. The oldest
 * makes room for a new one, so idle connections cannot keep clients out.
 */
import type { Socket } from 'node:net';
import type { Clock, Timer } from '../../base/clock.ts';

/** High enough for a burst of real clients, whose handshakes overlap. */
export const ANONYMOUS_CONNECTIONS_MAX = 2_048;
/** The time for a handshake and a first request that is let in. */
export const ANONYMOUS_MS = 15_000;
/** What all of them together may have sent. Each could otherwise hold a megabyte of unfinished headers. */
export const ANONYMOUS_BYTES_MAX = 32 * 1024 * 1024;
export const SWEEP_MS = 200;

type Connection = Pick<Socket, 'remoteAddress' | 'remotePort' | 'localAddress' | 'bytesRead' | 'destroy'>;

interface Waiting {
  readonly socket: Connection;
  readonly sinceMs: number;
  readonly bytesBefore: number;
}

/** A TLS socket and the TCP socket below it have nothing else in common that is public. */
function keyOf({ remoteAddress, remotePort, localAddress }: Connection): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}

export class AnonymousConnections {
  readonly #clock: Clock;
  readonly #open = new Map<string, Waiting>();
  #timer: Timer | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Starts the connection's time, unless it is running. Returns the function to call when it closes. */
  add(socket: Connection): () => void {
    const key = keyOf(socket);
    if (!this.#open.has(key)) {
      const [oldest] = this.#open.keys();
      if (oldest !== undefined && this.#open.size >= ANONYMOUS_CONNECTIONS_MAX) this.#close(oldest);
      this.#open.set(key, { socket, sinceMs: this.#clock.monotonicMs(), bytesBefore: socket.bytesRead });
      this.#schedule();
    }
    return () => void this.#open.delete(key);
  }

  /** The connection has authenticated. */
  admit(socket: Connection): void {
    if (this.#open.size > 0) this.#open.delete(keyOf(socket));
  }

  closeAll(): void {
    for (const key of this.#open.keys()) this.#close(key);
  }

  #close(key: string): void {
    this.#open.get(key)?.socket.destroy();
    this.#open.delete(key);
  }

  #schedule(): void {
    if (this.#timer !== null) return;
    this.#timer = this.#clock.setTimer(SWEEP_MS, () => {
      this.#timer = null;
      this.#sweep();
      if (this.#open.size > 0) this.#schedule();
    });
  }

  /** Closes those whose time is over and, if too much was sent, those that sent more than their share. */
  #sweep(): void {
    const sent = ({ socket, bytesBefore }: Waiting): number => socket.bytesRead - bytesBefore;
    const total = this.#open.values().reduce((sum, connection) => sum + sent(connection), 0);
    const share = total > ANONYMOUS_BYTES_MAX ? ANONYMOUS_BYTES_MAX / this.#open.size : total;
    const nowMs = this.#clock.monotonicMs();
    for (const [key, connection] of this.#open)
      if (nowMs - connection.sinceMs >= ANONYMOUS_MS || sent(connection) > share) this.#close(key);
  }
}
