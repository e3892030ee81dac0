/** Lets `init` and `join` reuse a running daemon, such as the systemd service, instead of starting another. */
import { join } from 'node:path';
import { sleep } from '../../base/clock.ts';
import { hasCode, SwarmdError } from '../../base/errors.ts';
import type { EnterParams, InfoView } from '../../model/api.ts';
import { defaultClusterSpec } from '../../model/defaults.ts';
import { liveOwner } from '../../membership/data-dir/lock.ts';
import type { NodeOptions, StartMode } from '../../membership/options.ts';
import { formatAddress } from '../../rpc/address.ts';
import { fullName, type SwarmdCommand, UsageError } from '../command.ts';
import { withLocalApi } from '../connection/host.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { daemonSettingsOf } from '../flags/daemon.ts';
import { localSocketOf } from './data-dir.ts';
import { retryOnConflict } from '../../presentation/conflict-retry.ts';

/** Flags that take effect only when the daemon process starts. */
const STARTUP_FLAGS = [
  ...['socket', 'api-addr', 'api-certs', 'dns-addr', 'engine-host', 'node-generic-resource'],
  ...['metrics-addr', 'keep-images', 'keep-volumes', 'sample-interval', 'log-level', 'log-format'],
  ...['dashboard-addr', 'dashboard-certs', 'dashboard-url', 'kube-api-addr'],
];

/** How long `init` and `join` wait for a process that holds the data directory to respond or exit. */
const STARTUP_WAIT_MS = 30_000;
const POLL_MS = 100;

/**
 * The socket of an idle daemon with this data directory, or null. A daemon locks its directory before it serves the
 * API, so this waits for one that is still starting.
 */
export async function findIdleDaemon(
  cli: CliEnv,
  command: SwarmdCommand,
  { dataDir, socketPath }: NodeOptions,
): Promise<string | null> {
  const deadline = cli.clock.monotonicMs() + STARTUP_WAIT_MS;
  for (;;) {
    // The daemon may listen on another socket than this command would use.
    for (const socket of new Set([socketPath, localSocketOf(command, cli)])) {
      const info = await infoAt(cli, socket);
      if (info !== null) return info.role === 'none' && info.isLocked !== true ? socket : null;
    }
    const owner = await liveOwner(join(dataDir, 'swarmd.pid'));
    if (owner === null || cli.clock.monotonicMs() > deadline) return null;
    await sleep(cli.clock, POLL_MS, cli.interrupt);
  }
}

/**
 * The socket of a running manager that finds no leader, or null. Forcing a manager that has a leader would
 * split a working cluster. The read waits for an election, so a change of leader does not count.
 */
export async function findLeaderlessManager(cli: CliEnv, command: SwarmdCommand): Promise<string | null> {
  const socket = localSocketOf(command, cli);
  if ((await infoAt(cli, socket))?.role !== 'manager') return null;
  try {
    await withLocalApi(cli, socket, (api) => api.call('cluster.inspect', {}));
    return null;
  } catch (error) {
    if (hasCode(error, 'NO_LEADER')) return socket;
    throw error;
  }
}

async function infoAt(cli: CliEnv, socket: string): Promise<InfoView | null> {
  try {
    return await withLocalApi(cli, socket, (api) => api.call('info', {}));
  } catch (error) {
    if (error instanceof SwarmdError) return null;
    throw error;
  }
}

/** Makes the daemon at `api` create, force or join a cluster. Throws UsageError for flags that need a daemon restart. */
export async function startMembership(
  api: ApiConnection,
  command: SwarmdCommand,
  options: NodeOptions,
  mode: Exclude<StartMode, { readonly kind: 'resume' }>,
  cli: CliEnv,
): Promise<InfoView> {
  const isGiven = (name: string): boolean => {
    const option = command.options.find((one) => one.name() === name);
    return option !== undefined && command.getOptionValueSource(option.attributeName()) === 'cli';
  };
  const late = STARTUP_FLAGS.filter(isGiven);
  if (late.length > 0) {
    throw new UsageError(
      `a daemon is already running with this data directory and keeps its startup options; omit --${late.join(', --')}, or stop it first`,
      fullName(command),
      1,
    );
  }
  const { listen, advertise, dataPathAddress, availability } = options;
  const { flags } = daemonSettingsOf(command, cli);
  // Null keeps the value that the daemon was started with.
  const params: EnterParams = {
    listen: flags.has('listen-addr') ? formatAddress(listen.host, listen.port) : null,
    advertise: advertise.host === '' ? null : formatAddress(advertise.host, advertise.port),
    dataPath: dataPathAddress === '' ? null : dataPathAddress,
    availability: flags.has('availability') ? availability : null,
  };
  if (mode.kind === 'force-new-cluster')
    return await api.call('node.init', { ...params, force: true, spec: null });
  if (mode.kind === 'init') {
    const { clusterSpec, labels } = options;
    const spec = clusterSpec === undefined ? null : { ...defaultClusterSpec, ...clusterSpec };
    const info = await api.call('node.init', { ...params, force: false, spec });
    if (flags.has('label')) await setLabels(api, info.nodeId, labels);
    return info;
  }
  if (mode.kind === 'from-backup') {
    const labelled = flags.has('label') && { labels: options.labels };
    return await api.call('node.recover', { ...params, source: mode.source, ...labelled });
  }
  const { token, remote } = mode;
  const remotes = [formatAddress(remote.host, remote.port)];
  return await api.call('node.join', { ...params, token, remotes });
}

/** `node.init` takes no labels: the daemon uses those that it was started with. */
async function setLabels(api: ApiConnection, ref: string, labels: NodeOptions['labels']): Promise<void> {
  await retryOnConflict(async () => {
    const { meta, spec } = await api.call('node.inspect', { ref });
    await api.call('node.update', { ref, version: meta.version, spec: { ...spec, labels } });
  });
}
