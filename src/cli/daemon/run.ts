/** Runs a daemon, in the foreground until a signal arrives, or in the background. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { sleep } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';
import { isExposed, EXPOSED_METRICS_WARNING } from '../../daemon/listeners/metrics-warning.ts';
import type { NodeOptions, RunningNode, StartMode, StopOptions } from '../../membership/options.ts';
import { fullName, type SwarmdCommand } from '../command.ts';
import { namedConfigPath } from './config-file.ts';
import { withLocalApi } from '../connection/host.ts';
import type { ApiConnection, BackgroundDaemon, CliEnv } from '../context.ts';
import { daemonSettingsOf, addressChangeOf, nodeOptionsOf } from '../flags/daemon.ts';
import { printError, printLine } from '../output/format.ts';
import { logFileOf, rotateLogFile } from './log-file.ts';
import { BACKGROUND, RESTART_SIGNAL } from './process-marks.ts';
import { saveOptions } from './saved-options.ts';

/** How long a background daemon may take to respond. */
const START_MS = 60_000;
const POLL_MS = 100;

/** Log lines shown if it fails to start. */
const LOG_LINES_SHOWN = 15;

/** Prints the startup message of a daemon. */
type Announce = (
  api: ApiConnection,
  node: Pick<RunningNode, 'nodeId' | 'advertised' | 'socketPath'>,
) => Promise<void>;

/** Everything needed to start a daemon, in the foreground or the background. */
interface Launch {
  readonly cli: CliEnv;
  readonly command: SwarmdCommand;
  readonly options: NodeOptions;
  readonly mode: StartMode;
  readonly announce: Announce;
}

/** Starts a daemon as the flags specify and calls `announce`. Returns when the daemon has exited or is detached. */
export async function runDaemon(
  cli: CliEnv,
  command: SwarmdCommand,
  mode: StartMode,
  announce: Announce,
): Promise<number> {
  const { checkConfigFile } = await import('./config-file-check.ts');
  checkConfigFile(command, cli);
  const options = nodeOptionsOf(command, cli);
  const isForced = mode.kind === 'force-new-cluster';
  const moved = (mode.kind === 'resume' || isForced) && { move: addressChangeOf(command, cli) };
  const launch = { cli, command, options: { ...options, ...moved }, mode, announce };
  const isDetached = command.opts<{ detach?: boolean }>().detach === true;
  const start = isDetached ? runInBackground : runInForeground;
  if (mode.kind === 'resume') return await start(launch);
  const { startMembership, findIdleDaemon, findLeaderlessManager } = await import('./idle.ts');
  const reuseDaemon = async (): Promise<boolean> => {
    const socketPath = await (isForced
      ? findLeaderlessManager(cli, command)
      : findIdleDaemon(cli, command, options));
    if (socketPath === null) return false;
    await withLocalApi(cli, socketPath, async (api) => {
      const info = await startMembership(api, command, options, mode, cli);
      await announce(api, { nodeId: info.nodeId, advertised: info.advertiseAddress, socketPath });
    });
    return true;
  };
  if (await reuseDaemon()) return 0;
  try {
    return await start(launch);
  } catch (error) {
    const isLocked = error instanceof SwarmdError && error.code === 'LOCKED';
    // A daemon that started at the same moment may have taken the lock first.
    if ((isLocked || isDetached) && (await reuseDaemon())) return 0;
    throw isLocked ? await memberError(launch, error) : error;
  }
}

/** Replaces the data directory's lock error with a clearer one if the daemon that holds it is a cluster member. */
async function memberError({ cli, options, mode }: Launch, error: SwarmdError): Promise<SwarmdError> {
  const info = await withLocalApi(cli, options.socketPath, (api) => api.call('info', {}).catch(() => null));
  if (info === null || info.role === 'none') return error;
  if (mode.kind === 'force-new-cluster') {
    const reason =
      info.role === 'worker'
        ? 'this node is a worker; run the command on a manager'
        : 'the cluster has a leader, so it needs no recovery; see "swarmd node ls"';
    return new SwarmdError('LOCKED', reason, { cause: error });
  }
  const advice = 'run "swarmd leave" first, or use another --data-dir for a second node on this machine';
  const message = `This node is already part of a swarm, as ${info.role}; ${advice}`;
  return new SwarmdError('LOCKED', message, { cause: error });
}

async function runInForeground({ cli, command, options, mode, announce }: Launch): Promise<number> {
  const { fromFile } = daemonSettingsOf(command, cli);
  const node = await cli.startNode(options, mode);
  saveOptions(options, fromFile);
  // The parent command prints the announcement, which contains a token and must stay out of the log.
  if (cli.env[BACKGROUND] !== undefined) {
    using _rotation = rotateLogFile(logFileOf(options.dataDir), cli.clock);
    return await waitForExit(cli, node);
  }
  try {
    await withLocalApi(cli, node.socketPath, (api) => announce(api, node));
  } catch (error) {
    await node.stop();
    throw error;
  }
  printLine(
    cli,
    `swarmd runs. Stop it with Ctrl-C; its tasks keep running. Start it again with: swarmd daemon ${locationArgs(command, cli, options).join(' ')}`,
  );
  return waitForExit(cli, node);
}

