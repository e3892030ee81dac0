/** Keeps an exception in one request from ending the process, which serves every other request, and DNS. */
import type { Clock } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';

const REPORT_INTERVAL_MS = 10_000;

/** Returns a function that logs an unexpected exception, unless it has logged one recently: clients may repeat it. */
export function faultReporter(clock: Clock, logger: Logger): (error: unknown) => void {
  let nextMs = -Infinity;
  return (error) => {
    if (clock.monotonicMs() < nextMs) return;
    nextMs = clock.monotonicMs() + REPORT_INTERVAL_MS;
    const stack = error instanceof Error ? error.stack : undefined;
    logger.error('the router dropped a request after an unexpected error', {
      error: stack ?? errorMessage(error),
    });
  };
}

/** A listener for errors that a later `close` event deals with. */
export function ignore(): void {}
