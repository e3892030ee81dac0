/** What the overview derives from the summaries. */
import type { NodeSummary, ServiceSummary } from '../../../../model/summary/api.ts';
import { evidenceOf } from '../../../shared/findings.ts';
import { taskCounts } from '../../../shared/service-state.ts';
import type { Finding } from '../../../views.ts';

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
  finding: Finding,
  service: ServiceSummary | undefined,
  mayChange: boolean,
): NextStep[] {
  const { subjects } = finding;
  if (subjects.length === 0) return [{ label: 'Nodes', segments: ['nodes'] }];
  if (subjects.length === 1 && subjects[0]?.kind === 'stack')
    return [{ label: 'Commits', segments: ['stack', subjects[0].id], parameters: { tab: 'commits' } }];
  if (subjects.length > 1 || service === undefined) return [];
  const { id, reason, stack, severity } = service;
  const segments = ['service', id];
  const steps: NextStep[] = [];
  const tab = evidenceOf(finding, reason);
  if (tab !== 'tasks')
    steps.push({ label: tab === 'logs' ? 'Logs' : 'Placement', segments, parameters: { tab } });
  if (!mayChange || severity === 'notice') return steps;
  if (reason === 'UpdatePaused')
    steps.push({ label: 'Roll back', segments, parameters: { action: 'rollback' } });
  else if (stack !== '') steps.push({ label: 'Edit stack', segments: ['deploy', stack] });
  return steps;
}
