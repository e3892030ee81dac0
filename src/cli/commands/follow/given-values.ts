/** Reads the values that flags give to a followed stack. No error quotes a value. */
import { statSync } from 'node:fs';
import { normalize, relative, resolve } from 'node:path';
import { invalidArgument } from '../../../base/errors.ts';
import { isRepositoryPath } from '../../../model/follow/git-names.ts';
import {
  type SourceValues,
  type ValueFile,
  type ValueNames,
  VALUES_BYTES_MAX,
  VARIABLE_NAME,
} from '../../../model/follow/values.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { parseEnvFile } from '../../../stacks/compose/env-file.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printWarnings } from '../../output/format.ts';
import { readGivenBytes } from '../stack/compose-files.ts';
import type { Checkout } from './checkout.ts';
import type { ValueFlags } from './flags.ts';

/**
 * `-e` wins over the files of variables, and a later file over an earlier one.
 * @param cwd where the paths of `--secret-file` start. Unlike Compose's flags, its `..` does not go by `PWD`.
 */
export async function givenValues(cli: CliEnv, flags: ValueFlags, cwd = cli.cwd): Promise<SourceValues> {
  const paths = flags.secretFile.map(splitPair);
  if ([...flags.envFile, ...paths.map(([, file]) => file)].filter((file) => file === '-').length > 1)
    throw invalidArgument('only one file can be standard input');
  const named = new Map(flags.env.map((text) => variableOf(cli, text)));
  const files = new Map<string, ValueFile>();
  for (const [path, file = path] of paths) {
    if (!isRepositoryPath(path))
      throw invalidArgument(
        `invalid path "${path}" for --secret-file: must be a path from the repository's root; example: --secret-file certs/site.key=/etc/ssl/site.key`,
      );
    files.set(normalize(path), await readValueFile({ ...cli, cwd }, file));
  }
  return { variables: await readVariables(cli, flags.envFile, named), files: Object.fromEntries(files) };
}

/** The files of `--secret-file`, marked so that builds get them. Managers of 0.4.0 do not know the mark. */
export async function namedFiles(
  api: ApiConnection,
  { files }: SourceValues,
): Promise<SourceValues['files']> {
  const named = Object.entries(files).map(([path, file]) => [path, { ...file, isNamed: true }] as const);
  return named.length > 0 && (await clusterSupports(api, 'followedValues'))
    ? Object.fromEntries(named)
    : files;
}

/**
 * The files of variables that the stack also keeps as files, such as that of `env_file: .env.prod`, by their paths.
 * The services read the kept file, so the variables alone would not reach them.
 */
export async function alsoKeptFiles(
  cli: CliEnv,
  checkout: Checkout | null,
  envFiles: readonly string[],
  kept: ValueNames,
): Promise<Record<string, ValueFile>> {
  const files = new Map<string, ValueFile>();
  for (const file of envFiles) {
    const path = checkout?.pathOf(file) ?? relative(cli.cwd, resolve(cli.cwd, file));
    if (kept.files.includes(path)) files.set(path, await readValueFile(cli, file));
  }
  return Object.fromEntries(files);
}

function splitPair(text: string): [string, string?] {
  const equals = text.indexOf('=');
  return equals < 0 ? [text] : [text.slice(0, equals), text.slice(equals + 1)];
}

export function shellValue({ env }: CliEnv, name: string): string | undefined {
  return Object.hasOwn(env, name) ? env[name] : undefined;
}

function variableOf(cli: CliEnv, text: string): [string, string] {
  const [name, value = shellValue(cli, name)] = splitPair(text);
  if (!VARIABLE_NAME.test(name))
    throw invalidArgument('-e takes NAME=VALUE, or the NAME of a variable of your shell');
  if (value === undefined)
    throw invalidArgument(`-e ${name}: your shell exports no such variable; write -e ${name}=VALUE`);
  return [name, value];
}

/** The variables of the files, and above them `named`. The files cannot read the shell. */
export async function readVariables(
  cli: CliEnv,
  files: readonly string[],
  named: ReadonlyMap<string, string>,
): Promise<Record<string, string>> {
  const variables = new Map<string, string>();
  for (const file of files) {
    const asked = new Set<string>();
    const known = (name: string): string | undefined => {
      asked.add(name);
      return named.get(name);
    };
    const read = parseEnvFile(await readContent(cli, file), 'compose', known, (name) => variables.get(name));
    if (!read.ok) throw invalidArgument(`${file}: ${read.reason}`);
    for (const { name, value } of read.value.assignments) variables.set(name, value);
    for (const name of asked.difference(named).difference(variables))
      if (shellValue(cli, name) !== undefined)
        throw invalidArgument(`${file} uses ${name} of your shell, which is sent only if you add -e ${name}`);
    printWarnings(
      cli,
      read.value.notes.map((note) => `${file}: ${note}`),
    );
  }
  return Object.fromEntries([...variables, ...named]);
}

/** The content is kept byte for byte, as `up` deploys it. */
export async function readValueFile(cli: CliEnv, file: string): Promise<ValueFile> {
  const data = Buffer.from(await readContent(cli, file)).toString('base64');
  const stats = file === '-' ? null : statSync(resolve(cli.cwd, file));
  if (stats?.isFile() !== true) return { data, mode: 0o644 };
  return { data, mode: stats.mode & 0o777, uid: stats.uid, gid: stats.gid };
}

async function readContent(cli: CliEnv, file: string): Promise<Uint8Array> {
  const content = file === '-' ? await cli.readStdin() : readGivenBytes(cli, file);
  // The command before the pipe has probably failed.
  if (file === '-' && content.length === 0) throw invalidArgument('standard input is empty');
  if (content.length <= VALUES_BYTES_MAX) return content;
  throw invalidArgument(
    `${file} is larger than the ${VALUES_BYTES_MAX / 1024} KiB of values that a stack keeps; commit it, or use an external secret`,
  );
}
