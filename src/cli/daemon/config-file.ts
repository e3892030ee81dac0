/**
 * Finding and reading the daemon's configuration file.
 *
 * Every command may need the file to find the daemon, and must start fast: the YAML parser is loaded before a command
 * runs, and only if a file has more than comments. Reading is synchronous after that.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { assert } from '../../base/assert.ts';
import { errorMessage, SwarmdError, systemErrorCode } from '../../base/errors.ts';
import { decodeText, withLineFeeds } from '../../base/text-file.ts';
import type { MappingEntry, Mark, parseYaml, YamlNode } from '../../stacks/compose/yaml/tree.ts';
import { type SwarmdCommand, UsageError } from '../command.ts';
import type { CliEnv } from '../context.ts';
import { inheritedFlags } from '../flags/inherited.ts';

/** A parsed configuration file; its keys and values are not validated yet. */
export interface ConfigFile {
  /** Whether `--config` or SWARMD_CONFIG names it; otherwise it is the default file. */
  readonly isNamed: boolean;
  readonly entries: ReadonlyMap<string, MappingEntry>;
}

let parse: typeof parseYaml | null = null;

/** Adds `--config` to a command. */
export function withConfigFlag(command: SwarmdCommand): SwarmdCommand {
  return command.value('--config <file>', "the daemon's configuration file (env SWARMD_CONFIG)");
}

/** Lets every command of the program read the configuration file. */
export function withConfigFile(program: SwarmdCommand, cli: CliEnv): void {
  withConfigFlag(program).hook('preAction', async (_program, command) => {
    // `install` reads the default file whatever the environment names.
    const paths = [namedConfigPath(command as SwarmdCommand, cli), defaultConfigPath(cli)];
    if (paths.some((path) => path !== undefined && needsParser(path)))
      parse = (await import('../../stacks/compose/yaml/tree.ts')).parseYaml;
  });
}

/** The absolute path that `--config` or SWARMD_CONFIG names. */
export function namedConfigPath(command: SwarmdCommand, cli: CliEnv): string | undefined {
  const named = inheritedFlags(command)['config'] || cli.env['SWARMD_CONFIG'];
  return named ? resolve(cli.cwd, named) : undefined;
}

function defaultConfigPath({ isRoot, env, home }: CliEnv): string {
  if (isRoot) return '/etc/swarmd/swarmd.yml';
  const base = env['XDG_CONFIG_HOME'] ?? '';
  // The XDG specification calls a relative path invalid.
  return join(isAbsolute(base) ? base : join(home, '.config'), 'swarmd', 'swarmd.yml');
}

/** Reads the named file, or else the default one, which may be missing. Throws UsageError. */
export function readConfigFile(command: SwarmdCommand, cli: CliEnv): ConfigFile {
  const named = namedConfigPath(command, cli);
  const path = named ?? defaultConfigPath(cli);
  const isNamed = named !== undefined;
  try {
    return { isNamed, entries: entriesOf(path, readText(path)) };
  } catch (error) {
    if (error instanceof UsageError) throw error;
    if (error instanceof SwarmdError) throw new UsageError(error.message);
    if (!isNamed && isOutOfReach(path, error)) return { isNamed, entries: new Map() };
    throw new UsageError(`cannot read the configuration file ${path}: ${errorMessage(error)}`);
  }
}

/** A missing file, or one in a directory that this user cannot enter, as after `sudo -u` with the caller's HOME. */
function isOutOfReach(path: string, error: unknown): boolean {
  const code = systemErrorCode(error);
  return code === 'ENOENT' || code === 'ENOTDIR' || (code === 'EACCES' && !existsSync(path));
}

function entriesOf(path: string, text: string): ConfigFile['entries'] {
  if (!hasSettings(text)) return new Map();
  assert(parse !== null, 'the YAML parser is loaded before a command reads the configuration file');
  const root = parse(path, text);
  if (root === null || isNull(root)) return new Map();
  if (root.kind === 'mapping') return root.entries;
  throw configError(root.mark, 'expected lines of the form "key: value", such as "log-level: debug"');
}

function needsParser(path: string): boolean {
  try {
    return hasSettings(readText(path));
  } catch {
    // The command reports this if it needs the file.
    return false;
  }
}

function hasSettings(text: string): boolean {
  return /^\s*[^\s#]/m.test(text);
}

/** UTF-8, or UTF-16 with a byte order mark; the decoder drops the mark. */
function readText(path: string): string {
  // The file is read more than once, and a pipe would seem empty the second time.
  if (statSync(path).isFIFO()) throw new Error('it is a pipe; save its content to a file');
  const text = withLineFeeds(decodeText(readFileSync(path)));
  // Text pasted from a web page has no-break spaces where YAML needs spaces: before a key and after its colon.
  return text.replaceAll(/^[- \u00A0]*(?:[^\s:]+:\u00A0)?/gm, (start) => start.replaceAll('\u00A0', ' '));
}

/** An error that starts with `file:line:`. */
export function configError({ file, line }: Mark, message: string): UsageError {
  return new UsageError(`${file}:${line}: ${message}`);
}

/** Whether nothing was written after a key or dash. */
export function isNull(node: YamlNode): boolean {
  return node.kind === 'scalar' && node.value === null;
}

/** The text of a single value, as a flag would be given it. */
export function textOf(key: string, node: YamlNode): string {
  if (node.kind !== 'scalar')
    throw configError(
      node.mark,
      `${key}: expected a single value, not a ${node.kind === 'mapping' ? 'map' : 'list'}`,
    );
  const text = node.text.trim();
  if (isNull(node) || text === '') throw configError(node.mark, `${key}: the value is missing`);
  return text;
}

/** A path, resolved against the directory of the file; `~/` is the home directory. */
export function pathOf(key: string, node: YamlNode, home: string): string {
  const text = textOf(key, node);
  return text.startsWith('~/') ? join(home, text.slice(2)) : resolve(dirname(node.mark.file), text);
}
