/**
 * The method `kubernetes.evict` (ADR 151).
 * Invariant: nothing else spends the budget between the count and the commit. The call holds the lock on
 * everything, which excludes other evictions, and holds the control loop, which excludes drains.
 */
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import type { Task } from '../../../model/objects.ts';
import { markRemoved } from '../../calls/task-removal.ts';
import type { StackContext } from '../../calls/context.ts';
import { findTask } from '../../calls/lookup.ts';
import { evictionWarnings } from '../../planning/forecast/stop-warnings.ts';
import { newLedger } from '../../planning/orchestrator/plan-builder.ts';
import { exceededBudget } from '../../planning/replacement/budgets.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import { commitPrepared } from '../stacks/staging.ts';
import { loadBudgets, loadDerivation } from './load.ts';

export async function evictPod(
  context: StackContext,
  { ref, dryRun }: ApiParams<'kubernetes.evict'>,
  signal: AbortSignal,
): Promise<ApiResult<'kubernetes.evict'>> {
  const { view } = context;
  const { exceededPodBudget } = await loadBudgets();
  return await context.withoutPlanning(async () => {
    const task = findTask(view, ref);
    const service = view.get('service', task.serviceId);
    if (service === undefined || service.pendingDelete) return { warnings: [] };
    const owner = view.derived(kubernetesIndex).ownerOf(service.spec.name);
    if (owner === undefined)
      throw failedPrecondition(`task ${task.id} is not a pod of a Kubernetes object; use "swarmd task rm"`);
    const budget = exceededBudget(newLedger(), view, [task]) ?? exceededPodBudget(view, owner, task);
    if (budget !== null)
      throw new SwarmdError(
        'FAILED_PRECONDITION',
        `the disruption budget of ${budget.owner} needs ${budget.required} ready pods, and has ${budget.ready}`,
        { details: { reason: 'budget' } },
      );
    const warnings = owner.kind === 'Pod' ? [] : evictionWarnings(view, task, context.nowMs());
    if (!dryRun) await deletePod({ ...context, withoutPlanning: (run) => run() }, task, signal);
    return { warnings };
  });
}

/** A workload's pod gets a successor, and a stored Pod does not. The caller holds the lock on everything. */
export async function deletePod(context: StackContext, task: Task, signal: AbortSignal): Promise<void> {
  const owner = context.view.derived(kubernetesIndex).ownerOf(task.serviceAnnotations.name);
  if (owner?.kind === 'Pod') {
    const { deletionActions } = await loadDerivation();
    await commitPrepared(
      context,
      () => ({ actions: deletionActions(context, owner), result: () => ({}) }),
      signal,
    );
  } else await markRemoved(context, task, signal);
}
