/** `stats` (or `top`): resource usage of running tasks on all nodes. */
import { sleep } from '../../base/clock.ts';
import type { TaskStatsView } from '../../model/api.ts';
import type { Run, SwarmdCommand } from '../command.ts';
import type { CliEnv } from '../context.ts';
import { runWithApi } from '../connection/run.ts';
import { fullRef } from '../connection/short-names.ts';
import {
  type Column,
  columnsOf,
  printError,
  printList,
  printRaw,
  type Row,
  whileRead,
} from '../output/format.ts';
import { formatBytes } from '../../model/quantities.ts';
import { shortId } from '../../presentation/format.ts';

interface StatsFlags {
  readonly stream?: boolean;
  readonly format?: string;
  readonly trunc?: boolean;
}

/** Interval between the two samples from which CPU usage is computed. */
export const STATS_INTERVAL_MS = 2_000;
/** ANSI sequences: move home and clear the screen; clear from the cursor on. */
const [HOME, CLEAR_REST] = ['\u001b[H\u001b[2J', '\u001b[J'];

const COLUMNS = columnsOf(
  'Name',
  'Node',
  ['CPU %', 'CPUPerc'],
  ['MEM USAGE / LIMIT', 'MemUsage'],
  ['NET I/O', 'NetIO'],
  ['BLOCK I/O', 'BlockIO'],
  'PIDs',
);

export function registerStats(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('stats', 'show live resource usage of running tasks')
    .alias('top')
    .argument('[service|task]', 'show only this service or task');
  runWithApi(withStatsFlags(command), run, async (api, cli, [ref]) => {
    const service = ref === undefined ? null : await fullRef(cli, api, ref);
    const flags = command.opts<StatsFlags>();
    return await showStats(cli, flags, {
      columns: COLUMNS,
      sample: () => api.call('task.stats', { service }),
      rowsOf: (before, now) => statsRows(before, now, flags.trunc === false),
    });
  });
}

export function withStatsFlags(command: SwarmdCommand): SwarmdCommand {
  return command
    .flag('--no-stream', 'print one sample and exit')
    .flag('--no-trunc', 'do not truncate ids')
    .value('--format <format>', '"table", "json" or a template with fields such as {{.Name}}');
}

interface StatsListing {
  readonly columns: readonly Column[];
  /** As Docker does, it also goes on without a terminal, or with a format. */
  readonly alwaysStreams?: true;
  sample(): Promise<TaskStatsView>;
  rowsOf(before: TaskStatsView, now: TaskStatsView): Row[];
}

export async function showStats(cli: CliEnv, flags: StatsFlags, listing: StatsListing): Promise<number> {
  const isLive = flags.stream !== false && cli.terminal.isTty && flags.format === undefined;
  const streams = isLive || (flags.stream !== false && listing.alwaysStreams === true);
  const signal = streams && !isLive ? whileRead(cli) : cli.interrupt;
  let before = await listing.sample();
  try {
    for (;;) {
      await sleep(cli.clock, STATS_INTERVAL_MS, signal);
      const now = await listing.sample();
      if (isLive) printRaw(cli, HOME);
      printList(cli, listing.rowsOf(before, now), listing.columns, flags);
      if (isLive) printRaw(cli, CLEAR_REST);
      for (const { hostname, reason } of now.missing) printError(cli, `warning: node ${hostname}: ${reason}`);
      if (!streams) return now.missing.length === 0 ? 0 : 1;
      before = now;
    }
  } catch (error) {
    // Ctrl-C is the normal way to stop.
    if (!signal.aborted) throw error;
    return 0;
  }
}

/** One row per task; CPU usage is the difference between the two samples. */
export function statsRows(before: TaskStatsView, now: TaskStatsView, full = false): Row[] {
  const earlier = new Map(before.tasks.map((task) => [task.taskId, task]));
  return now.tasks.map((task) => {
    const first = earlier.get(task.taskId);
    const elapsedMs = first === undefined ? 0 : task.atMs - first.atMs;
    const cpu = elapsedMs > 0 ? (task.cpuNanos - (first?.cpuNanos ?? 0)) / (elapsedMs * 1e4) : 0;
    const place = task.slot > 0 ? String(task.slot) : shortId(task.nodeId, full);
    const { network, disk, memoryBytes, memoryLimitBytes } = task;
    const limit = memoryLimitBytes === 0 ? 'none' : formatBytes(memoryLimitBytes);
    return {
      ID: shortId(task.taskId, full),
      Name: `${task.serviceName}.${place}`,
      Node: task.hostname,
      CPUPerc: `${Math.max(0, cpu).toFixed(2)}%`,
      MemUsage: `${formatBytes(memoryBytes)} / ${limit}`,
      NetIO:
        network === undefined
          ? '-'
          : `${formatBytes(network.receivedBytes)} / ${formatBytes(network.sentBytes)}`,
      BlockIO:
        disk === undefined ? '-' : `${formatBytes(disk.readBytes)} / ${formatBytes(disk.writtenBytes)}`,
      PIDs: String(task.pids),
    };
  });
}
