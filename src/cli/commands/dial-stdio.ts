/** `dial-stdio`: the command that ssh runs on the remote host of an `ssh://` address. */
import { existsSync } from 'node:fs';
import { CONFIG_FILE, DEFAULT_DATA_DIR } from '../../host/install/paths.ts';
import { NO_PERMISSION, probeSocket, serveTunnel } from '../../host/remote/tunnel-server.ts';
import type { SwarmdCommand } from '../command.ts';
import type { CliEnv } from '../context.ts';
import { localSocketOf } from '../daemon/data-dir.ts';

/**
 * Tunnels standard input and output to the socket at `path`, or else to the user's daemon; contexts on this host are
 * ignored. Exits with NO_PERMISSION if only root can reach the daemon, so that the caller can retry with sudo.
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
