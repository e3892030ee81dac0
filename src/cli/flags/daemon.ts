/**
 * The flags that start a daemon and the options they resolve to. Precedence: flag, environment, file, saved, default.
 */
import { join, resolve } from 'node:path';
import { SAMPLE_INTERVALS_MS } from '../../model/samples/api.ts';
import type { LogLevel } from '../../base/log.ts';
import { DATA_PATH_PORT } from '../../model/defaults.ts';
import { parseGenericResources } from '../../model/placement/generic-resources.ts';
import type { ClusterSpec } from '../../model/spec.ts';
import type { NodeOptions } from '../../membership/options.ts';
import { formatAddress, parseEndpoint } from '../../rpc/address.ts';
import { UsageError, fullName, SwarmdCommand } from '../command.ts';
import { withConfigFlag } from '../daemon/config-file.ts';
import { type ConfigKey, configKeysOf, flagValueOf } from '../daemon/config-file-values.ts';
import type { CliEnv } from '../context.ts';
import { FlagReader, keyValues, unwrap } from './values.ts';
import { configEntriesOf, dataDirOf } from '../daemon/data-dir.ts';
import { dashboardAddressOf, isKnownDashboard, withDashboardFlags } from '../daemon/dashboard-flags.ts';
import { readSavedOptions, type SavedOptions, savedDefaults } from '../daemon/saved-options.ts';
import { everyAddress } from '../../membership/addresses/host-addresses.ts';
import { compact } from '../../base/compact.ts';

/** Default port for node-to-node traffic. */
export const CLUSTER_PORT = 2377;

/** Adds the flags for a node's data directory and addresses. */
export function withLocationFlags(command: SwarmdCommand): SwarmdCommand {
  return withConfigFlag(command)
    .value('--data-dir <dir>', 'directory for identity, state and tasks (env SWARMD_DATA_DIR)')
    .value('--listen-addr <host:port>', `listen address for other nodes (default: 0.0.0.0:${CLUSTER_PORT})`)
    .value(
      '--advertise-addr <host:port>',
      'address, interface or name advertised to other nodes (default: detected)',
    )
    .value(
      '--data-path-addr <address>',
      'address for traffic between tasks (default: the advertised address)',
    );
}

/** Adds the flags every daemon command has. */
export function withDaemonFlags(command: SwarmdCommand): SwarmdCommand {
  const withListeners = withLocationFlags(command)
    .value('--socket <path>', 'API socket (default: swarmd.sock in the data directory)')
    .value('--api-addr <host:port>', 'also serve the API over TCP, with TLS (port: 2376)')
    .value(
      '--kube-api-addr <host:port>',
      `as a manager, serve Kubernetes' API to kubectl and helm, with TLS (port: ${KUBE_API_PORT})`,
    )
    .value(
      '--api-certs <dir>',
      "directory with cert.pem, key.pem and the clients' ca.pem for --api-addr and --kube-api-addr (default: the cluster's own)",
    )
    .value(
      '--metrics-addr <host:port>',
      'serve Prometheus metrics without authentication, or "none" (port: 9323)',
    );
  return withDashboardFlags(withListeners)
    .value('--dns-addr <host:port>', 'also serve DNS on this address')
    .value(
      '--engine-host <address>',
      'Docker Engine, or "none" (default: $DOCKER_HOST or /var/run/docker.sock)',
    )
    .list('--label <name=value>', 'label of this node')
    .list('--node-generic-resource <kind=value>', 'resource this node offers: ssd=3, or gpu=NAME for each')
    .oneOf('--availability <state>', 'availability of this node', ['active', 'pause', 'drain'])
    .value(
      '--keep-images <duration>',
      'remove pulled images once unused for this long (default: 7 days), or "forever"',
    )
    .value(
      '--keep-volumes <duration>',
      'remove named volumes this long after their service is gone (default: never)',
    )
    .oneOf(
      '--sample-interval <interval>',
      'how often a manager samples tasks and routes for charts (default: 15s)',
      Object.keys(SAMPLE_INTERVALS_MS),
    )
    .oneOf('--log-level <level>', 'log level (default: info)', ['debug', 'info', 'warn', 'error'])
    .oneOf('--log-format <format>', 'log format (default: text)', ['text', 'json'])
    .flag('-d, --detach', 'run in the background, log to swarmd.log in the data directory');
}

