/**
 * Forecasts which nodes will need the new images of a change (ADR 176). The planners decide, so a service without
 * replicas or without a possible node needs none, and a service that waits for its dependencies needs them as any other.
 */
import type { NodeId } from '../../../model/ids.ts';
import type { PullRequest } from '../../../model/images/pull.ts';
import { registryOf } from '../../../model/image-reference.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { containersOf, mapContainers } from '../../../model/pod.ts';
import type { TaskSpec } from '../../../model/spec.ts';
import { isCompleted, isRunning, isServing } from '../../../model/task-state.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { policyFor } from '../../../model/workload/update-policy.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { possibleNodes } from '../scheduler/successor-fit.ts';
import type { DraftStore, ForecastContext } from './forecast.ts';
import { settle } from './settle.ts';

const ALTERNATIVES_MAX = 8;

export interface ServicePulls {
  readonly service: string;
  readonly request: PullRequest;
  /** The nodes that will get a task. */
  readonly nodes: readonly NodeId[];
  /** Whether one failed pull would stop the service's update. */
  readonly needsAll: boolean;
  /** Where a rejected task would be tried next. */
  readonly alternatives: readonly NodeId[];
}

/** Empty if the change touches no service that serves, or does not apply. */
export function forecastPulls(
  store: DraftStore,
  change: readonly Action[],
  context: ForecastContext,
): ServicePulls[] {
  const written = change.flatMap((one) =>
    (one.kind === 'create' || one.kind === 'update') && one.table === 'service' ? one.object : [],
  );
  if (!written.some(({ id }) => [...store.tasksOfService(id)].some(isServing))) return [];
  const services = new Map(written.filter((one) => hasNewImage(store, one)).map((one) => [one.id, one]));
  if (services.size === 0) return [];
  const pulls: ServicePulls[] = [];
  store.tentatively(context.nowMs, (apply) => {
    if (apply(change) !== null) return;
    // Noted as they report, because the reaper may delete a task that has completed.
    const placed = new Map<Service, Map<NodeId, Task>>();
    const applyPlan: typeof apply = (actions) => {
      for (const action of actions) {
        if (action.kind !== 'report-task') continue;
        const task = store.get('task', action.id);
        const service = task && services.get(task.serviceId);
        if (task !== undefined && task.specVersion === service?.specVersion)
          placed.getOrInsertComputed(service, () => new Map()).getOrInsert(action.nodeId, task);
      }
      return apply(actions);
    };
    settle(store, applyPlan, { ...context, isSimulated: () => true });
    for (const [service, tasks] of placed) pulls.push(pullsOf(store, context, service, tasks));
  });
  return pulls;
}

const imagesOf = (spec: TaskSpec): string[] => containersOf(spec).map(({ image }) => image);

function hasNewImage(view: StateView, { id, spec, pendingDelete }: Service): boolean {
  if (pendingDelete || spec.task.runtime === 'process') return false;
  const proven = [...view.tasksOfService(id)]
    .filter((task) => isRunning(task) || isCompleted(task))
    .flatMap((task) => imagesOf(task.spec));
  return !new Set(imagesOf(spec.task)).isSubsetOf(new Set(proven));
}

function pullsOf(
  view: StateView,
  context: ForecastContext,
  service: Service,
  tasks: ReadonlyMap<NodeId, Task>,
): ServicePulls {
  const all = [...tasks.values()];
  const task = all.find(({ update }) => update !== undefined) ?? (all[0] as Task);
  const { failureAction, maxFailureRatio } = policyFor(service.spec, 'update');
  const needsAll = task.update !== undefined && failureAction !== 'continue' && maxFailureRatio === 0;
  const others =
    needsAll || isGlobal(service) ? [] : possibleNodes(view, context, service, { ...task, nodeId: '' });
  const registries = imagesOf(task.spec).map(registryOf);
  const auths = Object.entries(view.get('credential', service.id)?.auths ?? {});
  // A node keeps artifacts for the task that downloaded them, and this task will never exist.
  const spec = mapContainers(task.spec, ({ artifacts: _own, ...container }) => container);
  return {
    service: service.spec.name,
    request: {
      task: { ...task, spec },
      auths: Object.fromEntries(auths.filter(([registry]) => registries.includes(registry))),
    },
    nodes: [...tasks.keys()],
    needsAll,
    alternatives: others
      .map(({ node }) => node.id)
      .filter((id) => !tasks.has(id))
      .slice(0, ALTERNATIVES_MAX),
  };
}
