/** The context that `swarmd login` signs in to, and how its cluster is verified before there is a token. */
import { hash, X509Certificate } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { SwarmdError } from '../../../base/errors.ts';
import { parseTarget } from '../../../http/client.ts';
import { parseToken } from '../../../model/access/token.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import {
  DEFAULT_CONTEXT,
  findContext,
  type NamedContext,
  readContexts,
  requireContextName,
  storePath,
} from '../../connection/context-store.ts';
import { hostsOf, selectionOf } from '../../connection/host.ts';
import type { CliEnv } from '../../context.ts';
import { FlagReader } from '../../flags/values.ts';
import { readFlagFile } from './oidc-actions.ts';

/** The context as it is to be stored. It still has its old token, if any. */
export function loginContext(cli: CliEnv, command: SwarmdCommand, address: string | undefined): NamedContext {
  const flags = new FlagReader(command.opts());
  const selection = address === undefined ? selectionOf(command, cli) : { host: address };
  if ('context' in selection && selection.context === DEFAULT_CONTEXT)
    throw new UsageError("give a manager's address, such as tcp://manager:2376", fullName(command), 1);
  const context =
    'host' in selection
      ? contextFor(cli, selection.host, flags.text('name'))
      : findContext(readContexts(cli), selection.context);
  return context.host.startsWith('tcp://') ? withTrust(cli, context, flags) : context;
}

function contextFor(cli: CliEnv, address: string, givenName: string | undefined): NamedContext {
  const host = address.includes('://') ? address : `tcp://${address}`;
  const target = host.startsWith('tcp://') ? parseTarget(host) : null;
  if (target === null || !('host' in target))
    throw new UsageError(`invalid address "${address}": sign in at tcp://HOST:PORT`);
  const name =
    givenName ??
    target.host
      .replace(/[^\w.+-]/g, '-')
      .replace(/^[\W_]+/, '')
      .slice(0, 64);
  requireContextName(name);
  const known = readContexts(cli).contexts.find((context) => context.name === name);
  if (name !== DEFAULT_CONTEXT && (known === undefined || hostsOf(known).includes(host)))
    return known ?? { name, description: '', host };
  throw new SwarmdError('ALREADY_EXISTS', `context "${name}" is for another address; choose one with --name`);
}

function withTrust(cli: CliEnv, context: NamedContext, flags: FlagReader): NamedContext {
  const [caFile, digest] = [flags.text('ca-file'), flags.text('ca-digest')];
  const { certPath, rootDigest, ...rest } = context;
  if (caFile !== undefined && digest !== undefined)
    throw new UsageError('--ca-file and --ca-digest cannot be combined');
  if (caFile !== undefined) return { ...rest, certPath: storeCa(cli, readFlagFile(cli, 'ca-file', caFile)) };
  if (digest !== undefined) {
    if (/^[0-9a-z]{50}$/.test(digest)) return { ...rest, rootDigest: digest };
    throw new UsageError('--ca-digest must be the 50 digits and letters that "swarmd oidc show" prints');
  }
  if ((certPath ?? rootDigest) !== undefined) return context;
  if (context.token !== undefined) return { ...context, rootDigest: parseToken(context.token).rootDigest };
  const fromEnvironment = cli.env['SWARMD_CERT_PATH'] ?? '';
  if (fromEnvironment !== '') return { ...context, certPath: resolve(cli.cwd, fromEnvironment) };
  throw new SwarmdError(
    'INVALID_ARGUMENT',
    `cannot verify ${context.host}: give --ca-digest or --ca-file. An admin gets the whole command from "swarmd oidc show"`,
  );
}

/** Copies the certificates into a directory that is named after them, and returns it. */
function storeCa(cli: CliEnv, pem: string): string {
  try {
    new X509Certificate(pem);
  } catch (cause) {
    throw new SwarmdError('INVALID_ARGUMENT', '--ca-file: the file has no PEM certificate', { cause });
  }
  const directory = join(dirname(storePath(cli)), 'ca', hash('sha256', pem).slice(0, 32));
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  writeFileSync(join(directory, 'ca.pem'), pem);
  return directory;
}
