/** Spreads the decoding of a segment over turns of the event loop. */
import { setImmediate } from 'node:timers/promises';
import type { Frame } from './frames.ts';

/** Stored bytes that are decoded in one turn; a frame counts for at least a hundredth of it. */
const TURN_BYTES = 64 * 1024;

/** Yields the frames, and lets other work run in between. Throws once the signal has aborted. */
export async function* paced(frames: readonly Frame[], signal: AbortSignal): AsyncGenerator<Frame> {
  let turnBytes = 0;
  for (const frame of frames) {
    yield frame;
    turnBytes += Math.max(frame.payload.length, TURN_BYTES / 100);
    if (turnBytes < TURN_BYTES) continue;
    turnBytes = 0;
    await setImmediate();
    signal.throwIfAborted();
  }
}
