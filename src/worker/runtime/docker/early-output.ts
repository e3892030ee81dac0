/**
 * Keeps what a container prints before its first client attaches (ADR 153). The node attaches before the
 * start, and hands that connection over. A log would not do: it lacks an unfinished line, and changes bytes
 * that are not UTF-8.
 */
import { type Duplex, PassThrough, type Readable } from 'node:stream';
import type { Clock, Timer } from '../../../base/clock.ts';

/** As long as `kubectl run` waits for its pod. */
const KEEP_MS = 60_000;
/** A container that prints more waits for its client, or for the end of {@link KEEP_MS}. */
const BYTES_MAX = 4 * 1024 * 1024;

export interface EarlyOutput {
  readonly containerId: string;
  readonly socket: Duplex;
  /** All that the socket has received and will receive. */
  readonly output: Readable;
}

export class EarlyOutputs {
  readonly #clock: Clock;
  /** By task, that of its last run. */
  readonly #kept = new Map<string, EarlyOutput & { readonly timer: Timer }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  keep(taskId: string, containerId: string, socket: Duplex): void {
    this.#drop(taskId);
    const output = new PassThrough({ readableHighWaterMark: BYTES_MAX }).on('error', () => {});
    socket.on('error', (error) => output.destroy(error));
    socket.once('close', () => output.end()).pipe(output);
    const timer = this.#clock.setTimer(KEEP_MS, () => this.#drop(taskId));
    this.#kept.set(taskId, { containerId, socket, output, timer });
  }

  /** The caller owns the socket. */
  take(taskId: string): EarlyOutput | undefined {
    const kept = this.#kept.get(taskId);
    this.#kept.delete(taskId);
    kept?.timer.cancel();
    return kept;
  }

  close(): void {
    for (const taskId of this.#kept.keys()) this.#drop(taskId);
  }

  #drop(taskId: string): void {
    this.take(taskId)?.socket.destroy();
  }
}
