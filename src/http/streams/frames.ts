/** A channel to a task on a WebSocket: frames are JSON with `bytes` in base64, and `{"kind":"end"}` half-closes. */
import type { Channel } from '../../base/channel.ts';
import { invalidArgument, type SwarmdError } from '../../base/errors.ts';
import { type ChannelFrame, isChannelFrame, type TaskChannel } from '../../model/task-io.ts';

export function framesOf(socket: Channel<unknown, unknown>): TaskChannel {
  return {
    closed: socket.closed,
    write: (frame) =>
      socket.write(
        frame.kind === 'data' ? { ...frame, bytes: Buffer.from(frame.bytes).toString('base64') } : frame,
      ),
    end: () => socket.end(),
    destroy: (error) => socket.destroy(error),
    async *[Symbol.asyncIterator]() {
      try {
        for await (const message of socket) {
          const frame = readFrame(message);
          if (frame === null) return;
          yield frame;
        }
      } catch (error) {
        socket.destroy(error as SwarmdError);
        throw error;
      }
    },
  };
}

/** Null for the end of the input. */
function readFrame(message: unknown): ChannelFrame | null {
  const { kind, bytes } = (message ?? {}) as { readonly kind?: unknown; readonly bytes?: unknown };
  if (kind === 'end') return null;
  // Buffer.from skips what is not base64, which would hide a client's mistake.
  if (kind === 'data' && typeof bytes === 'string' && /^[A-Za-z0-9+/]*={0,2}$/.test(bytes))
    return { kind, bytes: Buffer.from(bytes, 'base64') };
  if (kind !== 'data' && isChannelFrame(message)) return message;
  throw invalidArgument('invalid channel frame');
}
