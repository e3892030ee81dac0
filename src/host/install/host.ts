/** What `install` and `uninstall` need of the host: its commands, and what is installed on it already. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { SwarmdError } from '../../base/errors.ts';
import { isShippedUnit } from './contents.ts';
import { INSTALLED_BINARY, OVERRIDING_UNIT } from './paths.ts';
import { parseVersionOutput } from './version.ts';

/** What the command line passes to `install` and `uninstall`. */
export interface InstallContext {
  /** The service's data directory. */
  readonly dataDir: string;
  /** Process id of the daemon that holds the data directory; null if none does. */
  readonly daemonPid: () => Promise<number | null>;
  /** Prints a line of progress. */
  readonly report: (line: string) => void;
  readonly warn: (line: string) => void;
  /** Warns if a restart of the running daemon can stop tasks on other nodes. */
  readonly warnOfRestart: () => Promise<void>;
  readonly signal: AbortSignal;
}

/** The directories in which the service finds its commands. */
const COMMAND_PATH = ['/usr/local/sbin', '/usr/local/bin', '/usr/sbin', '/usr/bin', '/sbin', '/bin'];
/** Longer than the unit's timeouts for a stop and a start together. */
const COMMAND_TIMEOUT_MS = 300_000;

/** Runs a command without a shell and returns its output. Rejects with RUNTIME unless it exits with 0. */
export function runCommand(argv: readonly [string, ...string[]], signal?: AbortSignal): Promise<string> {
  const [command, ...args] = argv;
  const options = { env: { PATH: COMMAND_PATH.join(':'), LC_ALL: 'C' }, timeout: COMMAND_TIMEOUT_MS, signal };
  return new Promise((resolve, reject) => {
    execFile(command, args, options, (cause, stdout, stderr) => {
      if (cause === null) resolve(stdout);
      else if (signal?.aborted === true) reject(new SwarmdError('CANCELLED', 'interrupted', { cause }));
      else {
        const reason = stderr.trim() || cause.message.trim();
        reject(new SwarmdError('RUNTIME', `"${argv.join(' ')}" failed: ${reason}`, { cause }));
      }
    });
  });
}

export function hasCommand(name: string): boolean {
  return COMMAND_PATH.some((directory) => existsSync(join(directory, name)));
}

/** Whether the Debian package is installed. One that was removed but not purged is not. */
export async function isPackaged(): Promise<boolean> {
  const query = runCommand(['dpkg-query', '--show', '--showformat=${db:Status-Status}', 'swarmd']);
  return !['not-installed', 'config-files'].includes(await query.catch(() => 'not-installed'));
}

/** The version of the installed executable; null if there is none or it does not run. */
export async function installedVersion(): Promise<string | null> {
  return parseVersionOutput(await runCommand([INSTALLED_BINARY, '--version']).catch(() => ''));
}

/** What the administrator's unit is: absent, a plain copy of one that swarmd shipped, or their own. */
export async function overridingUnit(): Promise<'none' | 'shipped' | 'edited'> {
  const text = await readFile(OVERRIDING_UNIT, 'utf8').catch(() => null);
  if (text === null) return 'none';
  return isShippedUnit(text) ? 'shipped' : 'edited';
}

/** Whether the data directory belongs to a cluster. It needs no running daemon. */
export function isClusterMember(dataDir: string): boolean {
  return existsSync(join(dataDir, 'identity.json'));
}
