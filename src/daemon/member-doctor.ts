/**
 * A member's part in `swarmd doctor`: it examines its host and probes the managers and its overlay peers.
 * Invariant: the addresses it probes come from the managers, never from a client of the API. The handlers are served only on
 * connections that this node opened to a manager.
 */
import { join } from 'node:path';
import { isIPv6 } from 'node:net';
import { networkInterfaces } from 'node:os';
import { systemClock } from '../base/clock.ts';
import { errorMessage, SwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { MemberFacts } from '../host/doctor/core/host-facts.ts';
import type { HostSettings } from '../host/doctor/observe-host.ts';
import {
  type Check,
  type ConnectionProbe,
  DOCTOR_NODES_MAX,
  type ExamineRequest,
  type NodeExamination,
  type OverlayProbe,
  type VxlanRun,
} from '../model/doctor.ts';
import { formatIpAddress, isLoopback, parseIpPrefix, prefixStart } from '../model/network/ip-address.ts';
import { unansweredPaths } from '../network/overlay-monitor.ts';
import { kindOf, overlayPaths } from '../network/plan/probes.ts';
import { redirectsDns } from '../network/task-resolvers.ts';
import { type HostPort, parseAddress } from '../rpc/address.ts';
import { connect } from '../rpc/client.ts';
import type { RpcHandlers } from '../rpc/types.ts';
import { hostAddresses } from '../membership/addresses/host-addresses.ts';
import { lostAddresses } from '../membership/identity/address-change.ts';
import { NO_HANDLERS } from '../membership/manager-client.ts';
import type { MemberParts } from './member-view.ts';
import { ENDPOINT_METHOD } from '../raft/thread/peer-links.ts';
import type { NodeOptions } from '../membership/options.ts';
import type { WorkerAssembly } from './worker-assembly.ts';
import { isTunnelled, obstacleBetween } from '../model/network/overlay-report.ts';

/** Timeout of one `swarmd doctor` connection to a manager. */
export const CONNECT_PROBE_MS = 4_000;
/** About 7 s: time for a peer to build a new network, and for WireGuard to repeat a lost handshake after 5 s. */
const OVERLAY_ATTEMPTS = 21;

const clock = systemClock();

/** What the examination needs of a member. */
export interface DoctorParts extends MemberParts {
  readonly options: NodeOptions;
  readonly consensusPort: number | null;
  readonly log: Logger;
  /** The manager has stopped until its disk has room. */
  readonly isWaitingForRoom: boolean;
}

/** Runs the host checks of a daemon. */
export async function examineDaemonHost(
  { dataDir, engineHost, api, dashboard, listen }: NodeOptions,
  signal: AbortSignal,
  known: Partial<HostSettings> = {},
): Promise<NodeExamination> {
  // Loaded on demand: most daemons are never examined.
  const { examineHost } = await import('../host/doctor/observe-host.ts');
  const { probeRestic } = await import('../worker/volumes/restic/probe.ts');
  const restic = probeRestic({ directory: join(dataDir, 'restic'), dockerHost: engineHost }, clock, signal);
  const host = await examineHost(
    {
      dataDir,
      engineHost,
      apiCertificate: api?.files?.cert,
      dashboardCertificates: dashboard?.certificates,
      clusterPort: listen.port,
      ...known,
    },
    signal,
  );
  const { checkFollowTools } = await import('../host/doctor/follow-tools.ts');
  return {
    ...host,
    checks: [...host.checks, ...(await Promise.all([restic, checkFollowTools(dataDir, signal)]))],
  };
}

/** Adds the calls of the leader's `cluster.doctor` to the handlers of a connection to a manager. */
export function withDoctorCalls(handlers: RpcHandlers, parts: () => DoctorParts): RpcHandlers {
  const probe = (): WorkerAssembly['vxlanProbe'] => requireWorker(parts()).vxlanProbe;
  const calls: RpcHandlers['calls'] = {
    'doctor.clock': () => Promise.resolve(clock.nowMs()),
    'doctor.examine': (params, { signal }) => examineMember(parts(), signal, params as ExamineRequest),
    'doctor.vxlan.open': (params, { signal }) => probe().open(params as VxlanRun, signal),
    'doctor.vxlan.send': (run, { signal }) => probe().send(run, signal),
    'doctor.vxlan.close': (run) => probe().finish(run),
  };
  return { ...handlers, calls: { ...handlers.calls, ...calls } };
}

function requireWorker({ worker }: DoctorParts): WorkerAssembly {
  if (worker === null) throw new SwarmdError('UNAVAILABLE', 'the node is starting or leaving; try again');
  return worker;
}

/** Without a request from the leader, the member probes the managers and peers that it knows. */
export async function examineMember(
  parts: DoctorParts,
  signal: AbortSignal,
  request?: ExamineRequest,
): Promise<NodeExamination> {
  const { identity, consensusPort } = parts;
  const worker = requireWorker(parts);
  const stored = identity.managers.map((address) => ({ nodeId: '', address }));
  const managers = (request?.managers ?? (parts.managers.length > 0 ? parts.managers : stored)).filter(
    ({ nodeId, address }) => nodeId !== identity.nodeId && address !== parts.advertised,
  );
  const member = memberFacts(parts, worker);
  const [host, connections, overlay] = await Promise.all([
    examineDaemonHost(parts.options, signal, { member, clusterPort: identity.listen.port, consensusPort }),
    Promise.all(managers.map((manager) => probeManager(parts, manager, signal))),
    probeOverlay(worker, identity.dataPathAddress, request?.peers, signal),
  ]);
  const checks =
    worker.diagnostics().isConnected || request !== undefined ? host.checks : [...host.checks, NO_SESSION];
  return {
    ...host,
    // The advice for a lost leader does not fit a manager that only needs room.
    checks: parts.isWaitingForRoom
      ? [...host.checks, WAITS_FOR_ROOM]
      : [...checks, ...leaderlessChecks(worker)],
    connections: connections.flat(),
    overlay,
  };
}

/** What does not come back after a reboot until there is a leader. */
function leaderlessChecks(worker: WorkerAssembly): Check[] {
  const { isConnected, hasRoutes, routerPorts } = worker.diagnostics();
  const warning = (id: string, message: string): Check => ({
    id,
    status: 'warning',
    message,
    remedy:
      'Bring back a majority of the managers. If they are lost, on one that is left: swarmd init --force-new-cluster',
  });
  const checks = worker.agent
    .unstartedTasks()
    .map(({ name, reason }) =>
      warning('tasks.unstarted', `${name} is not started again without a leader: ${reason}`),
    );
  if (hasRoutes && !isConnected && routerPorts.length === 0)
    checks.push(
      warning(
        'routes.unserved',
        'this node serves no HTTP routes: they are not stored on it, and it has no leader',
      ),
    );
  return checks;
}

const WAITS_FOR_ROOM = {
  id: 'cluster.leader',
  status: 'fault',
  message: 'the manager on this node has stopped, because its disk is full',
  remedy:
    'Run "swarmd status" on this node to see what takes the space. The manager resumes once there is room.',
} as const;

const NO_SESSION = {
  id: 'cluster.leader',
  status: 'fault',
  message: 'this node has no session with a leader',
  remedy: 'Repair cluster.port.cluster if it fails; otherwise run "swarmd doctor" on a manager.',
} as const;

function memberFacts(
  { identity, manager, options: { dashboard } }: DoctorParts,
  worker: WorkerAssembly,
): MemberFacts {
  const { capabilities, networks, overlay, hadEngine, routerPorts } = worker.diagnostics();
  const address = identity.dataPathAddress;
  const [device = '', own] =
    Object.entries(networkInterfaces())
      .map(([name, entries]) => [name, entries?.find((entry) => entry.address === address)] as const)
      .find(([, entry]) => entry !== undefined) ?? [];
  const store = manager?.stateMachine.store;
  const nodes =
    store?.count('node') ?? new Set(networks.flatMap(({ peers }) => peers.map((peer) => peer.address))).size;
  return {
    role: identity.role,
    hasPeers: manager === null || nodes > 1,
    size: { nodes, tasks: store?.count('task') ?? 0 },
    networkMode: capabilities.mode,
    // Nodes on a loopback address do without these features on purpose.
    lackedAtStart: isLoopback(address)
      ? ''
      : [capabilities.reason, ...capabilities.missing].filter(Boolean).join('; '),
    servesDnsOnHost: capabilities.mode === 'overlay' && !redirectsDns(capabilities),
    usesWireguard: networks.some(({ peers }) => peers.some(({ wireguardKey }) => wireguardKey !== undefined)),
    dialsOut: overlay.tunnel === 'dials',
    isTunnelled: networks.some(({ peers }) => peers.some((peer) => peer.isTunnelled)),
    hadEngine,
    routerPorts,
    dashboardPort:
      manager === null || /^(?:127\.|::1$|localhost$)/.test(dashboard?.host ?? '')
        ? undefined
        : dashboard?.port,
    // The name of a secondary address has a label after the device.
    device: device.split(':')[0] ?? '',
    subnet: subnetOf(own?.cidr ?? ''),
    isIpv6: isIPv6(address),
    lostAddresses: lostAddresses(identity, hostAddresses()),
  };
}

/** Empty for a single address, which says nothing about where the other nodes are. */
function subnetOf(cidr: string): string {
  const prefix = parseIpPrefix(cidr);
  if (prefix === null || prefix.length === (prefix.version === 4 ? 32 : 128)) return '';
  return `${formatIpAddress({ version: prefix.version, value: prefixStart(prefix) })}/${prefix.length}`;
}

/** Connects as a node would. A manager then also looks up the Raft port and connects to it. */
async function probeManager(
  { credentials: own, identity, log }: DoctorParts,
  { nodeId, address }: ExamineRequest['managers'][number],
  signal: AbortSignal,
): Promise<ConnectionProbe[]> {
  const credentials = { kind: 'node', ...own, ...(nodeId === '' ? {} : { expectNodeId: nodeId }) } as const;
  const options = {
    credentials,
    handlers: NO_HANDLERS,
    clock,
    log,
    signal,
    connectTimeoutMs: CONNECT_PROBE_MS,
  };
  const probe = async (purpose: ConnectionProbe['purpose'], target: HostPort): Promise<ConnectionProbe[]> => {
    const about = { nodeId, purpose, ...target };
    const connection = await connect({ ...options, ...target }).catch((error: unknown) => failure(error));
    if ('outcome' in connection) return [{ ...about, ...connection }];
    const probesRaftPort = purpose === 'cluster' && identity.role === 'manager';
    const endpoint = probesRaftPort
      ? await connection
          .call(ENDPOINT_METHOD, null, { signal, timeoutMs: CONNECT_PROBE_MS })
          .catch(() => null)
      : null;
    connection.close('the probe is done');
    const port = (endpoint as { readonly port?: unknown } | null)?.port;
    const consensus = typeof port === 'number' ? await probe('consensus', { host: target.host, port }) : [];
    return [{ ...about, outcome: 'connected', error: '' }, ...consensus];
  };
  const target = parseAddress(address);
  return target.ok ? await probe('cluster', target.value) : [];
}

function failure(error: unknown): Pick<ConnectionProbe, 'outcome' | 'error' | 'isPortOpen'> {
  if (error instanceof SwarmdError && ['UNAUTHENTICATED', 'PERMISSION_DENIED'].includes(error.code))
    return { outcome: 'rejected', error: error.message };
  // The address and the general advice around the reason would repeat the finding.
  const { problem, isPortOpen } = error instanceof SwarmdError ? error.details : {};
  return {
    outcome: 'unreachable',
    error: typeof problem === 'string' ? problem : errorMessage(error),
    ...(isPortOpen === true && { isPortOpen }),
  };
}

async function probeOverlay(
  worker: WorkerAssembly,
  address: string,
  peers: readonly string[] | undefined,
  signal: AbortSignal,
): Promise<OverlayProbe[]> {
  const current = (): ReturnType<typeof overlayPaths> =>
    overlayPaths(worker.diagnostics().networks).filter(({ nodeId }) => peers?.includes(nodeId) ?? true);
  const paths = current().slice(0, 2 * DOCTOR_NODES_MAX);
  const unanswered = await unansweredPaths(paths, OVERLAY_ATTEMPTS, clock, signal).catch(() => null);
  if (unanswered === null) return [];
  const own = { address, overlay: worker.diagnostics().overlay };
  // A peer may have left the networks or gone down meanwhile.
  const remaining = new Set(current().map(({ key }) => key));
  return paths
    .filter(({ key }) => remaining.has(key))
    .map((path) => {
      const replied = !unanswered.includes(path);
      const { reason, advice } = obstacleBetween(own, path, kindOf(path));
      return {
        nodeId: path.nodeId,
        address: path.address,
        encrypted: path.encrypted,
        replied,
        ...(isTunnelled(own, path) && { isTunnelled: true }),
        ...(replied || reason === 'PortBlocked' ? {} : { obstacle: advice }),
      };
    });
}
