/** `service logs`: lines of all tasks of a service, or of one task. */
import { escapeValue } from '../../../base/control-characters.ts';
import type { ServiceLogBatch, ServiceLogsParams } from '../../../model/api.ts';
import { LOG_SEARCH_LENGTH_MAX, lineFilter, NO_KEPT_LOGS } from '../../../model/log-filter.ts';
import type { LogRecord } from '../../../model/task-io.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { UsageError, fullName, type Run, type SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { fullRef } from '../../connection/short-names.ts';
import { parseTime, timeOf } from '../../flags/time.ts';
import { printError, printRaw } from '../../output/format.ts';
import { withNearestService } from './list.ts';
import { shortId } from '../../../presentation/format.ts';

export interface LogFlags {
  readonly follow?: boolean;
  readonly tail: string;
  readonly timestamps?: boolean;
  readonly since?: string;
  readonly grep?: string;
  readonly container?: string;
  readonly previous?: boolean;
  readonly raw?: boolean;
  readonly logPrefix?: boolean;
  readonly details?: boolean;
  readonly trunc?: boolean;
  readonly resolve?: boolean;
  readonly taskIds?: boolean;
}

export const SINCE_FLAG = [
  '--since <time>',
  'lines after a time (2026-01-31T12:00:00Z) or duration (10m), also of removed tasks',
] as const;
export const GREP_FLAG = [
  '--grep <text>',
  'lines with this plain text, ignoring case, also of removed tasks',
] as const;

export function registerServiceLogs(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('logs', 'show the output of a service or task')
    .argument('<service|task>', "name or id, also of a project's container");
  withLogFlags(command).run(run, ([ref = '']) => {
    const { cli } = run;
    const selection = logSelectionOf(cli, command);
    return withApi(command, cli, async (api) =>
      printLogs(cli, api, { ...selection, ref: await fullRef(cli, api, ref) }, command.opts<LogFlags>()),
    );
  });
}

export function withLogFlags(command: SwarmdCommand): SwarmdCommand {
  command
    .flag('-f, --follow', 'keep showing new lines')
    .value('-n, --tail <lines>', 'last lines of each task only', 'all')
    .flag('-t, --timestamps', 'with the time of each line')
    .value(...SINCE_FLAG)
    .value(...GREP_FLAG)
    .value('-c, --container <name>', 'of this sidecar or init container')
    .flag('--previous', 'of the last run that ended, where containers restart in place')
    .flag('--raw', 'the lines only')
    .flag('--details', 'with the ids of node and task; with --since or --grep, also the revision')
    .flag('--no-trunc', 'full ids')
    .flag('--no-resolve', 'ids instead of names')
    .flag('--no-task-ids', 'without task ids');
  return withConnectionFlags(command);
}

/** The lines that the command's flags select. Throws UsageError. */
export function logSelectionOf(cli: CliEnv, command: SwarmdCommand): Omit<ServiceLogsParams, 'ref'> {
  const flags = command.opts<LogFlags>();
  if ((flags.grep?.length ?? 0) > LOG_SEARCH_LENGTH_MAX)
    throw new UsageError(`--grep takes at most ${LOG_SEARCH_LENGTH_MAX} characters`, fullName(command));
  return {
    follow: flags.follow === true,
    tail: parseTail(command, flags.tail),
    sinceMs: flags.since === undefined ? null : parseSince(command, flags.since, cli.clock.nowMs()),
    ...(flags.container === undefined ? {} : { container: flags.container }),
    ...(flags.previous === true && { previous: true }),
  };
}

export function isSearch({ since, grep, previous }: LogFlags): boolean {
  return (since ?? grep) !== undefined && previous !== true;
}

/** The parameters with which the logs of removed tasks are read too; null if the flags or the cluster rule that out. */
export async function searchOf(
  cli: CliEnv,
  api: ApiConnection,
  flags: LogFlags,
  untilMs: number,
): Promise<Partial<ServiceLogsParams> | null> {
  if (!isSearch(flags)) return null;
  if (!(await clusterSupports(api, 'keptLogs'))) {
    printError(cli, `note: ${NO_KEPT_LOGS}`);
    return null;
  }
  const until = untilMs < Infinity && { untilMs: Math.max(0, untilMs) };
  return { kept: true, ordered: true, ...(flags.grep && { contains: flags.grep }), ...until };
}

/** Returns the exit code. */
export async function printLogs(
  cli: CliEnv,
  api: ApiConnection,
  params: ServiceLogsParams,
  flags: LogFlags,
  untilMs = Infinity,
): Promise<number> {
  const print = batchPrinter(cli, flags, untilMs);
  let exitCode = 0;
  try {
    const search = await searchOf(cli, api, flags, untilMs);
    for await (const batch of api.serviceLogs({ ...params, ...search }, { signal: cli.interrupt })) {
      if (batch.kind === 'notice' && batch.gap === undefined) exitCode = 1;
      print(batch);
    }
  } catch (error) {
    // Ctrl-C is the normal way to stop following.
    if (!cli.interrupt.aborted) throw await withNearestService(api, error, params.ref);
  }
  return exitCode;
}

