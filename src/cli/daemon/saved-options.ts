/**
 * Persists a daemon's options in its data directory, so that `swarmd daemon` restarts it without flags.
 *
 * Only options that are not part of the node's identity are saved. Values from the configuration file are recorded too,
 * because clients look for the socket here, but they are marked and never serve as defaults: removing a key from that
 * file must take effect.
 */
import { accessSync, constants, existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { rejectNewerFormat } from '../../base/stored-format.ts';
import type { DashboardAddress, NodeOptions } from '../../membership/options.ts';
import { hostAndPort } from '../../model/network/port-addresses.ts';

const FILE = 'daemon.json';
const FORMAT = 1;

/** The saved options, in the syntax of their flags. */
export interface SavedOptions {
  readonly engineHost?: string;
  readonly dnsAddress?: string;
  readonly socket?: string;
  readonly genericResources?: readonly string[];
  readonly keep?: NonNullable<NodeOptions['keep']>;
  readonly apiAddress?: string;
  readonly kubeApiAddress?: string;
  /** Directory of the certificates for the API over TCP. */
  readonly apiCertificates?: string;
  readonly metricsAddress?: string;
  readonly sampleInterval?: string;
  readonly dashboardAddress?: string;
  readonly dashboardCertificates?: string;
  readonly dashboardUrl?: string;
  /** The flags whose values came from the configuration file. */
  readonly fromFile?: readonly string[];
}

type TextOption =
  | 'engineHost'
  | 'dnsAddress'
  | 'socket'
  | 'apiAddress'
  | 'kubeApiAddress'
  | 'apiCertificates'
  | 'metricsAddress'
  | 'sampleInterval'
  | 'dashboardAddress'
  | 'dashboardCertificates'
  | 'dashboardUrl';

/** The flag behind each saved field, and behind each field of `keep`. */
const FLAGS: Readonly<Record<string, string>> = {
  engineHost: 'engine-host',
  dnsAddress: 'dns-addr',
  socket: 'socket',
  genericResources: 'node-generic-resource',
  apiAddress: 'api-addr',
  kubeApiAddress: 'kube-api-addr',
  apiCertificates: 'api-certs',
  metricsAddress: 'metrics-addr',
  sampleInterval: 'sample-interval',
  dashboardAddress: 'dashboard-addr',
  dashboardCertificates: 'dashboard-certs',
  dashboardUrl: 'dashboard-url',
  imageMs: 'keep-images',
  volumeMs: 'keep-volumes',
};

/**
 * What was saved in a data directory, with paths that follow the directory if it was moved; nothing when there is no
 * readable file. Throws FAILED_PRECONDITION for a newer format.
 */
export function readSavedOptions(dataDir: string): SavedOptions {
  const path = join(dataDir, FILE);
  const value = readObject(path);
  rejectNewerFormat(path, value, FORMAT);
  const text = (key: TextOption): Partial<SavedOptions> =>
    typeof value[key] === 'string' ? { [key]: value[key] } : {};
  const list = (key: 'genericResources' | 'fromFile'): Partial<SavedOptions> =>
    Array.isArray(value[key]) && value[key].every((one) => typeof one === 'string')
      ? { [key]: value[key] }
      : {};
  const keep = keepOf(value['keep']);
  const saved = {
    ...text('engineHost'),
    ...text('dnsAddress'),
    ...text('socket'),
    ...list('genericResources'),
    ...(Object.keys(keep).length === 0 ? {} : { keep }),
    ...text('apiAddress'),
    ...text('kubeApiAddress'),
    ...text('apiCertificates'),
    ...text('metricsAddress'),
    ...text('sampleInterval'),
    ...text('dashboardAddress'),
    ...text('dashboardCertificates'),
    ...text('dashboardUrl'),
    ...list('fromFile'),
  };
  const before = typeof value['dataDir'] === 'string' ? value['dataDir'] : guessDataDir(saved, dataDir);
  return before === null ? saved : relocated(saved, before, dataDir);
}

function readObject(path: string): Readonly<Record<string, unknown>> {
  try {
    return { ...(JSON.parse(readFileSync(path, 'utf8')) as object) };
  } catch {
    return {};
  }
}

/**
 * Infers the former data directory, which version 0.1.0 did not record. It is the socket's directory if that is a data
 * directory (so this one is a copy) or is no longer writable, unless it is below /run, which every boot empties.
 * Otherwise it is the certificates' parent directory, if they are missing there and present here.
 */
function guessDataDir({ socket, apiCertificates }: SavedOptions, dataDir: string): string | null {
  const directory = socket === undefined ? null : dirname(socket);
  if (directory !== null && !directory.startsWith(`${dataDir}/`)) {
    const isGone = !isWritable(directory) && !/^(\/var)?\/run(\/|$)/.test(directory);
    if (isGone || existsSync(join(directory, FILE))) return directory;
  }
  if (apiCertificates === undefined || existsSync(apiCertificates)) return null;
  return existsSync(join(dataDir, basename(apiCertificates))) ? dirname(apiCertificates) : null;
}

function isWritable(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

function relocated(saved: SavedOptions, before: string, dataDir: string): SavedOptions {
  const moved = (key: TextOption): Partial<SavedOptions> => {
    const path = saved[key];
    return path !== undefined && `${path}/`.startsWith(`${before}/`)
      ? { [key]: join(dataDir, path.slice(before.length)) }
      : {};
  };
  return { ...saved, ...moved('socket'), ...moved('apiCertificates'), ...moved('dashboardCertificates') };
}

/** The saved options that serve as defaults: those that the configuration file neither gave then nor gives now. */
export function savedDefaults(saved: SavedOptions, fromFileNow: readonly string[]): SavedOptions {
  const configured = new Set([...(saved.fromFile ?? []), ...fromFileNow]);
  const remaining = (fields: object): object =>
    Object.fromEntries(Object.entries(fields).filter(([field]) => !configured.has(FLAGS[field] ?? '')));
  return { ...remaining(saved), keep: remaining(saved.keep ?? {}) };
}

function textsOf({ generic, genericNames = {} }: NonNullable<NodeOptions['genericResources']>): string[] {
  return Object.entries(generic).flatMap(([kind, count]) =>
    (genericNames[kind] ?? [count]).map((value) => `${kind}=${value}`),
  );
}

function keepOf(value: unknown): NonNullable<NodeOptions['keep']> {
  const members = typeof value === 'object' && value !== null ? Object.entries(value) : [];
  const known = members.filter(
    ([key, time]) => ['imageMs', 'volumeMs'].includes(key) && (time === null || typeof time === 'number'),
  );
  return Object.fromEntries(known) as NonNullable<NodeOptions['keep']>;
}

/** Saves the daemon's options on a best-effort basis. */
export function saveOptions(options: NodeOptions, fromFile: readonly string[] = []): void {
  const files = (options.api ?? options.kubeApi)?.files;
  const saved: SavedOptions = {
    engineHost: options.engineHost ?? 'none',
    dnsAddress: options.dns === null ? 'none' : formatAddress(options.dns),
    socket: options.socketPath,
    ...(options.genericResources === undefined
      ? {}
      : { genericResources: textsOf(options.genericResources) }),
    ...(options.keep === undefined ? {} : { keep: options.keep }),
    ...(options.api === undefined ? {} : { apiAddress: formatAddress(options.api) }),
    ...(options.kubeApi === undefined ? {} : { kubeApiAddress: formatAddress(options.kubeApi) }),
    ...(files === undefined ? {} : { apiCertificates: dirname(files.cert) }),
    ...(options.metrics === undefined ? {} : { metricsAddress: formatAddress(options.metrics) }),
    ...(options.sampleInterval === undefined ? {} : { sampleInterval: options.sampleInterval }),
    ...(options.dashboard === undefined ? {} : savedDashboard(options.dashboard)),
    ...(fromFile.length === 0 ? {} : { fromFile }),
  };
  const path = join(options.dataDir, FILE);
  const document = { format: FORMAT, dataDir: options.dataDir, ...saved };
  try {
    // Replace the file atomically: clients may read it at any time.
    writeFileSync(`${path}.new`, `${JSON.stringify(document, null, 2)}\n`, { mode: 0o600, flush: true });
    renameSync(`${path}.new`, path);
  } catch {
    // Not fatal: the next start uses flags or defaults.
  }
}

export function savedDashboard(address: DashboardAddress): SavedOptions {
  return {
    dashboardAddress: `${address.isPlain ? 'http://' : ''}${formatAddress(address)}`,
    ...(address.certificates === undefined ? {} : { dashboardCertificates: address.certificates }),
    ...(address.url === undefined ? {} : { dashboardUrl: address.url }),
  };
}

function formatAddress({ host, port }: { readonly host: string; readonly port: number }): string {
  return hostAndPort(host, port);
}
