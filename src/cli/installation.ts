/** Runs `install` and `uninstall`: checks privileges and flags, and holds a lock so that only one runs at a time. */
import { join } from 'node:path';
import { SwarmdError } from '../base/errors.ts';
import type { InstallContext } from '../host/install/host.ts';
import { install } from '../host/install/install.ts';
import { CONFIG_FILE } from '../host/install/paths.ts';
import { uninstall } from '../host/install/uninstall.ts';
import { liveOwner, lockDataDir } from '../membership/data-dir/lock.ts';
import { fullName, type SwarmdCommand, UsageError } from './command.ts';
import { withLocalApi } from './connection/host.ts';
import type { CliEnv } from './context.ts';
import { dataDirOf, localSocketOf } from './daemon/data-dir.ts';
import { inheritedFlags } from './flags/inherited.ts';
import { warnOfRestarts } from './output/fence-warnings.ts';
import { manPage } from './output/man-page.ts';
import { printError, printLine } from './output/format.ts';

const LOCK_DIRECTORY = '/run/swarmd-install';
/** How long the running daemon may take to describe its cluster. */
const QUERY_MS = 5_000;

export async function runInstall(command: SwarmdCommand, cli: CliEnv): Promise<number> {
  const { executable, version } = cli;
  if (executable === null) {
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      `only the single executable can install itself. Build it in a checkout with "npm run dist", then run: sudo dist/swarmd-linux-${process.arch} install`,
    );
  }
  const { service, allowDowngrade = false } = command.opts<{ service: boolean; allowDowngrade?: boolean }>();
  return await onThisHost(command, cli, (context) => {
    const page = manPage(command.parent ?? command, version);
    const searchPath = cli.env['PATH'] ?? '';
    return install({ executable, version, manPage: page, service, allowDowngrade, searchPath }, context);
  });
}

export async function runUninstall(command: SwarmdCommand, cli: CliEnv): Promise<number> {
  const { purge = false, force = false } = command.opts<{ purge?: boolean; force?: boolean }>();
  return await onThisHost(command, cli, (context) => uninstall({ purge, force }, context));
}

async function onThisHost(
  command: SwarmdCommand,
  cli: CliEnv,
  work: (context: InstallContext) => Promise<void>,
): Promise<number> {
  if (inheritedFlags(command)['dataDir'] !== undefined)
    throw new UsageError(
      `the service's data directory is set with data-dir in ${CONFIG_FILE}`,
      fullName(command),
    );
  if (!cli.isRoot)
    throw new SwarmdError('PERMISSION_DENIED', `"${fullName(command)}" needs root; run it with sudo`);
  // The service does not inherit this shell's environment.
  const dataDir = dataDirOf(command, { ...cli, env: {} });
  const lock = await lockDataDir(LOCK_DIRECTORY).catch((cause: unknown) => {
    if (!(cause instanceof SwarmdError) || cause.code !== 'LOCKED') throw cause;
    throw new SwarmdError('LOCKED', 'another install or uninstall is running; wait for it to finish', {
      cause,
    });
  });
  try {
    await work({
      dataDir,
      daemonPid: () => liveOwner(join(dataDir, 'swarmd.pid')),
      report: (line) => printLine(cli, line),
      warn: (line) => printError(cli, `warning: ${line}`),
      warnOfRestart: () => warnOfOwnRestart(cli, localSocketOf(command, { ...cli, env: {} })),
      signal: cli.interrupt,
    });
    return 0;
  } finally {
    await lock.release();
  }
}

async function warnOfOwnRestart(cli: CliEnv, socketPath: string): Promise<void> {
  const signal = AbortSignal.any([cli.interrupt, AbortSignal.timeout(QUERY_MS)]);
  try {
    await withLocalApi(cli, socketPath, async (api) => {
      const { role, nodeId } = await api.call('info', {}, { signal });
      if (role === 'manager') await warnOfRestarts(cli, api, [nodeId], signal);
    });
  } catch {
    // A daemon that hangs or has no leader must remain upgradable.
    cli.interrupt.throwIfAborted();
  }
}