/** Docker's cluster flags that `init` and `update` reject, each with the reason. */
const refusedForClusters: Readonly<Record<string, string>> = {
  '--external-ca <url>': 'the managers always sign node certificates',
  '--max-snapshots <count>':
    'old snapshots are removed automatically; use `swarmd snapshot save` for backups',
  '--snapshot-interval <count>': 'snapshots are triggered by the size of the log',
};
/** Docker's defaults for those flags, which are accepted. */
const HARMLESS = ['0', '10000'];

/** Adds the cluster settings that both `init` and `update` accept. */
export function withSettingsFlags(command: SwarmdCommand): SwarmdCommand {
  return command
    .value('--task-history-limit <count>', 'terminated tasks to keep per slot (default: 5)')
    .value(
      '--dispatcher-heartbeat <duration>',
      'interval between node heartbeats (default: 1s; longer from 512 nodes)',
    )
    .value('--cert-expiry <duration>', 'lifetime of node certificates (default: 2160h, 90 days)')
    .value(
      '--placement-strategy <name>',
      'default placement strategy: spread, binpack or least-used (default: spread)',
    )
    .flag('--autolock', "encrypt managers' keys and state on disk; each restart needs the unlock key")
    .list('--default-addr-pool <cidr>', 'address pool for the subnets of new networks (default: 10.0.0.0/8)')
    .value('--default-addr-pool-mask-length <bits>', 'prefix length of those subnets (default: 24)')
    .refuses(refusedForClusters, HARMLESS);
}

/** Adds the cluster settings, including those that only `init` accepts. */
export function withClusterFlags(command: SwarmdCommand): SwarmdCommand {
  return withSettingsFlags(command)
    .flag('--force-new-cluster', 'recover the cluster from this manager after the others are lost')
    .refuses(
      {
        '--data-path-port <port>': `traffic between tasks always uses port ${DATA_PATH_PORT}`,
      },
      ['0', '4789', String(DATA_PATH_PORT)],
    );
}

/** `host`, `host:port`, `:port` or `[ipv6]:port`. */
export function parseAddress(
  command: SwarmdCommand,
  flag: string,
  text: string,
  port: number,
): { host: string; port: number } {
  const address = parseEndpoint(text, port);
  if (address.ok) return address.value;
  throw new UsageError(`--${flag}: ${address.reason}`, fullName(command));
}

/** The keys of the configuration file: the flags of `init`, which has those of every daemon and of a new cluster. */
export function configKeys(): ReadonlyMap<string, ConfigKey> {
  return configKeysOf(withClusterFlags(withDaemonFlags(new SwarmdCommand())));
}

/** Flags that have an environment variable, such as SWARMD_LISTEN_ADDR. */
const IN_ENVIRONMENT: readonly string[] = [
  ...['listen-addr', 'advertise-addr', 'socket', 'api-addr', 'kube-api-addr', 'metrics-addr', 'dns-addr'],
  ...['dashboard-addr', 'dashboard-url', 'engine-host', 'log-level', 'log-format'],
];

/** What a daemon is explicitly configured with. */
export interface DaemonSettings {
  /** For each flag its value on the command line, else in the environment, else in the configuration file. */
  readonly flags: FlagReader;
  /** The flags whose value comes from the file. */
  readonly fromFile: readonly string[];
}

/** Merges the command line, the environment and the configuration file. */
export function daemonSettingsOf(command: SwarmdCommand, cli: CliEnv): DaemonSettings {
  const entries = configEntriesOf(command, cli);
  const given = new FlagReader(command.opts());
  const values: Record<string, unknown> = { ...command.opts() };
  const fromFile: string[] = [];
  for (const [name, key] of configKeys()) {
    if (given.has(name)) continue;
    const variable = IN_ENVIRONMENT.includes(name)
      ? cli.env[`SWARMD_${name.toUpperCase().replaceAll('-', '_')}`]
      : undefined;
    const entry = entries.get(name);
    if (variable) values[key.option.attributeName()] = variable;
    else if (entry !== undefined) {
      values[key.option.attributeName()] = flagValueOf(key, entry.value, cli.home);
      fromFile.push(name);
    }
  }
  return { flags: new FlagReader(values), fromFile };
}

