/** What published TCP ports can be made of on this machine. */
import { systemClock } from '../../src/base/clock.ts';
import { Relay } from '../../src/ingress/relay/relay.ts';
import { nodeSockets, type TcpSockets } from '../../src/ingress/tcp-sockets.ts';
import { loadLibc } from '../../src/system/libc.ts';

const library = loadLibc();
const clock = systemClock();

/** Makes sockets of each kind; null: this machine has it not. */
export const socketWays: Readonly<Record<string, (() => TcpSockets) | null>> = {
  'system calls': library === null ? null : () => new Relay({ library, clock }),
  'Node’s sockets': () => nodeSockets,
};
