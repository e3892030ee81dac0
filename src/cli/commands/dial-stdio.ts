/** `dial-stdio`: what ssh runs on the host of an `ssh://` address. */
import { existsSync } from 'node:fs';
import { CONFIG_FILE, DEFAULT_DATA_DIR } from '../../install/paths.ts';
import { NO_PERMISSION, probeSocket, serveTunnel } from '../../remote/tunnel-server.ts';
import type { SwarmdCommand } from '../command.ts';
import type { CliEnv } from '../context.ts';
import { localSocketOf } from '../daemon/data-dir.ts';

/**
 * Serves the socket at `path`, or else that of the user's daemon; contexts on this host play no part. Exits with
 * NO_PERMISSION where only root can reach the daemon, so that the caller can try sudo.
 */
export async function dialStdio(
  cli: CliEnv,
  command: SwarmdCommand,
  path: string | undefined,
): Promise<number> {
  const socketPath = path ?? localSocketOf(command, cli);
  const failure = await probeSocket(socketPath);
  const meansSystemDaemon =
    path === undefined && !cli.isRoot && [CONFIG_FILE, DEFAULT_DATA_DIR].some(existsSync);
  if (failure === 'EACCES' || (failure !== null && meansSystemDaemon)) return NO_PERMISSION;
  const { input, output } = cli.openStdio();
  await serveTunnel(socketPath, input, output, cli.interrupt);
  return 0;
}
