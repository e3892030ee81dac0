/** `diff`: what changed in the cluster between two times. */
import { changeLines } from '../../output/diff.ts';
import type { ClusterDifference } from '../../../model/history/past.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { historyError } from '../../connection/past.ts';
import type { CliEnv } from '../../context.ts';
import { localTimeText, parseTime } from '../../flags/time.ts';
import { printError, printLine, printRaw } from '../../output/format.ts';
import { tasksText, withKeys } from '../../../presentation/stack-changes.ts';

interface DiffFlags {
  readonly since?: string;
  readonly until?: string;
  readonly stack?: string;
  readonly format?: string;
}

export function registerDiff(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('diff', 'show what changed since a time')
    .value('--since <time>', 'a time ("2026-03-01 14:05") or a duration ago (1h); required')
    .value('--until <time>', 'the end of the period (default: now)')
    .value('--stack <name>', 'only the objects of this stack')
    .oneOf('--format <format>', 'text (default) or json', ['text', 'json']);
  withConnectionFlags(command).run(run, (_args, self) => diff(run.cli, self));
}

async function diff(cli: CliEnv, command: SwarmdCommand): Promise<number> {
  const { since, until, stack = null, format } = command.opts<DiffFlags>();
  if (since === undefined)
    throw new UsageError('--since is required, for example --since 1h', fullName(command));
  const nowMs = cli.clock.nowMs();
  const params = {
    sinceMs: parseTime(command, '--since', since, nowMs),
    ...(until === undefined ? {} : { untilMs: parseTime(command, '--until', until, nowMs) }),
    stack,
  };
  const difference = await withApi(command, cli, (api) =>
    api.call('history.diff', params).catch((error: unknown) => {
      throw historyError(error, 'swarmd diff');
    }),
  );
  if (format === 'json')
    printLine(cli, JSON.stringify({ ...difference, changes: difference.changes.map(withKeys) }));
  else printDifference(cli, difference);
  return 0;
}

function printDifference(cli: CliEnv, { sinceMs, untilMs, changes, tasks }: ClusterDifference): void {
  printError(cli, `From ${localTimeText(sinceMs)} to ${localTimeText(untilMs)}`);
  const unshown = new Map(tasks.map((one) => [one.serviceId, one]));
  const lines = changes.flatMap((change) => {
    const own = unshown.get(change.id);
    unshown.delete(change.id);
    return changeLines(cli, change, own === undefined ? '' : `tasks: ${tasksText(own)}`);
  });
  for (const own of unshown.values())
    lines.push(
      ...changeLines(
        cli,
        { kind: 'service', name: own.service, action: 'keep', fields: [] },
        `tasks: ${tasksText(own)}`,
      ),
    );
  const count = (action: string): number => changes.filter((change) => change.action === action).length;
  const totals = `${count('create')} created, ${count('update')} changed, ${count('remove')} removed`;
  printRaw(cli, `${[...lines, lines.length === 0 ? 'No differences' : totals].join('\n')}\n`);
}
