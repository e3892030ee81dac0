/**
 * Runs `swarmd doctor` as an API client: collects what is reachable and reports the rest as not checked.
 *
 * Every request has a timeout, and the caller's machine is examined only if it hosts the daemon.
 */
import { errorMessage, SwarmdError, systemErrorCode } from '../../base/errors.ts';
import type { ApiClient, ApiMethod, ApiParams, ApiResult, InfoView } from '../../model/api.ts';
import type { Check, NodeExamination } from '../../model/doctor.ts';
import { unsupportedPart } from '../../model/unsupported.ts';
import { parseAddress } from '../../rpc/address.ts';
import { check } from './core/checks.ts';
import { type Finding, finding } from './core/findings.ts';
import { type ClusterFacts, checkCluster, withUniqueNames } from './core/check-cluster.ts';

/** Timeout for the daemon's examination of itself. */
export const DAEMON_TIMEOUT_MS = 15_000;
/** Timeout for the leader's examination of all nodes, including the wait for a concurrent run. */
export const CLUSTER_TIMEOUT_MS = 60_000;

/** The caller's own machine. */
export interface LocalHost {
  examine(): Promise<NodeExamination>;
  /** Whether its data directory belongs to a member of a cluster. */
  readonly isMember: boolean;
  /** Whether root has a data directory here, which this user cannot read. */
  readonly hasDaemonOfRoot: boolean;
}

export interface Report {
  /** Host name of the connected daemon. */
  readonly host: string;
  readonly findings: readonly Finding[];
}

type Response<T> =
  { readonly value: T; readonly error: null } | { readonly value: null; readonly error: SwarmdError };
type Request = <M extends ApiMethod>(
  method: M,
  params: ApiParams<M>,
  timeoutMs: number,
) => Promise<Response<ApiResult<M>>>;

const DAEMON = 'host.daemon';

/**
 * `local` is null where the daemon is on another machine. Rejects if such a daemon cannot be reached, if the caller's role
 * is too low, if `nodes` cannot be examined as named, or with CANCELLED.
 */
export async function diagnose(
  api: Pick<ApiClient, 'call'>,
  local: LocalHost | null,
  nodes: readonly string[],
  signal: AbortSignal,
): Promise<Report> {
  const request = requester(api, signal);
  const { value: info, error } = await request('info', {}, DAEMON_TIMEOUT_MS);
  if (info === null) {
    if (local === null || nodes.length > 0) throw error;
    return hostReport(checkAbsentDaemon(error, local), await local.examine());
  }
  if (nodes.length > 0 && info.role !== 'manager')
    throw new SwarmdError('NOT_A_MANAGER', 'only a manager can examine other nodes');
  const [own, rest] = await Promise.all([
    request('node.doctor', {}, DAEMON_TIMEOUT_MS),
    info.role === 'manager'
      ? queryLeader(request, nodes)
      : { nodes: null, cluster: null, notes: workerNotes(info) },
  ]);
  if (own.error?.code === 'PERMISSION_DENIED') throw own.error;
  const examination = own.value ?? (await local?.examine()) ?? null;
  const daemon = checkDaemon(info, own.error, examination !== null);
  if (info.role === 'none') return hostReport(daemon, examination);
  const advertised = parseAddress(info.advertiseAddress);
  const address = advertised.ok ? advertised.value.host : '';
  const host =
    rest.nodes?.find(({ id }) => id === info.nodeId)?.description.hostname ??
    examination?.hostname ??
    address;
  const facts = { ...rest, own: examination === null ? null : { nodeId: info.nodeId, address, examination } };
  return {
    host,
    findings: [finding(daemon, [host]), ...checkCluster(facts), ...rest.notes.map((note) => finding(note))],
  };
}

function requester(api: Pick<ApiClient, 'call'>, signal: AbortSignal): Request {
  return async (method, params, timeoutMs) => {
    const timeout = AbortSignal.timeout(timeoutMs);
    try {
      return {
        value: await api.call(method, params, { signal: AbortSignal.any([signal, timeout]) }),
        error: null,
      };
    } catch (error) {
      if (signal.aborted || !(error instanceof SwarmdError)) throw error;
      const late = new SwarmdError('TIMEOUT', `the daemon did not respond within ${timeoutMs / 1_000} s`);
      return { value: null, error: timeout.aborted ? late : error };
    }
  };
}

