/** The API's view of a service: its task counts and conditions. */
import type { ServiceView } from '../../../model/api.ts';
import type { ClusterNode, Service, Task } from '../../../model/objects.ts';
import { isCompletedSlot } from '../../../model/slots/slot.ts';
import { countsAsRunning } from '../../../model/slots/task-phase.ts';
import { providerNames } from '../../../model/placement/sharing.ts';
import { isUpToDate } from '../../../model/task-currency.ts';
import { foundNoNode, isHeldBack, isUnreachable, taskStateRank } from '../../../model/task-state.ts';
import type { HealthCondition, ServiceConditions } from '../../../model/status/conditions.ts';
import { serviceConditions } from '../../../model/status/service-conditions.ts';
import { nodeVerdict } from '../../planning/orchestrator/global.ts';
import { slotsOf } from '../../planning/orchestrator/slots.ts';
import { WaitReader } from '../../planning/replacement/wait-reader.ts';
import { runsOnce } from '../../state/dependency-index.ts';
import type { StateView } from '../../state/view.ts';
import type { ApiContext } from '../context.ts';
import { Serving } from './routes.ts';
import { selectionStatusOf, selectorHealth } from './selectors.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { serviceVolumeConditions } from '../../state/volume-conditions.ts';
import { runningState } from '../../../model/workload/service-mode.ts';

export type ReadContext = Pick<ApiContext, 'view' | 'nowMs'>;

/** The service without the conditions of its ports and routes, which take a look at every node. */
export function healthViewOf(context: ReadContext, service: Service): ServiceView {
  return viewOf(context, service, [], { conditionsOf: () => [] });
}

export function viewOf(
  context: ReadContext,
  service: Service,
  nodes = service.endpoint.ports.length === 0 && service.spec.routes === undefined
    ? []
    : nodesWithWarnings(context.view),
  serving: Pick<Serving, 'conditionsOf'> = new Serving(context),
): ServiceView {
  const counted = withOwnConditions(context, service, nodes);
  const [own, ...conditions] = counted.conditions;
  const all: ServiceConditions = [
    own.reason === 'Starting' ? (failingProviderHealth(context, service) ?? own) : own,
    ...conditions,
    ...serving.conditionsOf(service),
    ...serviceVolumeConditions(context.view, service, context.nowMs()),
  ];
  const { selector } = service.spec;
  if (selector === undefined || service.pendingDelete) return { ...counted, conditions: all };
  const selection = selectionStatusOf(context.view, service);
  const [, ...others] = all;
  const health = selectorHealth(context.view, service.spec, selector, selection);
  return { ...counted, selection, conditions: [health, ...others] };
}

/** The service with its counts, and the conditions that follow from its own tasks. */
function withOwnConditions(
  context: ReadContext,
  service: Service,
  nodes: readonly ClusterNode[],
): ServiceView & { readonly conditions: ServiceConditions } {
  const { view } = context;
  const nowMs = context.nowMs();
  const tasks = [...view.tasksOfService(service.id)];
  const isOnce = runningState(service) === 'running' && runsOnce(view, service);
  const taskCounts = taskCountsOf(view, service, tasks);
  const counted: ServiceView = { ...service, taskCounts, ...(isOnce ? { runsOnce: true } : {}) };
  const waits = new WaitReader(view, { nowMs });
  const shown = withoutFormerPlaces(view, service, tasks).map((task) =>
    isHeldBack(task) || foundNoNode(task) ? waits.withWait(task) : task,
  );
  return { ...counted, conditions: serviceConditions(counted, shown, nodes, nowMs) };
}

/** A global service does not miss a task that ended for good on a node where it is no longer to run. */
function withoutFormerPlaces(view: StateView, service: Service, tasks: readonly Task[]): readonly Task[] {
  if (service.spec.mode.kind !== 'global' || !tasks.some(({ finished }) => finished)) return tasks;
  const verdictOf = nodeVerdict(view, service);
  return tasks.filter(({ finished, nodeId }) => {
    const node = view.get('node', nodeId);
    return finished !== true || (node !== undefined && verdictOf(node) !== 'stop');
  });
}

/**
 * A sharer gets a new task with each task of its provider. While the provider is in a crash loop, none of
 * them lasts long enough to count as slow, so the sharer would seem to be starting forever.
 */
function failingProviderHealth(context: ReadContext, { spec }: Service): HealthCondition | undefined {
  const names = new Set(providerNames(spec.task));
  for (const name of names) {
    const provider = context.view.byName('service', name);
    if (provider === undefined) continue;
    if (withOwnConditions(context, provider, []).conditions[0].reason === 'CrashLoop') {
      const message = `starts again with ${name}, which keeps failing`;
      return { type: 'Progressing', reason: 'DependencyFailing', message };
    }
    // The loop visits these too.
    for (const next of providerNames(provider.spec.task)) names.add(next);
  }
  return undefined;
}

export function nodesWithWarnings(view: StateView): ClusterNode[] {
  return [...view.all('node')].filter(({ description }) => (description.warnings?.length ?? 0) > 0);
}

/** Counts a service's running, desired and completed tasks. */
export function taskCountsOf(
  view: StateView,
  service: Service,
  tasks: Iterable<Task> = view.tasksOfService(service.id),
): ServiceView['taskCounts'] {
  let running = 0;
  let wanted = 0;
  // A lost node may complete a slot that has run again elsewhere.
  const completedSlots = new Set<number | string>();
  // The desired state of a started task. A job's tasks count until they are replaced.
  const goal = runningState(service);
  const isSlotted = service.spec.mode.kind === 'replicated-job';
  for (const task of tasks) {
    if (task.jobIteration !== service.jobIteration) continue;
    if (taskStateRank[task.desiredState] <= taskStateRank[goal] && countsAsRunning(task)) running += 1;
    if (task.desiredState === goal && (goal === 'complete' || !isUnreachable(task))) wanted += 1;
    if (task.status.state === 'complete') completedSlots.add(isSlotted ? task.slot : task.id);
  }
  let completed = completedSlots.size;
  const mayFinish =
    completed > 0 && service.spec.mode.kind === 'replicated' && traitsOf(service.spec).finishesOnExit;
  if (goal === 'running' && (mayFinish || runsOnce(view, service))) {
    // The completed tasks of earlier changes are history.
    completed = slotsOf(view, service).filter(
      (slot) => isCompletedSlot(slot) && isUpToDate(service, slot.finished),
    ).length;
    wanted += completed;
  }
  return { running, desired: desiredTasks(service, wanted), completed };
}

function desiredTasks(service: Service, wanted: number): number {
  switch (service.spec.mode.kind) {
    case 'replicated':
      return service.spec.mode.replicas;
    case 'replicated-job':
      return service.spec.mode.maxConcurrent;
    case 'global':
    case 'global-job':
      return wanted;
  }
}
