/** Whether a process listens at an address, by plain TCP: the kernel accepts even while the process is stalled. */
import { connect } from 'node:net';
import { type Clock, sleep } from '../base/clock.ts';
import { systemErrorCode } from '../base/errors.ts';
import { parseAddress } from './address.ts';

/** The kernel closes what a process had open one after the other: connections may go before listeners. */
const LOOKS = 5;
const APART_MS = 20;
const ANSWER_MS = 500;
/** Long enough for the kernel to retransmit a lost SYN once. */
export const ACCEPT_TIMEOUT_MS = 1_500;

/**
 * Whether the machine at `HOST:PORT` says that nobody listens there. False where somebody does, and where nothing is said:
 * the machine may be lost, or the way to it.
 */
export async function isPortClosed(address: string, clock: Clock, signal: AbortSignal): Promise<boolean> {
  for (let look = 0; look < LOOKS; look++) {
    const outcome = await tryOut(address, ANSWER_MS, clock, signal);
    if (outcome !== 'connected') return outcome === 'refused';
    await sleep(clock, APART_MS, signal).catch(() => {});
    if (signal.aborted) return false;
  }
  return false;
}

/** Whether `HOST:PORT` accepts a connection. Never rejects. */
export async function isListening(address: string, clock: Clock, signal: AbortSignal): Promise<boolean> {
  return (await tryOut(address, ACCEPT_TIMEOUT_MS, clock, signal)) === 'connected';
}

function tryOut(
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
