/**
 * Finds the user's registry credentials where the Docker CLI does: in `DOCKER_AUTH_CONFIG`, from the credential helper
 * named in Docker's configuration file, or in that file.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { errorMessage, SwarmdError, systemErrorCode } from '../base/errors.ts';
import { registryOf } from '../model/image-reference.ts';
import type { CliEnv } from './context.ts';

/** A JSON object in Docker's configuration. */
type Fields = Readonly<Record<string, unknown>>;

/** Docker Hub's key in the configuration file. */
const HUB = 'https://index.docker.io/v1/';
const HUB_HOSTS = new Set(['docker.io', 'index.docker.io', 'registry-1.docker.io']);
const HELPER_TIMEOUT_MS = 30_000;

type Caller = Pick<CliEnv, 'env' | 'home'>;

/** The `X-Registry-Auth` value for the image's registry; absent if the user has no credentials for it. */
export function registryAuthFor(cli: Caller, image: string): { readonly registryAuth?: string } {
  if (image === '') return {};
  const registry = registryOf(image);
  const key = registry === 'docker.io' ? HUB : registry;
  const fromEnvironment = parseConfig(cli.env['DOCKER_AUTH_CONFIG'] ?? '', 'DOCKER_AUTH_CONFIG');
  const found = loginOf(cli, fromEnvironment, key) ?? loginOf(cli, readConfig(cli), key);
  if (found === null) return {};
  const text = JSON.stringify({ ...found, serveraddress: key });
  // Engines require padded base64url, and Node's 'base64url' omits the padding.
  const registryAuth = Buffer.from(text).toString('base64').replaceAll('+', '-').replaceAll('/', '_');
  return { registryAuth };
}

/** The proxy variables that Docker's configuration gives every build, in both cases. */
export function proxyBuildArgs(cli: Caller): Record<string, string> {
  const proxies = fieldsOf(fieldsOf(field(readConfig(cli), 'proxies'))['default']);
  const args: Record<string, string> = {};
  for (const kind of ['http', 'https', 'ftp', 'no', 'all']) {
    const value = textField(proxies, `${kind}Proxy`);
    if (value !== '') for (const name of [`${kind}_proxy`, `${kind.toUpperCase()}_PROXY`]) args[name] = value;
  }
  return args;
}

function readConfig({ env, home }: Caller): Fields {
  const path = join(env['DOCKER_CONFIG'] || join(home, '.docker'), 'config.json');
  let text: string;
  try {
    text = readFileSync(path, 'utf8');
  } catch (error) {
    if (systemErrorCode(error) === 'ENOENT') return {};
    throw new SwarmdError('INVALID_ARGUMENT', `--with-registry-auth: ${path}: ${errorMessage(error)}`);
  }
  return parseConfig(text, path);
}

function parseConfig(text: string, source: string): Fields {
  // This also removes a byte order mark.
  const trimmed = text.trim();
  try {
    return trimmed === '' ? {} : fieldsOf(JSON.parse(trimmed));
  } catch {
    // The parser's message quotes the text, which holds passwords.
    throw new SwarmdError('INVALID_ARGUMENT', `--with-registry-auth: ${source} is not valid JSON`);
  }
}

function fieldsOf(value: unknown): Fields {
  return typeof value === 'object' && value !== null ? (value as Fields) : {};
}

/** Docker matches field names without regard to case. */
function field(fields: Fields, name: string): unknown {
  return Object.entries(fields).find(([key]) => key.toLowerCase() === name.toLowerCase())?.[1];
}

function textField(fields: Fields, name: string): string {
  const value = field(fields, name);
  return typeof value === 'string' ? value : '';
}

/** The entry for a registry. Names may have a scheme or a path, and Docker Hub has several. */
function entryFor(table: unknown, key: string): unknown {
  const hostOf = (name: string): string => {
    const host = name
      .toLowerCase()
      .replace(/^https?:\/\//, '')
      .replace(/\/.*$/, '');
    return HUB_HOSTS.has(host) ? 'docker.io' : host;
  };
  const entries = Object.entries(fieldsOf(table));
  return (entries.find(([name]) => name === key) ??
    entries.find(([name]) => hostOf(name) === hostOf(key)))?.[1];
}

function loginOf(cli: Caller, config: Fields, key: string): object | null {
  const named = entryFor(field(config, 'credHelpers'), key);
  const helper = typeof named === 'string' ? named : textField(config, 'credsStore');
  const stored = helper === '' ? null : ofHelper(cli, helper, key);
  return stored ?? ofEntry(fieldsOf(entryFor(field(config, 'auths'), key)));
}

function ofEntry(entry: Fields): object | null {
  const decoded = Buffer.from(textField(entry, 'auth'), 'base64').toString('utf8');
  const [name = '', ...rest] = decoded.split(':');
  const username = decoded === '' ? textField(entry, 'username') : name;
  const password = decoded === '' ? textField(entry, 'password') : rest.join(':');
  const [identitytoken, registrytoken] = [
    textField(entry, 'identitytoken'),
    textField(entry, 'registrytoken'),
  ];
  if (registrytoken !== '') return { registrytoken };
  if (identitytoken !== '') return { username, identitytoken };
  return username === '' ? null : { username, password };
}

function ofHelper({ env }: Caller, helper: string, key: string): object | null {
  if (!/^[\w.-]+$/.test(helper)) {
    throw new SwarmdError('INVALID_ARGUMENT', `--with-registry-auth: invalid credential helper "${helper}"`);
  }
  try {
    const options = { input: key, encoding: 'utf8', timeout: HELPER_TIMEOUT_MS, env } as const;
    const response = execFileSync(`docker-credential-${helper}`, ['get'], { ...options, stdio: 'pipe' });
    const { Username = '', Secret = '' } = JSON.parse(response) as { Username?: string; Secret?: string };
    // In the credential helper protocol, this user name marks an identity token.
    if (Username === '<token>') return { identitytoken: Secret };
    return { username: Username, password: Secret };
  } catch (error) {
    const output = (error as { stdout?: string }).stdout ?? '';
    if (output.includes('credentials not found')) return null;
    throw new SwarmdError(
      'UNAVAILABLE',
      `docker-credential-${helper} failed to return credentials: ${errorMessage(error)}`,
    );
  }
}
