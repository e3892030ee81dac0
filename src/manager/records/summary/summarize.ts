/** The API method `cluster.summary`. */
import type { ClusterSummary, SummarySelection } from '../../../model/summary/api.ts';
import { CallerScope } from '../../access/caller-scope.ts';
import type { NodeApiContext } from '../../calls/context.ts';
import { hasAutoscaling, Rows } from './rows.ts';

export async function summarizeCluster(
  context: NodeApiContext,
  selection: SummarySelection,
): Promise<ClusterSummary> {
  const { caller, view, isPast = false } = context;
  const isMeasured = !isPast && selection.services && hasAutoscaling(view);
  const measurements = (isMeasured ? await context.leaderMeasurements?.() : null) ?? {};
  const status = isPast ? null : context.raftStatus();
  const rows = new Rows({
    view,
    nowMs: () => context.nowMs(),
    raftStatus: () => status,
    measurements: () => measurements,
  });
  return rows.select(new CallerScope(caller, view), selection);
}
