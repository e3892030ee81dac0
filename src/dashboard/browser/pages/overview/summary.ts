/** What the overview derives from the summaries. */
import { counted } from '../../../../base/counted.ts';
import { exitIn } from '../../../../model/status/texts.ts';
import type { StackView } from '../../../../model/stack/api.ts';
import type { NodeSummary, ServiceSummary, Severity } from '../../../../model/summary/api.ts';
import { managerFindings, sourceFindings } from '../../../shared/findings.ts';
import type { Finding } from '../../../views.ts';
import { sentence } from '../../ui/format.ts';
import { isRollingOut, type Rated, taskCounts } from '../services/service-state.ts';

/** A task's error for people: `exited with code 137: out of memory`. */
export function errorText(error: string): string {
  const exit = exitIn(error);
  if (exit === null) return error;
  return `exited with code ${exit.code}${exit.reason === '' ? '' : `: ${exit.reason}`}`;
}

export interface Headline {
  readonly severity: Severity;
  readonly text: string;
}

/** How the cluster is, in one sentence. */
export function headline(
  nodes: readonly NodeSummary[],
  services: readonly ServiceSummary[],
  isBackupAtRisk = false,
  stacks: readonly Pick<StackView, 'id' | 'source'>[] = [],
): Headline {
  const clause = (
    rows: readonly Pick<Rated, 'severity'>[],
    severity: Severity,
    noun: string,
    state: string,
  ): string[] => {
    const count = rows.filter((row) => row.severity === severity).length;
    return count === 0 ? [] : [`${counted(count, noun)} ${count === 1 ? 'is' : 'are'} ${state}`];
  };
  const broken = [
    ...clause(nodes, 'broken', 'node', 'down'),
    ...clause(services, 'broken', 'service', 'down'),
  ];
  const isQuorumAtRisk = managerFindings(nodes.map(({ manager }) => manager))[0]?.severity === 'troubled';
  const clauses = [
    ...broken,
    ...(isQuorumAtRisk ? ['the quorum is at risk'] : []),
    ...(isBackupAtRisk ? ["the cluster's backup needs attention"] : []),
    ...clause(nodes, 'troubled', 'node', 'degraded'),
    ...clause(services, 'troubled', 'service', 'degraded'),
    ...clause(sourceFindings(stacks), 'troubled', 'stack', 'not up to date'),
  ];
  if (clauses.length > 0)
    return {
      severity: broken.length > 0 ? 'broken' : 'troubled',
      text: sentence(new Intl.ListFormat('en-GB').format(clauses)),
    };
  if (services.length === 0) return { severity: 'fine', text: 'The cluster is ready for its first service' };
  const updates = services.filter(isRollingOut).length;
  const suffix = updates === 0 ? '' : `, with ${counted(updates, 'update')} in progress`;
  return { severity: 'fine', text: `Nothing is wrong${suffix}` };
}

export interface Totals {
  readonly readyNodes: number;
  readonly managers: number;
  readonly running: number;
  readonly desired: number;
  /** Of the nodes that are ready. */
  readonly nanoCpus: number;
  readonly memoryBytes: number;
  readonly reservedNanoCpus: number;
  readonly reservedMemoryBytes: number;
}

function sum<T>(rows: readonly T[], amount: (row: T) => number): number {
  return rows.reduce((total, row) => total + amount(row), 0);
}

export function totalsOf(nodes: readonly NodeSummary[], services: readonly ServiceSummary[]): Totals {
  const ready = nodes.filter(({ state }) => state === 'ready');
  return {
    readyNodes: ready.length,
    managers: nodes.filter(({ role }) => role === 'manager').length,
    ...taskCounts(services),
    nanoCpus: sum(ready, (node) => node.nanoCpus),
    memoryBytes: sum(ready, (node) => node.memoryBytes),
    reservedNanoCpus: sum(ready, (node) => node.reservedNanoCpus),
    reservedMemoryBytes: sum(ready, (node) => node.reservedMemoryBytes),
  };
}

export interface NextStep {
  readonly label: string;
  readonly segments: readonly string[];
  readonly parameters?: Readonly<Record<string, string>>;
}

/** Links to the evidence for a finding, and to where it is fixed. `service` is its first subject, if that is one. */
export function nextSteps(
  { subjects, failedTasks }: Finding,
  service: ServiceSummary | undefined,
  mayChange: boolean,
): NextStep[] {
  if (subjects.length === 0) return [{ label: 'Nodes', segments: ['nodes'] }];
  if (subjects.length === 1 && subjects[0]?.kind === 'stack')
    return [{ label: 'Commits', segments: ['stack', subjects[0].id], parameters: { tab: 'commits' } }];
  if (subjects.length > 1 || service === undefined) return [];
  const { id, reason, stack, severity } = service;
  const segments = ['service', id];
  const steps: NextStep[] = [];
  if (reason === 'Unschedulable')
    steps.push({ label: 'Placement', segments, parameters: { tab: 'placement' } });
  else if (failedTasks !== undefined || reason === 'Unhealthy' || reason === 'LastRunFailed')
    steps.push({ label: 'Logs', segments, parameters: { tab: 'logs' } });
  if (!mayChange || severity === 'notice') return steps;
  if (reason === 'UpdatePaused')
    steps.push({ label: 'Roll back', segments, parameters: { action: 'rollback' } });
  else if (stack !== '') steps.push({ label: 'Edit stack', segments: ['deploy', stack] });
  return steps;
}
