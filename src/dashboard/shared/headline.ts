/** The sentences that the overview and `swarmd status` share. */
import { counted } from '../../base/counted.ts';
import type { StackView } from '../../model/stack/api.ts';
import { exitIn, plainReason } from '../../model/status/texts.ts';
import type { NodeSummary, ServiceSummary, Severity } from '../../model/summary/api.ts';
import { capitalized } from '../../presentation/format.ts';
import { managerFindings, sourceFindings } from './findings.ts';
import { isRollingOut, type Rated } from './service-state.ts';

/** A task's error for people: `exited with code 137: out of memory`. */
export function errorText(error: string): string {
  const exit = exitIn(error);
  if (exit === null) return plainReason(error);
  return `exited with code ${exit.code}${exit.reason === '' ? '' : `: ${exit.reason}`}`;
}

export interface Headline {
  readonly severity: Severity;
  readonly text: string;
}

/** How the cluster is, in one sentence. `others` are clauses about further problems. */
export function headline(
  nodes: readonly NodeSummary[],
  services: readonly ServiceSummary[],
  isBackupAtRisk = false,
  stacks: readonly Pick<StackView, 'id' | 'source'>[] = [],
  others: readonly string[] = [],
  hasGaps = false,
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
    ...others,
  ];
  if (clauses.length > 0)
    return {
      severity: broken.length > 0 ? 'broken' : 'troubled',
      text: capitalized(new Intl.ListFormat('en-GB').format(clauses)),
    };
  // A container that crashes at once counts as starting for its first few restarts.
  const starting = services.filter(({ reason }) => reason === 'Starting').length;
  if (starting > 0)
    return {
      severity: 'notice',
      text: `${counted(starting, 'service')} ${starting === 1 ? 'is' : 'are'} not up yet`,
    };
  if (hasGaps) return { severity: 'fine', text: 'No problem was found, but not everything was checked' };
  if (services.length === 0) return { severity: 'fine', text: 'The cluster is ready for its first service' };
  const updates = services.filter(isRollingOut).length;
  const suffix = updates === 0 ? '' : `, with ${counted(updates, 'update')} in progress`;
  return { severity: 'fine', text: `Nothing is wrong${suffix}` };
}
