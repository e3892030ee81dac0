/** Where the daemon of this machine keeps its data and its socket. */
import { join, resolve } from 'node:path';
import type { SwarmdCommand } from './command.ts';
import type { Outside } from './context.ts';
import { inheritedFlags } from './inherited-flags.ts';
import { readSavedOptions } from './saved-options.ts';

/** The data folder, absolute: flag, environment, or the default for the user. */
export function dataDirOf(command: SwarmdCommand, outside: Outside): string {
  const given = inheritedFlags(command)['dataDir'] ?? outside.env['SWARMD_DATA_DIR'];
  if (given !== undefined && given !== '') return resolve(outside.cwd, given);
  return outside.isRoot ? '/var/lib/swarmd' : join(outside.home, '.local', 'share', 'swarmd');
}

/** Path of the API socket of this machine's daemon. */
export function localSocketOf(command: SwarmdCommand, outside: Outside): string {
  const dataDir = dataDirOf(command, outside);
  return readSavedOptions(dataDir).socket ?? join(dataDir, 'swarmd.sock');
}
