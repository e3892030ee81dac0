/** What published TCP ports can be made of on this machine. */
import { systemClock } from '../../src/base/clock.ts';
import { Relay } from '../../src/ingress/relay/relay.ts';
import { nodeSockets, type TcpSockets } from '../../src/ingress/tcp-sockets.ts';
import { loadLibc } from '../../src/system/libc.ts';
import { openRing } from '../../src/system/ring.ts';

const library = loadLibc();
const clock = systemClock();

function hasRing(): boolean {
  const ring = library === null ? null : openRing(library);
  ring?.close();
  return ring !== null;
}

/** Makes sockets of each kind; null: this machine has it not. */
export const socketWays: Readonly<Record<string, (() => TcpSockets) | null>> = {
  'a ring':
    library !== null && hasRing() ? () => new Relay({ library, ring: openRing(library), clock }) : null,
  'system calls': library === null ? null : () => new Relay({ library, ring: null, clock }),
  'Node’s sockets': () => nodeSockets,
};