function hostReport(daemon: Check, examination: NodeExamination | null): Report {
  const host = examination?.hostname ?? '';
  return {
    host,
    findings: [daemon, ...(examination?.checks ?? [])].map((one) => finding(one, host === '' ? [] : [host])),
  };
}

function checkAbsentDaemon(error: SwarmdError, { isMember, hasDaemonOfRoot }: LocalHost): Check {
  if (error.code === 'PERMISSION_DENIED')
    return check(DAEMON, 'skipped', `${error.message}; the cluster was not checked`, 'sudo swarmd doctor');
  if (!['ENOENT', 'ECONNREFUSED'].includes(systemErrorCode(error.cause) ?? ''))
    return check(DAEMON, 'fault', error.message, "Read the daemon's log, then: systemctl restart swarmd");
  if (!isMember && hasDaemonOfRoot)
    return check(
      DAEMON,
      'skipped',
      "only root can check this machine's daemon and cluster",
      'sudo swarmd doctor',
    );
  if (!isMember)
    return check(DAEMON, 'ok', 'no daemon runs for this data directory, and it belongs to no cluster');
  const remedy = 'systemctl start swarmd\nWithout the service: swarmd daemon';
  return check(DAEMON, 'fault', 'this host is a member of a cluster, but its daemon does not run', remedy);
}

function checkDaemon(info: InfoView, error: SwarmdError | null, isHostChecked: boolean): Check {
  const { version, role } = info;
  if (info.isLocked === true) return check(DAEMON, 'fault', 'this manager is locked', 'swarmd swarm unlock');
  if (error === null)
    return check(
      DAEMON,
      'ok',
      `swarmd ${version} runs ${role === 'none' ? 'in no cluster' : `as a ${role}`}`,
    );
  // Version 0.1.0 treats an unknown method as a manager method.
  if (error.code !== 'NOT_FOUND' && error.code !== 'NOT_A_MANAGER')
    return check(
      DAEMON,
      'fault',
      `the daemon cannot examine its host: ${errorMessage(error)}`,
      "Read the daemon's log.",
    );
  const unchecked = isHostChecked ? 'its connections were' : 'its host and its connections were';
  return check(
    DAEMON,
    'skipped',
    `swarmd ${version} cannot examine itself; ${unchecked} not checked`,
    'Upgrade swarmd there.',
  );
}

function workerNotes({ role }: InfoView): Check[] {
  if (role !== 'worker') return [];
  const message = 'a worker checks only itself and what it reaches';
  return [check('cluster.nodes', 'skipped', message, 'For all nodes, run "swarmd doctor" on a manager.')];
}

async function queryLeader(
  request: Request,
  refs: readonly string[],
): Promise<Omit<ClusterFacts, 'own'> & { readonly notes: readonly Check[] }> {
  const id = 'cluster.leader';
  const { value: cluster, error } = await request('cluster.doctor', { nodes: refs }, CLUSTER_TIMEOUT_MS);
  // The list comes second, so that it shows a node that went down during the run.
  const listing =
    error?.code === 'NO_LEADER' ? { value: null, error } : await request('node.list', {}, DAEMON_TIMEOUT_MS);
  if (listing.value === null) {
    const remedy =
      'fullDisk' in listing.error.details
        ? 'Free some space on that node.'
        : 'Start the managers that are down, and open the ports between them.';
    return {
      nodes: null,
      cluster: null,
      notes: [check(id, 'fault', `the cluster was not checked: ${listing.error.message}`, remedy)],
    };
  }
  const nodes = withUniqueNames(listing.value);
  if (error === null) return { nodes, cluster, notes: [] };
  if (unsupportedPart(error) === 'method') {
    const message = 'the leader runs a version without doctor, so the other nodes were not checked';
    return { nodes, cluster, notes: [check(id, 'skipped', message, 'Upgrade the managers.')] };
  }
  if (['NOT_FOUND', 'AMBIGUOUS', 'INVALID_ARGUMENT'].includes(error.code)) throw error;
  const message = `the leader could not examine the nodes: ${error.message}`;
  return { nodes, cluster, notes: [check(id, 'fault', message, 'Run the command again.')] };
}
