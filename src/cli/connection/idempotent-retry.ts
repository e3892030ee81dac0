/**
 * Retries a write once if its outcome is unknown.
 *
 * Invariant: every such write carries its own idempotency key, so the retry is applied only if the first attempt was not.
 */
import { type Clock, sleep } from '../../base/clock.ts';
import { type ErrorCode, SwarmdError } from '../../base/errors.ts';
import { findContract } from '../../model/access/permissions.ts';
import type { ApiMethod, ApiParams, ApiResult } from '../../model/api.ts';
import type { DaemonConnection } from '../context.ts';

/** Delay before the retry; long enough for a leader election. */
export const RETRY_WAIT_MS = 1_000;

/** Wraps `api` to add an idempotency key to the writes that clients retry, and to retry once after OUTCOME_UNKNOWN or NO_LEADER. */
export function retryChanges(
  api: DaemonConnection,
  dependencies: { readonly clock: Clock; newKey(): string },
): DaemonConnection {
  return {
    serviceLogs: (params, options) => api.serviceLogs(params, options),
    openChannel: (params, options) => api.openChannel(params, options),
    ...(api.watch && { watch: api.watch.bind(api) }),
    close: () => api.close(),
    async call<M extends ApiMethod>(
      method: M,
      params: ApiParams<M>,
      options: { readonly signal: AbortSignal },
    ): Promise<ApiResult<M>> {
      if (findContract(method)?.retriedBy !== 'client' || 'once' in params)
        return await api.call(method, params, options);
      const keyed = { ...params, once: dependencies.newKey() };
      try {
        return await api.call(method, keyed, options);
      } catch (error) {
        if (!hasCode(error, 'OUTCOME_UNKNOWN', 'NO_LEADER') || options.signal.aborted) throw error;
        await sleep(dependencies.clock, RETRY_WAIT_MS, options.signal);
        return await api.call(method, keyed, options).catch((again: unknown) => {
          // If the retry reached no leader, the outcome is still unknown, and the first error says why.
          throw hasCode(error, 'OUTCOME_UNKNOWN') && hasCode(again, 'NO_LEADER', 'UNAVAILABLE')
            ? error
            : again;
        });
      }
    },
  };
}

function hasCode(error: unknown, ...codes: readonly ErrorCode[]): boolean {
  return error instanceof SwarmdError && codes.includes(error.code);
}
