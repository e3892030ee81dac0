/** Lets a wait outlast an election, or a restart of the daemon. */
import { sleep } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';
import { contracts } from '../../model/access/permissions.ts';
import { withSignal } from '../connection/host.ts';
import { interruptionOf, RETRY_MS } from '../connection/long-poll.ts';
import type { ApiConnection, CliEnv } from '../context.ts';

const OUTAGE_MAX_MS = 120_000;

/** The outage has lasted too long. It has the code of the last failure. */
export class LongOutage extends SwarmdError {
  readonly reason: string;

  constructor({ code, message, details }: SwarmdError) {
    super(code, `${message}\nOnly the wait has ended. To check: swarmd status`, {
      details,
    });
    this.reason = message;
  }
}

/** `api`, but a read is repeated during an outage. It throws {@link LongOutage} after two minutes, or once `timeoutMs` is over. */
export function throughOutages(
  cli: CliEnv,
  api: ApiConnection,
  timeoutMs: number | null = null,
): ApiConnection {
  const { clock } = cli;
  const deadline = clock.monotonicMs() + (timeoutMs ?? Infinity);
  return {
    ...withSignal(api, cli.interrupt),
    async call(method, params, options) {
      const signal = options?.signal ?? cli.interrupt;
      const endsAt = Math.min(deadline, clock.monotonicMs() + OUTAGE_MAX_MS);
      for (;;) {
        try {
          return await api.call(method, params, options);
        } catch (error) {
          const isRepeatable = contracts[method].effect === 'read' && !(error instanceof LongOutage);
          if (!isRepeatable || signal.aborted || interruptionOf(error) === null) throw error;
          if (clock.monotonicMs() >= endsAt) throw new LongOutage(error as SwarmdError);
        }
        await sleep(clock, RETRY_MS, signal);
      }
    },
  };
}
