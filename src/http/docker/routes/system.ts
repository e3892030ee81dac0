/**
 * `/_ping`, `/version` and `/info`: the engine's response, if there is an engine, merged with swarmd's cluster state.
 */
import { arch, availableParallelism, hostname, platform, release, totalmem } from 'node:os';
import { SwarmdError } from '../../../base/errors.ts';
import { isPermitted } from '../../../model/access/permissions.ts';
import type { InfoView } from '../../../model/api.ts';
import type { EngineProxy } from '../engine-proxy.ts';
import {
  type DockerResponse,
  type DockerRequest,
  type SwarmCalls,
  VERSION_DEFAULT,
  VERSION_MIN,
} from '../request.ts';
import { clusterToDocker, clusterWarnings } from './swarm.ts';
import { minorOf } from '../url.ts';

/** Docker's names for the architectures that Node names differently. */
const goArchitectures: Readonly<Record<string, string>> = { x64: 'amd64', ia32: '386' };
const machineArchitectures: Readonly<Record<string, string>> = {
  x64: 'x86_64',
  arm64: 'aarch64',
  ia32: 'i386',
};

export function offeredVersion(engine: EngineProxy | null): string {
  return `1.${engine?.versionOffered ?? VERSION_DEFAULT}`;
}

/** Headers sent with every response. */
export const serverHeaders: Readonly<Record<string, string>> = {
  'Api-Version': offeredVersion(null),
  'Docker-Experimental': 'false',
  Ostype: platform(),
};

/** The ping headers, from which clients choose an API version and builder. */
export async function pingHeaders(
  swarm: SwarmCalls,
  engine: EngineProxy | null,
  signal: AbortSignal,
): Promise<Readonly<Record<string, string>>> {
  const [info, headers] = await Promise.all([swarm.info(signal), engine?.ping(signal) ?? null]);
  const builder = headers?.['builder-version'];
  return {
    ...serverHeaders,
    'Cache-Control': 'no-cache, no-store, must-revalidate',
    Pragma: 'no-cache',
    ...(typeof builder === 'string' ? { 'Builder-Version': builder } : {}),
    Swarm: info.role === 'none' ? localState(info) : `active/${info.role}`,
  };
}

function localState({ role, isLocked }: InfoView): 'active' | 'inactive' | 'locked' {
  if (role !== 'none') return 'active';
  return isLocked === true ? 'locked' : 'inactive';
}

interface Component {
  readonly Name: string;
  readonly Version: string;
  readonly Details?: Readonly<Record<string, string>>;
}

export async function version(
  swarm: SwarmCalls,
  engine: EngineProxy | null,
  request: DockerRequest,
): Promise<DockerResponse> {
  // The engine may have been upgraded since the last ping.
  const [info, ping] = await Promise.all([swarm.info(request.signal), engine?.ping(request.signal)]);
  const response = (ping && (await engine?.json('/version', request.version, request.signal))) ?? null;
  const engineInfo = (response ?? {}) as {
    readonly Components?: readonly Component[];
    readonly MinAPIVersion?: string;
  };
  const ApiVersion = offeredVersion(engine);
  const MinAPIVersion = `1.${Math.max(minorOf(engineInfo.MinAPIVersion) ?? 0, VERSION_MIN)}`;
  const Arch = goArchitectures[arch()] ?? arch();
  const common = { ApiVersion, MinAPIVersion, Os: platform(), Arch };
  const own: Component = {
    Name: 'swarmd',
    Version: info.version,
    Details: {
      ApiVersion,
      Arch,
      Experimental: 'false',
      KernelVersion: release(),
      MinAPIVersion,
      NodeVersion: process.version,
      Os: platform(),
    },
  };
  return {
    status: 200,
    body: {
      Platform: { Name: 'swarmd' },
      Version: info.version,
      GitCommit: '',
      GoVersion: '',
      KernelVersion: release(),
      BuildTime: '',
      ...engineInfo,
      ...common,
      ...(response === null ? {} : { Platform: { Name: 'swarmd' } }),
      Components: [own, ...(engineInfo.Components ?? [])],
    },
  };
}

