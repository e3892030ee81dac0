/** Where the daemon of this machine keeps its data and its socket, and which configuration applies to it. */
import { realpathSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { SwarmdCommand } from '../command.ts';
import { type ConfigFile, pathOf, readConfigFile } from './config-file.ts';
import type { CliEnv } from '../context.ts';
import { inheritedFlags } from '../flags/inherited.ts';
import { readSavedOptions } from './saved-options.ts';

/** The data directory, absolute: flag, environment, configuration file, or the default for the user. */
export function dataDirOf(command: SwarmdCommand, cli: CliEnv): string {
  return givenDataDir(command, cli) ?? configuredDataDir(readConfigFile(command, cli), cli);
}

function givenDataDir(command: SwarmdCommand, cli: CliEnv): string | undefined {
  const given = inheritedFlags(command)['dataDir'] ?? cli.env['SWARMD_DATA_DIR'];
  return given === undefined || given === '' ? undefined : resolve(cli.cwd, given);
}

function configuredDataDir({ entries }: ConfigFile, cli: CliEnv): string {
  const entry = entries.get('data-dir');
  if (entry !== undefined) return pathOf('data-dir', entry.value, cli.home);
  return cli.isRoot ? '/var/lib/swarmd' : join(cli.home, '.local', 'share', 'swarmd');
}

/**
 * The entries of the configuration file that apply to this command's daemon. The default file describes one daemon: a
 * second one with another data directory must not take its socket and ports.
 */
export function configEntriesOf(command: SwarmdCommand, cli: CliEnv): ConfigFile['entries'] {
  const file = readConfigFile(command, cli);
  const given = givenDataDir(command, cli);
  if (file.isNamed || given === undefined) return file.entries;
  return realPath(given) === realPath(configuredDataDir(file, cli)) ? file.entries : new Map();
}

function realPath(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return path;
  }
}

/** Path of the API socket of this machine's daemon: where it last listened, even if the file has changed since. */
export function localSocketOf(command: SwarmdCommand, cli: CliEnv): string {
  const dataDir = dataDirOf(command, cli);
  const { socket } = readSavedOptions(dataDir);
  if (socket !== undefined) return socket;
  const entry = configEntriesOf(command, cli).get('socket');
  return entry === undefined ? join(dataDir, 'swarmd.sock') : pathOf('socket', entry.value, cli.home);
}
