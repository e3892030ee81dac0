/** `--at`: runs a command against the cluster as it was at one moment. */
import { SwarmdError } from '../../base/errors.ts';
import { contracts } from '../../model/access/permissions.ts';
import { unsupportedPart } from '../../model/unsupported.ts';
import type { SwarmdCommand } from '../command.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { localTimeText, parseTime } from '../flags/time.ts';
import { printError } from '../output/format.ts';
import { withApi } from './host.ts';

export function withAtFlag(command: SwarmdCommand): SwarmdCommand {
  return command.value('--at <time>', 'as it was at a time ("2026-03-01 14:05") or a duration ago (2h)');
}

/** Says so if the daemon is too old for the history, and names times in the client's zone. */
export function historyError(error: unknown, what: string): unknown {
  if (!(error instanceof SwarmdError)) return error;
  if (unsupportedPart(error) !== null) {
    const message = `${what} needs a newer swarmd on the manager: this one keeps no history`;
    return new SwarmdError('FAILED_PRECONDITION', message, { cause: error });
  }
  const message = error.message.replace(/\b\d{4}-\d\d-\d\dT[\d:.]+Z/g, (time) =>
    localTimeText(Date.parse(time)),
  );
  return new SwarmdError(error.code, message, { details: error.details, cause: error.cause });
}

/** Like `withApi`. With `--at`, all reads are of that moment, and the clock that `work` gets stands at it. */
export function withApiAt<T>(
  command: SwarmdCommand,
  cli: CliEnv,
  work: (api: ApiConnection, cli: CliEnv) => Promise<T>,
): Promise<T> {
  const { at: text } = command.opts<{ at?: string }>();
  if (text === undefined) return withApi(command, cli, (api) => work(api, cli));
  const { clock } = cli;
  const at = parseTime(command, '--at', text, clock.nowMs());
  return withApi(command, cli, async (api) => {
    // Asked first, so that a time that is not recorded gives one error instead of one per name.
    await api.call('cluster.inspect', { at }).catch((error: unknown) => {
      throw historyError(error, '--at');
    });
    printError(cli, `As of ${localTimeText(at)}`);
    const stopped = {
      nowMs: () => at,
      monotonicMs: clock.monotonicMs.bind(clock),
      setTimer: clock.setTimer.bind(clock),
    };
    return await work(pastApi(api, at), { ...cli, clock: stopped });
  });
}

function pastApi(api: ApiConnection, at: number): ApiConnection {
  const call: ApiConnection['call'] = (method, params, options) => {
    if (contracts[method].readsPast === true) return api.call(method, { ...params, at }, options);
    // It only says which node the daemon is.
    if (method === 'info') return api.call(method, params, options);
    return Promise.reject(new SwarmdError('FAILED_PRECONDITION', `${method} is not recorded in the history`));
  };
  return { ...api, call };
}
