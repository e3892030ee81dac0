/** Joins the two sockets of an upgraded connection. Each direction has backpressure and half-closes by itself. */
import type { Socket } from 'node:net';

/** `onProgress` gets the number of bytes that went to the client; 0 for data in the other direction. */
export function joinSockets(client: Socket, task: Socket, onProgress: (bytes: number) => void): void {
  for (const [from, to] of [
    [client, task],
    [task, client],
  ] as const) {
    from.allowHalfOpen = true;
    from.on('close', () => {
      if (from.readableEnded && from.writableFinished) to.destroySoon();
      else to.destroy();
    });
    from.pipe(to);
    from.on('data', (chunk: Buffer) => onProgress(from === task ? chunk.length : 0));
  }
}