/** Applies Compose's flags. Unlike `--raw`, `--no-log-prefix` never joins the lines of two tasks. */
export function batchPrinter(
  cli: CliEnv,
  flags: LogFlags,
  untilMs: number,
): (batch: ServiceLogBatch, labelOf?: () => string) => void {
  const isBare = flags.logPrefix === false;
  // Older managers, and the streams that follow a project, send every line.
  const filter = lineFilter({ contains: flags.grep ?? '' });
  let unfinished: { readonly taskId: string; readonly stream: LogRecord['stream'] } | null = null;
  return (batch, labelOf) => {
    if (batch.kind === 'notice') {
      printBatch(cli, batch, flags);
      return;
    }
    const records = filter(batch.records, batch.taskId).filter(({ atMs }) => atMs < untilMs);
    const last = records.at(-1);
    if (last === undefined) return;
    if (unfinished !== null && unfinished.taskId !== batch.taskId) printRaw(cli, '\n', unfinished.stream);
    unfinished = isBare && last.partial === true ? { taskId: batch.taskId, stream: last.stream } : null;
    printBatch(cli, { ...batch, records }, isBare ? { ...flags, raw: true } : flags, labelOf);
  };
}

/** Prints a batch in as few writes as its changes between stdout and stderr allow. */
export function printBatch(
  cli: CliEnv,
  batch: ServiceLogBatch,
  flags: LogFlags,
  labelOf = (lines: Lines): string => `${nameOf(lines, flags)}   `,
): void {
  const { terminal } = cli;
  if (batch.kind === 'notice') {
    terminal.stderr.write(`${escapeValue(formatNotice(batch, flags))}\n`);
    return;
  }
  const prefix = flags.raw === true ? '' : `${escapeValue(labelOf(batch))} | `;
  let text = '';
  let stream: LogRecord['stream'] = 'stdout';
  for (const record of batch.records) {
    if (record.stream !== stream && text !== '') {
      printRaw(cli, text, stream);
      text = '';
    }
    stream = record.stream;
    const before = prefixOf(batch, record, prefix, flags);
    if (flags.raw === true && record.bytes !== undefined) {
      printRaw(cli, text + before, stream);
      terminal[stream].write(Buffer.from(record.bytes, 'base64'));
      text = record.partial === true ? '' : '\n';
    } else text += `${before}${record.line}${flags.raw === true && record.partial === true ? '' : '\n'}`;
  }
  if (text !== '') printRaw(cli, text, stream);
}

function formatNotice(notice: Extract<ServiceLogBatch, { kind: 'notice' }>, flags: LogFlags): string {
  const { taskId, nodeId, hostname, message } = notice;
  const full = flags.trunc === false;
  if (notice.gap !== undefined && nodeId === '') return `note: ${message}`;
  if (taskId === '') return `warning: ${message}`;
  const host = flags.resolve === false ? shortId(nodeId, full) : hostname;
  return `warning: no output of task ${shortId(taskId, full)} on node ${host}: ${message}`;
}

export type Lines = Extract<ServiceLogBatch, { kind: 'lines' }>;

/** `web.1.TASK@host` */
function nameOf({ taskId, nodeId, hostname, slot, serviceName }: Lines, flags: LogFlags): string {
  const full = flags.trunc === false;
  const place = slot > 0 ? String(slot) : shortId(nodeId, full);
  const task = flags.taskIds === false ? '' : `.${shortId(taskId, full)}`;
  const host = flags.resolve === false ? shortId(nodeId, full) : hostname;
  return `${serviceName}.${place}${task}@${host}`;
}

function prefixOf(batch: Lines, record: LogRecord, prefix: string, flags: LogFlags): string {
  const time = flags.timestamps === true ? `${new Date(record.atMs).toISOString()} ` : '';
  if (flags.details !== true) return time + prefix;
  const revision = isSearch(flags) && batch.revision !== undefined ? `,revision=${batch.revision}` : '';
  return `${time}${prefix}${escapeValue(`node=${batch.nodeId},task=${batch.taskId},slot=${batch.slot}${revision}`)} `;
}

function parseTail(command: SwarmdCommand, text: string): number | null {
  if (text === 'all') return null;
  if (!/^[0-9]{1,9}$/.test(text))
    throw new UsageError(`--tail takes a number of lines or "all", not "${text}"`, fullName(command));
  return Number(text);
}

function parseSince(command: SwarmdCommand, text: string, nowMs: number): number {
  // Version 0.1.0 takes every form that Date does.
  const atMs = timeOf(text, nowMs) ?? Date.parse(text);
  return Number.isNaN(atMs) ? parseTime(command, '--since', text, nowMs) : atMs;
}
