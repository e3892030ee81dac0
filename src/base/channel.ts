/** Bidirectional message streams with backpressure. */
import { type SwarmdError, toSwarmdError } from './errors.ts';

/**
 * One end of a bidirectional stream. Iterate it once: iteration finishes when the other side ends, and throws its
 * error.
 */
export interface Channel<In, Out> extends AsyncIterable<In> {
  /** Resolves once there is room for more; rejects when closed. Do not mutate `message` before it resolves. */
  write(message: Out, signal?: AbortSignal): Promise<void>;
  /** Half-closes the channel: the other side may continue to write. */
  end(): void;
  /** Aborts both directions; the other side sees `error`, or CANCELLED without one. */
  destroy(error?: SwarmdError): void;
  /** Resolves once both directions are closed. Never rejects. */
  readonly closed: Promise<void>;
}

/**
 * Pipes messages both ways until the server ends, and rejects with the server's error. If the caller disconnects, the
 * server's channel is destroyed.
 */
export async function joinChannels<Request, Reply>(
  caller: Channel<Request, Reply>,
  server: Channel<Reply, Request>,
): Promise<void> {
  // Not awaited: what the caller writes after the server has ended is discarded.
  forward(caller, server).catch((error: unknown) => server.destroy(toSwarmdError(error)));
  void caller.closed.then(() => server.destroy());
  try {
    for await (const reply of server) await caller.write(reply);
  } catch (error) {
    server.destroy(toSwarmdError(error));
    throw error;
  }
  caller.end();
}

async function forward<T>(from: AsyncIterable<T>, to: Channel<unknown, T>): Promise<void> {
  for await (const message of from) await to.write(message);
  to.end();
}
