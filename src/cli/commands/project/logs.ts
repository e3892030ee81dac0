/** `compose logs`. */
import { hasCode } from '../../../base/errors.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { parseTime } from '../../flags/time.ts';
import { type LogFlags, logSelectionOf, printBatch } from '../service/logs.ts';
import { findDeployed, INDEX_FLAG, indexOf, keyOf, SERVICES_ARGUMENT } from './deployed.ts';

export function registerProjectLogs(compose: SwarmdCommand, run: Run): void {
  const command = compose
    .sub('logs', 'show the output of services')
    .argument(...SERVICES_ARGUMENT)
    .flag('-f, --follow', 'keep showing new lines')
    .value('-n, --tail <lines>', 'last lines of each task only', 'all')
    .flag('-t, --timestamps', 'with the time of each line')
    .value('--since <time>', 'lines after a time (2026-01-31T12:00:00Z) or duration (10m)')
    .value('--until <time>', 'lines before a time or duration')
    .value(...INDEX_FLAG)
    .flag('--no-log-prefix', 'the lines only')
    .flag('--no-color', 'has no effect: prefixes have no color');
  runWithApi(command, run, (api, cli, keys) => logs(cli, api, command, keys));
}

async function logs(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  keys: readonly string[],
): Promise<number> {
  const { logPrefix, until, ...flags } = command.opts<LogFlags & { logPrefix: boolean; until?: string }>();
  const selection = logSelectionOf(cli, command);
  const untilMs = until === undefined ? Infinity : parseTime(command, '--until', until, cli.clock.nowMs());
  const index = indexOf(command);
  const { stack, services } = await findDeployed(cli, api, command, keys);
  const width = Math.max(...services.map(({ spec }) => `${keyOf(stack, spec.name)}-1 `.length));
  const ended = new AbortController();
  const signal = AbortSignal.any([cli.interrupt, ended.signal]);
  let exitCode = 0;
  const show = async (ref: string): Promise<void> => {
    for await (const batch of api.serviceLogs({ ...selection, ref }, { signal })) {
      if (batch.kind === 'notice') {
        exitCode = 1;
        printBatch(cli, batch, flags);
      } else if (index === null || batch.slot === index) {
        // Compose prints both streams on standard output, where `| grep` finds them.
        const records = batch.records
          .filter(({ atMs }) => atMs < untilMs)
          .map((one) => ({ ...one, stream: 'stdout' as const }));
        const label = `${keyOf(stack, batch.serviceName)}-${batch.slot || batch.hostname}`;
        printBatch(cli, { ...batch, records }, { ...flags, raw: !logPrefix }, () => label.padEnd(width));
      }
    }
  };
  const failed = (error: unknown): void => {
    if (signal.aborted || hasCode(error, 'NOT_FOUND')) return;
    ended.abort();
    throw error;
  };
  await Promise.all(
    services.filter(({ spec }) => spec.selector === undefined).map(({ id }) => show(id).catch(failed)),
  );
  return exitCode;
}
