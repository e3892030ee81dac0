/**
 * `swarmd uninstall`: stops the service and its data plane, and removes what `swarmd install` wrote.
 *
 * Invariants: it never stops a task or leaves a cluster; data is deleted only with `purge`, only in the default data
 * directory, and never under a running daemon; the executable is removed last, so that a failed run can be repeated.
 */
import { existsSync, lstatSync, realpathSync } from 'node:fs';
import { access, constants, readdir, rm, rmdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { failedPrecondition, SwarmdError } from '../../base/errors.ts';
import { stopDataPlane } from '../../data-plane/stop.ts';
import { onPath, removeLeftovers } from './file-transaction.ts';
import { type InstallContext, isClusterMember, isPackaged, overridingUnit } from './host.ts';
import { CONFIG_FILE, DEFAULT_DATA_DIR, installLayout, OVERRIDING_UNIT, UNIT_NAME } from './paths.ts';
import * as systemd from './systemd.ts';

export interface UninstallOptions {
  /** Also delete the configuration file and the data directory. */
  readonly purge: boolean;
  /** Purge even though the node is a member of a cluster. */
  readonly force: boolean;
}

export async function uninstall(options: UninstallOptions, context: InstallContext): Promise<void> {
  if (await isPackaged()) {
    const message = 'swarmd is installed as a Debian package; remove it with: apt remove swarmd';
    throw failedPrecondition(message);
  }
  const state = systemd.hasSystemd() ? await systemd.unitState() : null;
  const pid = await context.daemonPid();
  const otherDaemon = pid === state?.mainPid ? null : pid;
  if (options.purge) checkPurge(options, context.dataDir, otherDaemon);
  const override = await overridingUnit();
  const files = installedFiles(override === 'shipped');
  for (const path of files) await onPath(path, () => access(dirname(path), constants.W_OK));

  if (state?.isActive === true) {
    context.report(`Stopping ${UNIT_NAME}`);
    await systemd.controlUnit('stop', context.signal);
  }
  if (state?.isLoaded === true) await systemd.controlUnit('disable');
  if (otherDaemon === null && existsSync(context.dataDir)) await stopDataPlane(realpathSync(context.dataDir));
  if (options.purge) await purge(context);
  for (const path of files) {
    await onPath(path, async () => {
      await removeLeftovers(path);
      await rm(path);
    });
  }
  if (state !== null) await systemd.reloadUnits();

  context.report(files.length === 0 ? 'swarmd is not installed in /usr/local.' : 'Uninstalled swarmd.');
  if (override === 'edited') context.report(`Kept your ${OVERRIDING_UNIT}.`);
  if (!options.purge) reportKept(context, otherDaemon);
}

function checkPurge({ force }: UninstallOptions, dataDir: string, otherDaemon: number | null): void {
  if (otherDaemon !== null) {
    throw new SwarmdError(
      'LOCKED',
      `a daemon outside ${UNIT_NAME} (process ${otherDaemon}) uses ${dataDir}; stop it before purging`,
    );
  }
  if (isClusterMember(dataDir) && !force) {
    throw failedPrecondition(
      'this node is a member of a cluster. Run "swarmd leave" first, which also removes its tasks and networks. If the daemon cannot run, add --force to delete the data anyway',
    );
  }
}

function installedFiles(hasCopiedUnit: boolean): string[] {
  const { binary, ...others } = installLayout;
  // A symbolic link, into a checkout or from npm, was not installed by us.
  const isFile = (path: string): boolean => lstatSync(path, { throwIfNoEntry: false })?.isFile() === true;
  return [...(hasCopiedUnit ? [OVERRIDING_UNIT] : []), ...[...Object.values(others), binary].filter(isFile)];
}

async function purge({ dataDir, report }: InstallContext): Promise<void> {
  const isDirectory = lstatSync(dataDir, { throwIfNoEntry: false })?.isDirectory() === true;
  if (dataDir === DEFAULT_DATA_DIR && isDirectory) {
    await onPath(dataDir, async () => {
      for (const name of await readdir(dataDir)) await rm(join(dataDir, name), { recursive: true });
    });
    // It stays if it is a mount point.
    await rmdir(dataDir).catch(() => {});
    report(`Deleted the data in ${dataDir}.`);
  } else if (existsSync(dataDir)) {
    report(`Kept ${dataDir}: a data directory that you chose may hold other files. Delete it yourself.`);
  }
  await onPath(CONFIG_FILE, () => rm(CONFIG_FILE, { force: true }));
  // It stays if the administrator keeps other files there, such as certificates.
  await rmdir(dirname(CONFIG_FILE)).catch(() => {});
}

function reportKept({ dataDir, report, warn }: InstallContext, otherDaemon: number | null): void {
  const kept = [dataDir, CONFIG_FILE].filter((path) => existsSync(path));
  if (kept.length > 0) report(`Kept ${kept.join(' and ')}.`);
  if (otherDaemon !== null) warn(`a daemon outside ${UNIT_NAME} (process ${otherDaemon}) is still running`);
  else if (isClusterMember(dataDir)) {
    warn(
      'this node is still a member of its cluster, and its tasks keep running unsupervised. Install swarmd again to resume; "swarmd leave" then removes the tasks',
    );
  }
}
