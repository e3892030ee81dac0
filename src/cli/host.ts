/** Which daemon a command talks to: `--host`, SWARMD_HOST, or the socket of the data folder. */
import type { SwarmdCommand } from './command.ts';
import type { ApiConnection, Outside } from './context.ts';
import { localSocketOf } from './data-dir.ts';
import { inheritedFlags } from './inherited-flags.ts';

/** Adds `--host` and `--data-dir` to a command, so that they may also stand after its name. */
export function withConnectionFlags(command: SwarmdCommand, names = '-H, --host <address>'): SwarmdCommand {
  return command
    .value(names, 'daemon to talk to: unix:///path/swarmd.sock or tcp://host:port (env SWARMD_HOST)')
    .value('--data-dir <folder>', "the daemon's data folder (env SWARMD_DATA_DIR)");
}

/** The address of the daemon's API. */
export function hostOf(command: SwarmdCommand, outside: Outside): string {
  const given = inheritedFlags(command);
  const host = given['host'] ?? given['H'];
  if (host !== undefined && host !== '') return host;
  const fromEnvironment = outside.env['SWARMD_HOST'];
  // A data folder given for this command is nearer than an address set for all.
  if (given['dataDir'] === undefined && fromEnvironment !== undefined && fromEnvironment !== '')
    return fromEnvironment;
  return `unix://${localSocketOf(command, outside)}`;
}

/** Calls `work` with a connection to the daemon and closes it. */
export async function withApi<T>(
  command: SwarmdCommand,
  outside: Outside,
  work: (api: ApiConnection) => Promise<T>,
): Promise<T> {
  const api = outside.connect(hostOf(command, outside));
  try {
    return await work(api);
  } finally {
    api.close();
  }
}