/** The options of the daemon that a command starts. */
export function nodeOptionsOf(command: SwarmdCommand, cli: CliEnv): NodeOptions {
  const dataDir = dataDirOf(command, cli);
  const { flags, fromFile } = daemonSettingsOf(command, cli);
  const last = readSavedOptions(dataDir);
  const saved = savedDefaults(last, fromFile);
  const resolved = resolveOptions(command, cli, { dataDir, flags, saved, fromFile });
  const { dashboard } = resolved;
  const options =
    dashboard === undefined
      ? resolved
      : { ...resolved, dashboard: { ...dashboard, isKnown: isKnownDashboard(dashboard, last) } };
  if (options.metrics === undefined) return options;
  const isKnown = formatAddress(options.metrics.host, options.metrics.port) === last.metricsAddress;
  return { ...options, metrics: { ...options.metrics, isKnown } };
}

/** Parses the settings, with what was saved and then the defaults for the rest. Throws UsageError. */
export function resolveOptions(
  command: SwarmdCommand,
  cli: CliEnv,
  {
    dataDir,
    flags,
    saved,
    fromFile,
  }: DaemonSettings & { readonly dataDir: string; readonly saved: SavedOptions },
): NodeOptions {
  const listen = flags.text('listen-addr');
  const advertise = flags.text('advertise-addr');
  const dns = flags.text('dns-addr') ?? saved.dnsAddress;
  const socket = flags.text('socket') ?? saved.socket;
  const keep = {
    ...saved.keep,
    ...keepOf(flags, 'images', 'imageMs'),
    ...keepOf(flags, 'volumes', 'volumeMs'),
  };
  const socketPath = socket === undefined ? join(dataDir, 'swarmd.sock') : resolve(cli.cwd, socket);
  const engine = flags.text('engine-host');
  // DOCKER_HOST is part of the environment, so it precedes the file.
  const engineHost = fromFile.includes('engine-host')
    ? engineHostFrom(undefined, cli, engine, socketPath)
    : engineHostFrom(engine, cli, saved.engineHost, socketPath);
  const clusterSpec = settingsOf(flags);
  const generic = flags.list('node-generic-resource');
  const offered = generic.length > 0 ? generic : (saved.genericResources ?? []);
  const api = apiAddressOf('api-addr', command, cli, flags, saved);
  const kubeApi = apiAddressOf('kube-api-addr', command, cli, flags, saved);
  const metrics = metricsAddressOf(command, flags, saved);
  const dashboard = dashboardAddressOf(command, cli.cwd, flags, saved);
  const sampleInterval = flags.text('sample-interval') ?? saved.sampleInterval;
  return {
    ...(offered.length === 0
      ? {}
      : { genericResources: unwrap('node-generic-resource', parseGenericResources(offered)) }),
    dataDir,
    listen: listenOf(command, listen),
    advertise:
      advertise === undefined ? { host: '', port: 0 } : parseAddress(command, 'advertise-addr', advertise, 0),
    dataPathAddress: flags.text('data-path-addr') ?? '',
    socketPath,
    ...(api === undefined ? {} : { api }),
    ...(kubeApi === undefined ? {} : { kubeApi }),
    ...(metrics === undefined ? {} : { metrics }),
    ...(dashboard === undefined ? {} : { dashboard }),
    dns: dns === undefined || dns === 'none' ? null : parseAddress(command, 'dns-addr', dns, 53),
    engineHost,
    runtimes: engineHost === null ? ['process'] : ['docker', 'process'],
    labels: keyValues('label', flags.list('label')),
    availability: flags.oneOf('availability', ['active', 'pause', 'drain']) ?? 'active',
    ...(Object.keys(keep).length === 0 ? {} : { keep }),
    ...(sampleInterval === undefined ? {} : { sampleInterval }),
    ...(Object.keys(clusterSpec).length === 0 ? {} : { clusterSpec }),
    ...(cli.env['SWARMD_CGROUP'] === 'delegated' ? { hasDelegatedCgroup: true } : {}),
    logLevel: (flags.text('log-level') ?? 'info') as LogLevel,
    logFormat: flags.text('log-format') === 'json' ? 'json' : 'text',
  };
}

function keepOf(flags: FlagReader, what: string, key: string): Record<string, number | null> {
  const flag = `keep-${what}`;
  if (flags.text(flag) === undefined) return {};
  return { [key]: flags.text(flag) === 'forever' ? null : (flags.durationMs(flag) ?? null) };
}

/** Docker's port for its API over TLS. */
export const API_PORT = 2376;
/** Kubernetes' usual port. */
export const KUBE_API_PORT = 6443;