/** The flags that make another process use the same data directory and configuration file. */
function locationArgs(command: SwarmdCommand, cli: CliEnv, { dataDir }: NodeOptions): string[] {
  const config = namedConfigPath(command, cli);
  return ['--data-dir', dataDir, ...(config === undefined ? [] : ['--config', config])];
}

/** Waits for the daemon to exit; a signal shuts it down gracefully. */
export async function waitForExit(
  cli: CliEnv,
  node: RunningNode,
  stopOptions: StopOptions = {},
): Promise<number> {
  const stop = (): void => {
    const { reason } = cli.interrupt;
    const restarts = reason instanceof SwarmdError && reason.details['signal'] === RESTART_SIGNAL;
    // Shutdown errors are reported through `ended`.
    node.stop(restarts ? { ...stopOptions, restarts } : stopOptions).catch(() => {});
  };
  if (cli.interrupt.aborted) stop();
  else cli.interrupt.addEventListener('abort', stop, { once: true });
  try {
    return await node.ended;
  } finally {
    cli.interrupt.removeEventListener('abort', stop);
  }
}

/** The command line of this command without --detach. */
function backgroundArgs(command: SwarmdCommand, cli: CliEnv, options: NodeOptions): string[] {
  const args: string[] = [];
  for (const option of command.options) {
    const value: unknown = command.opts()[option.attributeName()];
    const name = option.long ?? '';
    if (['--detach', '--no-detach', '--data-dir', '--config'].includes(name)) continue;
    if (typeof value === 'string') args.push(name, value);
    else if (Array.isArray(value)) for (const item of value as string[]) args.push(name, item);
    // `--no-autolock` overrides the configuration file.
    else if (value === !option.negate) args.push(name);
  }
  const words = fullName(command).split(' ').slice(1);
  return [...words, ...locationArgs(command, cli, options), ...args, ...command.args];
}

async function runInBackground({ cli, command, options, mode, announce }: Launch): Promise<number> {
  const logFile = logFileOf(options.dataDir);
  return await withLocalApi(cli, options.socketPath, async (api) => {
    if (await isResponding(api)) {
      throw new SwarmdError(
        'LOCKED',
        `a daemon is already running with the data directory ${options.dataDir}`,
      );
    }
    const earlierBytes = existsSync(logFile) ? statSync(logFile).size : 0;
    const daemon = cli.startBackground(backgroundArgs(command, cli, options), logFile);
    const info = await waitUntilResponding(cli, api, daemon, () => lastLines(logFile, earlierBytes), mode);
    const { nodeId, advertiseAddress: advertised } = info;
    await announce(api, { nodeId, advertised, socketPath: options.socketPath });
    printLine(cli, `swarmd runs in the background (process ${daemon.pid}); its log is ${logFile}`);
    // A foreground daemon shows this warning in its log.
    const { metrics } = options;
    if (metrics !== undefined && !metrics.isKnown && isExposed(metrics))
      printError(cli, `warning: ${EXPOSED_METRICS_WARNING}`);
    return 0;
  });
}

async function isResponding(api: ApiConnection): Promise<boolean> {
  try {
    await api.call('info', {});
    return true;
  } catch (error) {
    if (error instanceof SwarmdError && error.code === 'UNAVAILABLE') return false;
    throw error;
  }
}

async function waitUntilResponding(
  cli: CliEnv,
  api: ApiConnection,
  daemon: BackgroundDaemon,
  endOfLog: () => string,
  mode: StartMode,
): Promise<{ nodeId: string; advertiseAddress: string }> {
  // The images of a backup may take any time to download.
  const deadline = mode.kind === 'from-backup' ? Infinity : cli.clock.monotonicMs() + START_MS;
  for (;;) {
    const ended = daemon.exitCode();
    if (ended !== null) {
      throw new SwarmdError(
        'UNAVAILABLE',
        `the daemon exited with code ${ended}; end of its log:\n${endOfLog()}`,
      );
    }
    try {
      const info = await api.call('info', {});
      // A daemon started by init or join responds only once it is a member; any other response is from another daemon.
      if (mode.kind === 'resume' || info.nodeId !== '') return info;
    } catch (error) {
      cli.interrupt.throwIfAborted();
      if (!(error instanceof SwarmdError)) throw error;
    }
    if (cli.clock.monotonicMs() > deadline) {
      throw new SwarmdError(
        'TIMEOUT',
        `the daemon (process ${daemon.pid}) did not respond within ${START_MS / 1000} s; end of its log:\n${endOfLog()}`,
      );
    }
    await sleep(cli.clock, POLL_MS, cli.interrupt);
  }
}

/** Without what earlier daemons wrote, whose errors may no longer apply. */
function lastLines(logFile: string, earlierBytes: number): string {
  try {
    const log = readFileSync(logFile);
    const lines = log
      .toString('utf8', log.length < earlierBytes ? 0 : earlierBytes)
      .trimEnd()
      .split('\n');
    return lines.slice(-LOG_LINES_SHOWN).join('\n');
  } catch {
    return `(no log at ${logFile})`;
  }
}
