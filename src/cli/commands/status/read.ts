/** Reads what `status` reports on. Whatever cannot be read becomes a part of the report. */
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import { withSummaries } from '../../../compat/dashboard/summary-fallback.ts';
import { Reasons } from '../../../problems/report/reasons.ts';
import { isAuthenticationError } from '../../../model/access/token.ts';
import type { InfoView } from '../../../model/api.ts';
import type { FullDiskDetails } from '../../../model/status/disk-space.ts';
import type { SwarmdCommand } from '../../command.ts';
import { endpointOf, isRemote, withEndpoint, withSignal } from '../../connection/host.ts';
import type { CliEnv, Endpoint } from '../../context.ts';
import { entry, reportOf } from './report.ts';
import type { Entry, Report } from './types.ts';

/** A daemon that hangs must not hang the monitoring too. */
const TIMEOUT_MS = 20_000;

export async function readStatus(cli: CliEnv, command: SwarmdCommand): Promise<Report> {
  let endpoint: Endpoint | undefined;
  let info: InfoView | undefined;
  let timeout: AbortSignal | undefined;
  try {
    endpoint = endpointOf(command, cli);
    return await withEndpoint(cli, endpoint, async (connection) => {
      timeout = AbortSignal.timeout(TIMEOUT_MS);
      const signal = AbortSignal.any([cli.interrupt, timeout]);
      const api = withSignal(withSummaries(connection, cli.clock, signal), signal);
      info = await api.call('info', {});
      const list = await api.call('problem.list', {});
      const reasons = await new Reasons(api, cli.clock, cli.interrupt).find(list.problems);
      cli.interrupt.throwIfAborted();
      return reportOf(list, reasons);
    });
  } catch (error) {
    cli.interrupt.throwIfAborted();
    if (timeout?.aborted)
      return blindReport(
        new SwarmdError('TIMEOUT', `the daemon did not answer within ${TIMEOUT_MS / 1_000} seconds`),
        endpoint,
        info,
      );
    if (!(error instanceof SwarmdError)) throw error;
    return blindReport(error, endpoint, info);
  }
}

function statusAt(manager: string): string {
  return `swarmd -H ssh://root@${manager.replace(/:\d+$/, '')} status`;
}

/** The report when the cluster's state cannot be read at all. `info` is there if the daemon answered. */
function blindReport(error: SwarmdError, endpoint?: Endpoint, info?: InfoView): Report {
  const everything = 'nodes, services and data';
  const managers = info?.managers.map(({ address }) => address) ?? [];
  const known = managers.length === 0 ? '' : ` (the managers are ${managers.join(', ')})`;
  const fullDisk = error.details['fullDisk'] as FullDiskDetails | undefined;
  if (fullDisk !== undefined) {
    const other = info?.managers.find(({ nodeId }) => nodeId !== info.nodeId)?.address;
    const stopped = entry('broken', 'has a full disk, so its manager has stopped until there is room', {
      kind: 'node',
      names: [fullDisk.hostname],
      why: fullDisk.why,
      fix: `${fullDisk.remedy}. The manager then resumes by itself`,
      next: other === undefined ? '' : statusAt(other),
    });
    return {
      status: 'broken',
      summary: `The disk of ${fullDisk.hostname} is full`,
      counts: null,
      findings: [stopped, entry('unchecked', everything)],
    };
  }
  if (error.code === 'NO_LEADER') {
    const { needed, voters } = error.details;
    const full = info?.fullManagers ?? [];
    const lost = entry('broken', 'you cannot deploy, and swarmd cannot replace failed tasks', {
      why:
        typeof needed !== 'number' || typeof voters !== 'number'
          ? error.message
          : `${needed} of ${voters} managers must be up and reach one another${known}`,
      fix:
        full.length > 0
          ? `free some space on ${full.join(' and ')}: a manager stops while its disk is full. To see what takes the space, run "swarmd status" there. Also start the managers that are down`
          : 'start the managers that are down, or repair the network between them. Only if they will never return: power them off, so that they cannot form a second cluster, and run "swarmd init --force-new-cluster" on one surviving manager',
      next: 'swarmd doctor',
    });
    const unstarted = (info?.unstartedTasks ?? []).map(({ name, reason }) =>
      entry('broken', `task ${name} is not started`, { why: reason }),
    );
    return {
      status: 'broken',
      summary: 'The cluster has no leader',
      counts: null,
      findings: [lost, ...unstarted, entry('unchecked', everything)],
    };
  }
  const unknown = (cause: string, details: Partial<Entry>): Report => ({
    status: 'unknown',
    summary: `The status is unknown: ${cause}`,
    counts: null,
    findings: [entry('unchecked', everything, { why: error.message, ...details })],
  });
  if (info?.isLocked) return unknown('this manager is locked', { next: 'swarmd swarm unlock' });
  if (info?.role === 'none') return unknown('this node is in no cluster', {});
  if (info?.role === 'worker')
    return unknown('this node is a worker', {
      why: `only a manager knows the state of the cluster${known}`,
      fix: 'run "swarmd status" on a manager. To check this worker, run "sudo swarmd doctor"',
      next: managers[0] === undefined ? '' : statusAt(managers[0]),
    });
  if (isAuthenticationError(error))
    return unknown('your credentials were refused', {
      fix: 'run "swarmd login", or ask an admin for a new token',
    });
  if (endpoint === undefined || !hasCode(error, 'UNAVAILABLE', 'TIMEOUT'))
    return unknown('the cluster could not be read', {});
  const fix = 'ask another manager with "swarmd -H ssh://USER@HOST status"';
  return unknown(
    'the daemon cannot be reached',
    isRemote(endpoint)
      ? { fix: `run "sudo swarmd doctor" on that machine, or ${fix}` }
      : {
          fix: 'if your cluster has a manager on another machine, run "swarmd -H ssh://USER@HOST status"',
          next: 'swarmd doctor',
        },
  );
}