function apiAddressOf(
  flag: 'api-addr' | 'kube-api-addr',
  command: SwarmdCommand,
  cli: CliEnv,
  flags: FlagReader,
  saved: SavedOptions,
): NodeOptions['api'] {
  const isOwn = flag === 'api-addr';
  const given = flags.text(flag) ?? (isOwn ? saved.apiAddress : saved.kubeApiAddress);
  if (given === undefined || given === 'none') return undefined;
  const { host, port } = parseAddress(command, flag, given, isOwn ? API_PORT : KUBE_API_PORT);
  const address = { host: host || everyAddress(), port };
  const directory = flags.text('api-certs') ?? saved.apiCertificates;
  if (directory === undefined) return address;
  const file = (name: string): string => resolve(cli.cwd, directory, name);
  return { ...address, files: { cert: file('cert.pem'), key: file('key.pem'), ca: file('ca.pem') } };
}

/** Docker's usual port for metrics. */
export const METRICS_PORT = 9323;

function metricsAddressOf(
  command: SwarmdCommand,
  flags: FlagReader,
  saved: SavedOptions,
): NodeOptions['metrics'] {
  const given = flags.text('metrics-addr') ?? saved.metricsAddress;
  if (given === undefined || given === 'none') return undefined;
  const { host: named, port } = parseAddress(command, 'metrics-addr', given, METRICS_PORT);
  if (port === 0) {
    throw new UsageError(
      `--metrics-addr: "${given}" has port 0; use a fixed port, so that Prometheus can find it`,
      fullName(command),
    );
  }
  const host = named || everyAddress();
  return { host, port, isKnown: false };
}

/** The addresses that were set explicitly, which replace the stored ones of an existing node. */
export function addressChangeOf(command: SwarmdCommand, cli: CliEnv): NonNullable<NodeOptions['move']> {
  const { flags } = daemonSettingsOf(command, cli);
  const listen = flags.text('listen-addr');
  const advertise = flags.text('advertise-addr');
  const dataPathAddress = flags.text('data-path-addr');
  const managers = (command.opts<{ managerAddr?: string[] }>().managerAddr ?? []).map((text) => {
    const { host, port } = parseAddress(command, 'manager-addr', text, CLUSTER_PORT);
    if (host === '' || port === 0)
      throw new UsageError(`--manager-addr: "${text}" is not host:port`, fullName(command));
    return formatAddress(host, port);
  });
  return {
    ...(managers.length === 0 ? {} : { managers }),
    ...(listen === undefined ? {} : { listen: listenOf(command, listen) }),
    ...(advertise === undefined ? {} : { advertise: parseAddress(command, 'advertise-addr', advertise, 0) }),
    ...(dataPathAddress === undefined ? {} : { dataPathAddress }),
  };
}

function listenOf(command: SwarmdCommand, text: string | undefined): NodeOptions['listen'] {
  const address = parseAddress(command, 'listen-addr', text ?? '', CLUSTER_PORT);
  return { host: address.host === '' ? '0.0.0.0' : address.host, port: address.port };
}

/** The engine's address from the flag, the environment, the saved options or the default socket; null for "none". */
export function engineHostFrom(
  given: string | undefined,
  cli: CliEnv,
  saved?: string,
  socketPath = '',
): string | null {
  const { SWARMD_ENGINE_HOST: own, DOCKER_HOST } = cli.env;
  // DOCKER_HOST may point at swarmd itself, for use with the Docker CLI.
  const docker = DOCKER_HOST === `unix://${socketPath}` ? undefined : DOCKER_HOST;
  // An empty variable counts as unset, as in Docker.
  const chosen = [given, own, docker, saved].find((address) => address !== undefined && address !== '');
  return chosen === 'none' ? null : (chosen ?? 'unix:///var/run/docker.sock');
}

/** The cluster settings that the flags set. */
export function settingsOf(flags: FlagReader): Partial<ClusterSpec> {
  const pool = flags.list('default-addr-pool');
  return compact({
    taskHistoryLimit: flags.count('task-history-limit'),
    heartbeatMs: flags.durationMs('dispatcher-heartbeat'),
    certificateLifeMs: flags.durationMs('cert-expiry'),
    placementStrategy: flags.oneOf('placement-strategy', ['spread', 'binpack', 'least-used']),
    autolock: flags.bool('autolock'),
    defaultAddressPool: pool.length === 0 ? undefined : pool,
    subnetSize: flags.count('default-addr-pool-mask-length'),
  });
}