/** The `/info` fields for a node without an engine. */
function machineInfo(info: InfoView): object {
  return {
    ID: info.nodeId,
    Containers: 0,
    ContainersRunning: 0,
    ContainersPaused: 0,
    ContainersStopped: 0,
    Images: 0,
    Driver: '',
    DriverStatus: [],
    Plugins: { Volume: [], Network: [], Authorization: null, Log: [] },
    MemoryLimit: true,
    SwapLimit: true,
    SystemTime: new Date().toISOString(),
    LoggingDriver: '',
    CgroupDriver: 'none',
    KernelVersion: release(),
    OperatingSystem: platform(),
    OSVersion: '',
    OSType: platform(),
    Architecture: machineArchitectures[arch()] ?? arch(),
    IndexServerAddress: '',
    RegistryConfig: null,
    NCPU: availableParallelism(),
    MemTotal: totalmem(),
    GenericResources: null,
    DockerRootDir: info.dataDir,
    HttpProxy: '',
    HttpsProxy: '',
    NoProxy: '',
    Name: hostname(),
    Labels: [],
    ExperimentalBuild: false,
    ServerVersion: info.version,
    Runtimes: {},
    DefaultRuntime: '',
    LiveRestoreEnabled: true,
    Isolation: '',
    InitBinary: '',
    SecurityOptions: [],
    Warnings: null,
  };
}

interface SystemInfo {
  readonly DockerRootDir?: string;
  readonly Warnings?: readonly string[] | null;
}

export async function info(
  swarm: SwarmCalls,
  engine: EngineProxy | null,
  request: DockerRequest,
): Promise<DockerResponse> {
  const { signal } = request;
  const own = await swarm.info(signal);
  const [engineInfo, { warnings = [], ...Swarm }] = await Promise.all([
    engine?.json('/info', request.version, signal) ?? null,
    swarmInfo(swarm, own, signal),
  ]);
  const all = (engineInfo as object | null) ?? machineInfo(own);
  const shown: SystemInfo = isPermitted(request.caller, 'engine.read')
    ? all
    : { ...machineInfo(own), ...publicInfo(all), DockerRootDir: '' };
  const Warnings = [...(shown.Warnings ?? []), ...warnings.map((warning) => `WARNING: ${warning}`)];
  return { status: 200, body: { ...shown, Swarm, ...(Warnings.length > 0 && { Warnings }) } };
}

/** What the description of the node has too, and the default registry, which `docker login` asks for. */
const publicFields = [
  'Name',
  'ServerVersion',
  'OSType',
  'Architecture',
  'NCPU',
  'MemTotal',
  'IndexServerAddress',
];

/** The rest tells of the host: its containers, paths, mirrors, and proxies with their passwords. */
function publicInfo(all: object): object {
  return Object.fromEntries(Object.entries(all).filter(([name]) => publicFields.includes(name)));
}

async function swarmInfo(
  swarm: SwarmCalls,
  own: InfoView,
  signal: AbortSignal,
): Promise<Record<string, unknown> & { warnings?: readonly string[] }> {
  const base = {
    NodeID: own.nodeId,
    NodeAddr: own.advertiseAddress.replace(/:\d+$/, '').replaceAll(/[[\]]/g, ''),
    LocalNodeState: localState(own),
    ControlAvailable: own.role === 'manager',
    Error: '',
    RemoteManagers:
      own.role === 'none'
        ? null
        : own.managers.map(({ nodeId, address }) => ({ NodeID: nodeId, Addr: address })),
  };
  if (own.role !== 'manager') return base;
  try {
    const cluster = await swarm.call('cluster.inspect', {}, signal);
    return {
      ...base,
      Nodes: cluster.nodes,
      Managers: cluster.managers,
      Cluster: clusterToDocker(cluster),
      warnings: clusterWarnings(cluster),
    };
  } catch (error) {
    // A manager without a leader still reports its own state, with the error.
    if (!(error instanceof SwarmdError)) throw error;
    return { ...base, Error: error.message };
  }
}
