/** `swarmd events`: follows the events of the whole cluster. */
import {
  type EventFilter,
  type EventListParams,
  type EventListResult,
  LATEST,
} from '../../../model/history/event-api.ts';
import { eventKinds, type HistoryEvent } from '../../../model/history/event.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { fullRef, knownRef } from '../../connection/short-names.ts';
import { nextPage } from '../../connection/long-poll.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { parseFilters } from '../../flags/filters.ts';
import { coverageWarnings, eventText, outputText } from '../../output/events.ts';
import { printError, printRaw, whileRead } from '../../output/format.ts';
import { type RangeFlags, rangeOf, withRangeFlags } from './range.ts';

interface Flags extends RangeFlags {
  readonly filter: readonly string[];
  readonly format?: string;
  readonly after?: string;
  readonly logs?: boolean;
}

export function registerEvents(program: SwarmdCommand, run: Run): void {
  const command = withRangeFlags(program.sub('events', 'follow what happens in the cluster, tasks included'))
    .value('--after <id>', 'continue after the event with this id')
    .list('-f, --filter <filter>', 'kind=, action=, stack=, service=, node= or alert=true')
    .flag('--logs', 'print the last output of each failed task under its event')
    .oneOf('--format <format>', 'json prints one object per line', ['text', 'json']);
  withConnectionFlags(command).run(run, (_args, self) => events(run.cli, self));
}

function filterOf(command: SwarmdCommand, values: readonly string[]): EventFilter {
  // `type` and `event` are the names in `docker events`.
  const filters = parseFilters(values, [
    'kind',
    'action',
    'stack',
    'service',
    'node',
    'alert',
    'type',
    'event',
  ]);
  const list = (...keys: string[]): string[] => keys.flatMap((key) => filters.get(key) ?? []);
  for (const [key, words] of [
    ['kind', eventKinds],
    ['type', eventKinds],
    ['alert', ['true']],
  ] as const) {
    const wrong = list(key).find((value) => !words.some((word) => word === value));
    if (wrong !== undefined)
      throw new UsageError(`the filter ${key} takes ${words.join(', ')}, not "${wrong}"`, fullName(command));
  }
  const lists = {
    kinds: list('kind', 'type'),
    actions: list('action', 'event'),
    stacks: list('stack'),
    services: list('service'),
    nodes: list('node'),
  };
  const given = Object.entries(lists).filter(([, members]) => members.length > 0);
  return { ...Object.fromEntries(given), ...(filters.has('alert') && { alertsOnly: true }) };
}

async function events(cli: CliEnv, command: SwarmdCommand): Promise<void> {
  const flags = command.opts<Flags>();
  const query = { ...rangeOf(command, cli), ...filterOf(command, flags.filter) };
  const hasLogs = flags.logs === true && flags.format !== 'json';
  const textOf = (event: HistoryEvent): string =>
    `${eventText(cli, event, flags.format)}\n${hasLogs ? outputText(event.output) : ''}`;
  const after = flags.after !== undefined && { after: flags.after };
  // The past also has services that no longer exist.
  const find = (query.sinceMs ?? query.untilMs ?? flags.after) === undefined ? knownRef : fullRef;
  await withApi(command, cli, async (api) => {
    const services = query.services && (await Promise.all(query.services.map((one) => find(cli, api, one))));
    await followEvents(cli, api, { ...query, ...after, ...(services && { services }) }, (page) =>
      page.map(textOf),
    );
  });
}

/** Prints the texts of the events until their range ends. Without a start, it begins with the next event. */
export async function followEvents(
  cli: CliEnv,
  api: ApiConnection,
  query: EventListParams,
  textsOf: (events: readonly HistoryEvent[]) => string[] | Promise<string[]>,
): Promise<void> {
  const isPast = query.sinceMs !== undefined || (query.untilMs ?? Infinity) <= cli.clock.nowMs();
  const after = query.after ?? (isPast ? undefined : LATEST);
  const { output } = cli.openStdio();
  const signal = whileRead(cli, output);
  let warnedUpToMs: number | null = null;
  try {
    for await (const page of pages(cli, api, { ...query, ...(after !== undefined && { after }) }, signal)) {
      // The history's start moves on, and a gap grows while the manager cannot record: each is reported once.
      const gaps = page.gaps.filter(({ fromMs }) => fromMs > (warnedUpToMs ?? -Infinity));
      const beginsAtMs = warnedUpToMs === null ? page.beginsAtMs : null;
      for (const warning of coverageWarnings({ beginsAtMs, gaps }, query)) printError(cli, warning);
      warnedUpToMs = gaps.at(-1)?.fromMs ?? warnedUpToMs ?? -Infinity;
      if (page.events.length === 0) continue;
      printRaw(cli, (await textsOf(page.events)).join(''));
      // The next page is requested once the reader has taken this one, so a slow one costs one page of memory.
      await new Promise<void>((resolve) => {
        const done = (): void => {
          signal.removeEventListener('abort', done);
          resolve();
        };
        signal.addEventListener('abort', done);
        output.write('', done);
      });
    }
  } catch (error) {
    // Ctrl-C is the normal way to stop following.
    if (!signal.aborted) throw error;
  }
}

/** Yields pages until the range ends. After the first, a failed call is repeated with its cursor, so nothing is lost. */
async function* pages(
  cli: CliEnv,
  api: ApiConnection,
  query: EventListParams,
  signal: AbortSignal,
): AsyncGenerator<EventListResult> {
  // This call does not wait: it turns `latest` into a cursor that a retry can use.
  let page = await api.call('event.list', query, { signal });
  yield page;
  while (!page.done) {
    const after = page.cursor;
    page = await nextPage(cli, signal, (waitMs) =>
      api.call('event.list', { ...query, after, waitMs }, { signal }),
    );
    yield page;
  }
}
