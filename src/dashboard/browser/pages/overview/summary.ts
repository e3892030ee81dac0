/** What the overview derives from the summaries. */
import type { NodeSummary, ServiceSummary } from '../../../../model/summary/api.ts';
import { evidenceOf } from '../../../../problems/services.ts';
import { taskCounts } from '../../../../presentation/service-state.ts';
import type { Finding } from '../../../../problems/report/finding.ts';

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

/** Links to the evidence for a finding, and to where it is fixed. */
export function nextSteps(
  { subjects, severity, problems: [problem] }: Finding,
  mayChange: boolean,
): NextStep[] {
  const { kind, id, stack } = problem.subject;
  if (problem.code.startsWith('Certificate')) return [];
  if (kind === 'cluster' && id === '') return [{ label: 'Nodes', segments: ['nodes'] }];
  if (subjects.length > 1) return [];
  if (kind === 'stack')
    return [{ label: 'Commits', segments: ['stack', id], parameters: { tab: 'commits' } }];
  if (kind !== 'service') return [];
  const segments = ['service', id];
  const steps: NextStep[] = [];
  const tab = evidenceOf(problem);
  if (tab !== 'tasks')
    steps.push({ label: tab === 'logs' ? 'Logs' : 'Placement', segments, parameters: { tab } });
  if (!mayChange || severity === 'notice') return steps;
  if (problem.code === 'UpdatePaused')
    steps.push({ label: 'Roll back', segments, parameters: { action: 'rollback' } });
  else if (stack !== undefined) steps.push({ label: 'Edit stack', segments: ['deploy', stack] });
  return steps;
}
