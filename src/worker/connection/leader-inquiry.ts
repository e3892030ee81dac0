/**
 * While a heartbeat is overdue, asks the other managers whether the leader has been replaced (ADR 136). If it
 * has not, a new connection would only add a handshake to the load of a slow leader.
 *
 * The question is an empty status report, which changes nothing and which every version answers by itself:
 * a follower names its leader, and a new leader does not know the session.
 */
import { type Clock, sleep } from '../../base/clock.ts';
import { toSwarmdError } from '../../base/errors.ts';
import type { Random } from '../../base/random.ts';
import type { StatusReport } from '../../model/session/messages.ts';
import { CONNECT_TIMEOUT_MS } from '../../model/session/reconnect.ts';
import type { RpcConnection } from '../../rpc/types.ts';
import { redirectOf, retryDelayMs } from './leader-search.ts';

export interface Inquiry {
  readonly sessionId: string;
  /** The session's leader, as its followers name it. */
  readonly leaderAddress: string;
  readonly backlogMs: number;
  /** An open connection that belongs to the caller. */
  standby(address: string): RpcConnection | undefined;
  /** Rejects after its own timeout. */
  dial(address: string): Promise<RpcConnection>;
  readonly clock: Clock;
  readonly random: Random;
}

/** Asks one manager until it knows of another leader (true) or `signal` aborts (false). */
export async function learnsOfSuccessor(
  address: string,
  { sessionId, leaderAddress, backlogMs, standby, dial, clock, random }: Inquiry,
  signal: AbortSignal,
): Promise<boolean> {
  const report: StatusReport = { sessionId, updates: [] };
  let dialed: RpcConnection | undefined;
  let isReplaced = false;
  for (let attempt = 0; !signal.aborted; attempt++) {
    try {
      const connection = standby(address) ?? (dialed ??= await dial(address));
      await connection.call('dispatcher.status', report, {
        signal,
        timeoutMs: CONNECT_TIMEOUT_MS + backlogMs,
      });
    } catch (cause) {
      const error = toSwarmdError(cause);
      const named = redirectOf(error) ?? leaderAddress;
      isReplaced = error.details['reason'] === 'unknown-session' || named !== leaderAddress;
      if (isReplaced) break;
      if (error.code !== 'FAILED_PRECONDITION') {
        dialed?.close('it does not answer');
        dialed = undefined;
      }
    }
    const delayMs = retryDelayMs(backlogMs > 0 ? Infinity : attempt, random, backlogMs);
    await sleep(clock, delayMs, signal).catch(() => {});
  }
  dialed?.close('the inquiry is finished');
  return isReplaced && !signal.aborted;
}
