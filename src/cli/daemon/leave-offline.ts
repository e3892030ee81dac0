/**
 * `leave --force` for a daemon that is stopped, or cannot start because its log is damaged or its directory is a copy.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { SwarmdError } from '../../base/errors.ts';
import type { SwarmdCommand } from '../command.ts';
import type { CliEnv } from '../context.ts';
import { nodeOptionsOf } from '../flags/daemon.ts';
import { dataDirOf, localSocketOf } from './data-dir.ts';
import { hostOf } from '../connection/host.ts';
import { inheritedFlags } from '../flags/inherited.ts';
import { printError, printLine } from '../output/format.ts';

/** Removes the local node if `error` shows that its daemon is unreachable; otherwise rethrows `error`. */
export async function leaveOffline(command: SwarmdCommand, cli: CliEnv, error: unknown): Promise<number> {
  const isUnreachable =
    error instanceof SwarmdError && error.code === 'UNAVAILABLE' && !('fullDisk' in error.details);
  const dataDir = isUnreachable ? directoryOf(command, cli) : null;
  if (dataDir === null || !existsSync(join(dataDir, 'identity.json'))) throw error;
  const there = { ...cli, env: { ...cli.env, SWARMD_DATA_DIR: dataDir } };
  const { leaveWithoutDaemon } = await import('../../daemon/abandon.ts');
  await leaveWithoutDaemon(nodeOptionsOf(command, there), (line) => printError(cli, line));
  printLine(cli, 'This node left the cluster.');
  printError(
    cli,
    'Its daemon was not running, so no manager was notified. Unless this was a copy of another node, run "swarmd node rm --force" on a manager.',
  );
  return 0;
}

/** The data directory of the daemon that the command addresses; null if that is not known, or on another machine. */
function directoryOf(command: SwarmdCommand, cli: CliEnv): string | null {
  const host = hostOf(command, cli);
  if (host === `unix://${localSocketOf(command, cli)}`) return dataDirOf(command, cli);
  // If --data-dir and the socket name different daemons, it is ambiguous which one is meant.
  const isNamed = inheritedFlags(command)['dataDir'] !== undefined;
  return isNamed ? null : (/^unix:\/\/(\/.+)\/swarmd\.sock$/.exec(host)?.[1] ?? null);
}
