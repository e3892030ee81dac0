/** Probes a TCP port. The kernel accepts connections even while the listening process is stalled. */
import { connect } from 'node:net';
import { type Clock, sleep } from '../base/clock.ts';
import { systemErrorCode } from '../base/errors.ts';
import { parseAddress } from './address.ts';

/** Probes repeat because the kernel may close a dying process's connections before its listening socket. */
const PROBES = 5;
const PROBE_INTERVAL_MS = 20;
const PROBE_TIMEOUT_MS = 500;
/** Long enough for the kernel to retransmit a lost SYN once. */
export const ACCEPT_TIMEOUT_MS = 1_500;

/**
 * Whether `HOST:PORT` refuses connections, which proves that nothing listens there. False if it accepts, and also on a
 * timeout, since the host or the network may be down.
 */
export async function isPortClosed(address: string, clock: Clock, signal: AbortSignal): Promise<boolean> {
  for (let probe = 0; probe < PROBES; probe++) {
    const outcome = await tryConnect(address, PROBE_TIMEOUT_MS, clock, signal);
    if (outcome !== 'connected') return outcome === 'refused';
    await sleep(clock, PROBE_INTERVAL_MS, signal).catch(() => {});
    if (signal.aborted) return false;
  }
  return false;
}

/** Whether `HOST:PORT` accepts a connection. Never rejects. */
export async function isListening(address: string, clock: Clock, signal: AbortSignal): Promise<boolean> {
  return (await tryConnect(address, ACCEPT_TIMEOUT_MS, clock, signal)) === 'connected';
}

function tryConnect(
  address: string,
  timeoutMs: number,
  clock: Clock,
  signal: AbortSignal,
): Promise<'refused' | 'connected' | 'silent'> {
  return new Promise((resolve) => {
    const target = parseAddress(address);
    if (!target.ok || signal.aborted) return resolve('silent');
    const socket = connect(target.value);
    const settle = (outcome: 'refused' | 'connected' | 'silent'): void => {
      timer.cancel();
      signal.removeEventListener('abort', onAbort);
      socket.destroy();
      resolve(outcome);
    };
    const onAbort = (): void => settle('silent');
    const timer = clock.setTimer(timeoutMs, onAbort);
    signal.addEventListener('abort', onAbort, { once: true });
    socket.on('error', (error) => settle(systemErrorCode(error) === 'ECONNREFUSED' ? 'refused' : 'silent'));
    socket.once('connect', () => settle('connected'));
  });
}
