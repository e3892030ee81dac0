/** Reads the service flags to which Docker gives a syntax of their own. */
import type { ConfigId, SecretId } from '../../model/ids.ts';
import type {
  ContainerSpec,
  FileReference,
  HealthCheck,
  NetworkAttachmentConfig,
  ResourceRequirements,
} from '../../model/spec.ts';
import type { IdsByName } from '../../stacks/plan/resolve.ts';
import { notFound, SwarmdError } from '../../base/errors.ts';
import { didYouMean } from '../../base/nearest-name.ts';
import { UsageError } from '../command.ts';
import { commaPairs, keyValues, parseGenericResource, type FlagReader } from './values.ts';
import { compact } from '../../base/compact.ts';

/** Applies `--credential-spec` (`config://NAME`, `file://NAME` or `registry://KEY`) to the privileges. */
export function privilegesOf(
  flags: FlagReader,
  before: ContainerSpec['privileges'],
  ids: IdsByName,
): Pick<ContainerSpec, 'privileges'> {
  const text = flags.text('credential-spec');
  if (text === undefined) return {};
  const match = /^(config|file|registry):\/\/(.+)$/.exec(text);
  if (match === null) {
    throw new UsageError(`--credential-spec: "${text}" is not config://NAME, file://NAME or registry://KEY`);
  }
  const [, kind = '', name = ''] = match;
  const value = kind === 'config' ? idOf('config', ids.configs, name) : name;
  return { privileges: { ...before, credentialSpec: { [kind]: value } } };
}

/** `NAME` alone takes its value from the environment; the last of a name wins. */
export function envLines(
  lines: readonly string[],
  environment: (name: string) => string | undefined,
): readonly string[] {
  const result = new Map<string, string>();
  for (const line of lines) {
    const name = line.split('=', 1)[0] ?? '';
    if (name === '') throw new UsageError(`--env: "${line}" has no name before the =`);
    const value = environment(name);
    if (line.includes('=')) result.set(name, line);
    else if (value !== undefined) result.set(name, `${name}=${value}`);
    else result.set(name, name);
  }
  return [...result.values()];
}

/** Applies the health check flags to `before`; `--no-healthcheck` disables the check. */
export function healthOf(flags: FlagReader, before: HealthCheck | undefined): HealthCheck | undefined {
  const command = flags.text('health-cmd');
  // Commander gives --no-healthcheck as healthcheck: false.
  if (flags.bool('healthcheck') === false) {
    if (command !== undefined) throw new UsageError('--no-healthcheck and --health-cmd cannot be combined');
    return { test: ['NONE'] };
  }
  const given = compact({
    intervalMs: flags.durationMs('health-interval'),
    timeoutMs: flags.durationMs('health-timeout'),
    startPeriodMs: flags.durationMs('health-start-period'),
    startIntervalMs: flags.durationMs('health-start-interval'),
    retries: flags.count('health-retries'),
  });
  if (command === undefined && Object.keys(given).length === 0) return before;
  const test = command === undefined ? (before?.test ?? []) : command === '' ? [] : ['CMD-SHELL', command];
  return { ...before, ...given, test: test[0] === 'NONE' ? [] : test };
}

/** Applies the flags of swap and generic resources to `before`; `generic` are `--generic-resource` values to add. */
export function resourcesOf(
  flags: FlagReader,
  before: ResourceRequirements,
  generic: readonly string[],
): ResourceRequirements {
  const limits = {
    ...before.limits,
    ...compact({
      swapBytes: flags.text('memory-swap') === '-1' ? -1 : flags.bytes('memory-swap'),
    }),
    ...swappinessOf(flags),
  };
  const reservations = {
    ...before.reservations,
    ...(generic.length === 0
      ? {}
      : {
          generic: {
            ...before.reservations?.generic,
            ...Object.fromEntries(generic.map((text) => parseGenericResource('generic-resource', text))),
          },
        }),
  };
  return {
    ...(Object.keys(limits).length === 0 ? {} : { limits }),
    ...(Object.keys(reservations).length === 0 ? {} : { reservations }),
  };
}

/** As in Docker, -1 means the node's default. */
function swappinessOf(flags: FlagReader): { swappiness?: number } {
  const swappiness = flags.integer('memory-swappiness', -1, 100);
  return swappiness === undefined || swappiness < 0 ? {} : { swappiness };
}

function idOf<Id extends string>(kind: string, ids: ReadonlyMap<string, Id>, name: string): Id {
  const found = ids.get(name) ?? [...ids.values()].find((id) => id === name);
  if (found !== undefined) return found;
  throw new SwarmdError('NOT_FOUND', `${notFound(kind, name)}.${didYouMean(name, ids.keys())}`);
}

/** `NAME` or `name=NAME,alias=OTHER,driver-opt=key=value,names-only=true`. */
export function networkOf(flag: string, text: string, ids: IdsByName): NetworkAttachmentConfig {
  if (!text.includes('=')) return { target: idOf('network', ids.networks, text), aliases: [] };
  const aliases: string[] = [];
  const options: string[] = [];
  let name = '';
  let namesOnly = false;
  for (const field of text.split(',')) {
    const [[key, value] = ['', '']] = commaPairs(flag, field);
    if (key === 'name') name = value;
    else if (key === 'alias') aliases.push(value);
    else if (key === 'driver-opt') options.push(value);
    else if (key !== 'names-only')
      throw new UsageError(`--${flag}: "${key}" is not one of name, alias, driver-opt, names-only`);
    else if (['', 'true', 'false'].includes(value)) namesOnly = value !== 'false';
    else throw new UsageError(`--${flag}: names-only must be true or false`);
  }
  return {
    target: idOf('network', ids.networks, name),
    aliases,
    ...(options.length === 0 ? {} : { driverOptions: keyValues(flag, options) }),
    ...(namesOnly ? { namesOnly } : {}),
  };
}

/** `NAME` or `source=NAME,target=FILE,uid=0,gid=0,mode=0444`. */
export function fileReference<Id extends SecretId | ConfigId>(
  flag: string,
  text: string,
  ids: ReadonlyMap<string, Id>,
): FileReference<Id> {
  const kind = flag.startsWith('secret') ? 'secret' : 'config';
  const pairs = text.includes('=') ? commaPairs(flag, text) : new Map([['source', text]]);
  const known = ['source', 'src', 'target', 'directory', 'uid', 'gid', 'mode'];
  for (const key of pairs.keys()) {
    if (!known.includes(key))
      throw new UsageError(`--${flag}: "${key}" is not one of source, target, directory, uid, gid, mode`);
  }
  const name = pairs.get('source') ?? pairs.get('src') ?? '';
  const mode = pairs.get('mode') ?? '0444';
  if (!/^[0-7]{1,5}$/.test(mode))
    throw new UsageError(`--${flag}: mode must be octal such as 0444, not "${mode}"`);
  if (name === '') throw new UsageError(`--${kind}: source is missing`);
  return {
    id: idOf(kind, ids, name),
    name,
    file: {
      name: pairs.get('target') ?? name,
      uid: pairs.get('uid') ?? '0',
      gid: pairs.get('gid') ?? '0',
      mode: Number.parseInt(mode, 8),
    },
    ...compact({ directory: pairs.get('directory') }),
  };
}
