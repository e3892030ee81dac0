/** The user's named contexts, stored in `~/.config/swarmd/contexts.json`. */
import {
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, isAbsolute, join } from 'node:path';
import { errorMessage, SwarmdError, systemErrorCode } from '../../base/errors.ts';
import { rejectNewerFormat } from '../../base/stored-format.ts';
import { printable } from '../../host/remote/text.ts';
import type { CliEnv } from '../context.ts';

const FORMAT = 1;
const NAME = /^[a-zA-Z0-9][\w.+-]{0,63}$/;

/** The built-in context: the daemon of this machine. It is never stored. */
export const DEFAULT_CONTEXT = 'default';

/** A named daemon address. */
export interface NamedContext {
  readonly name: string;
  readonly description: string;
  /** A unix://, tcp:// or ssh:// address. */
  readonly host: string;
  /** More managers of the cluster; never empty. Releases before 0.5.0 ignore them. */
  readonly otherHosts?: readonly string[];
  /** With `otherHosts`: the cluster that a manager must belong to. It may be the start of the id, as in a token. */
  readonly clusterId?: string;
  /** Directory of the client's certificates, for tcp://. */
  readonly certPath?: string;
  /** The API token for this host. It is never printed. */
  readonly token?: string;
  /** The digest of the cluster's root certificate, kept by `login` for the next sign-in. */
  readonly rootDigest?: string;
}

export interface ContextStore {
  /** The name that `context use` selected. */
  readonly current: string;
  readonly contexts: readonly NamedContext[];
}

export function storePath({ env, home }: CliEnv): string {
  const configHome = env['XDG_CONFIG_HOME'] ?? '';
  return join(isAbsolute(configHome) ? configHome : join(home, '.config'), 'swarmd', 'contexts.json');
}

/** Throws CORRUPT for a damaged file: falling back to the local daemon would send commands to the wrong cluster. */
export function readContexts(cli: CliEnv): ContextStore {
  const path = storePath(cli);
  const damaged = (reason: string): SwarmdError =>
    new SwarmdError('CORRUPT', `cannot read the contexts in ${path}: ${reason}; repair or delete the file`);
  let document: unknown;
  try {
    document = JSON.parse(readFileSync(path, 'utf8').trim());
  } catch (error) {
    if (isAbsent(path, error)) return { current: DEFAULT_CONTEXT, contexts: [] };
    // The parser's message quotes the text, which may hold a token.
    throw damaged(error instanceof SyntaxError ? 'it is not valid JSON' : errorMessage(error));
  }
  rejectNewerFormat(path, document, FORMAT);
  const { current = DEFAULT_CONTEXT, contexts } = (document ?? {}) as Record<string, unknown>;
  if (typeof current !== 'string' || !Array.isArray(contexts) || !contexts.every(isContext))
    throw damaged('expected "current" and a list "contexts" with name, description and host');
  return { current, contexts };
}

/** A HOME that this user cannot enter, as after `su` without `-`, holds no contexts of theirs. */
function isAbsent(path: string, error: unknown): boolean {
  const code = systemErrorCode(error);
  return code === 'ENOENT' || code === 'ENOTDIR' || (code === 'EACCES' && !existsSync(path));
}

function isContext(value: unknown): value is NamedContext {
  const {
    name,
    description,
    host,
    certPath = '',
    token = '',
    rootDigest = '',
    otherHosts = [],
    clusterId = '',
  } = (value ?? {}) as Record<string, unknown>;
  if (!Array.isArray(otherHosts)) return false;
  const fields: unknown[] = [name, description, host, certPath, token, rootDigest, clusterId, ...otherHosts];
  return fields.every((field) => typeof field === 'string');
}

/** Replaces the file atomically; a symbolic link to it stays one. */
export function writeContexts(cli: CliEnv, store: ContextStore): void {
  const named = storePath(cli);
  const path = existsSync(named) ? realpathSync(named) : named;
  const temporary = `${path}.${crypto.randomUUID()}`;
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    writeFileSync(temporary, `${JSON.stringify({ format: FORMAT, ...store }, null, 2)}\n`, {
      mode: 0o600,
      flush: true,
    });
    renameSync(temporary, path);
  } catch (cause) {
    if (existsSync(temporary)) rmSync(temporary);
    throw new SwarmdError('FAILED_PRECONDITION', `cannot write ${path}: ${errorMessage(cause)}`, { cause });
  }
}

/** Throws NOT_FOUND for a name that is not stored. */
export function findContext({ contexts }: ContextStore, name: string): NamedContext {
  const found = contexts.find((context) => context.name === name);
  if (found !== undefined) return found;
  throw new SwarmdError('NOT_FOUND', `context "${name}" does not exist; see "swarmd context ls"`);
}

export function requireContextName(name: string): void {
  if (NAME.test(name)) return;
  const rule = 'use up to 64 letters, digits and "_.+-", beginning with a letter or digit';
  throw new SwarmdError('INVALID_ARGUMENT', `invalid context name "${printable(name)}": ${rule}`);
}
