/** Framing of the control connection: one JSON object a line. */
import type { Socket } from 'node:net';
import { tryParseJson } from '../base/json.ts';

/** Sends a message. Nothing happens on a closed socket. */
export function sendLine(socket: Socket, message: object): void {
  if (socket.writable) socket.write(`${JSON.stringify(message)}\n`);
}

/** Calls `onMessage` for every line. A line that is not an object with a `kind` closes the socket. */
export function readLines(socket: Socket, onMessage: (message: { readonly kind: string }) => void): void {
  let rest = '';
  socket.on('error', () => socket.destroy());
  socket.setEncoding('utf8').on('data', (text: string) => {
    const lines = text.split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? '';
    for (const line of lines) {
      if (socket.destroyed) return;
      const message = parse(line);
      if (message === null) socket.destroy();
      else onMessage(message);
    }
  });
}

function parse(line: string): { readonly kind: string } | null {
  const message = tryParseJson(line) as { readonly kind: string } | null | undefined;
  return typeof message?.kind === 'string' ? message : null;
}
