/** API methods of services and tasks. */
import { failedPrecondition } from '../../base/errors.ts';
import type { ApiParams, AutoscaleView, ServiceView, Warned } from '../../model/api.ts';
import { keepScaledReplicas } from '../../model/autoscale.ts';
import { newId, type ServiceId } from '../../model/ids.ts';
import { STACK_LABEL, type Service, type Task } from '../../model/objects.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { hasEnded } from '../../model/task-state.ts';
import { type TaskView, withConditions } from '../../model/status/conditions.ts';
import { scalingConditions } from '../../model/status/service-conditions.ts';
import { withHeldUpdate } from '../../model/status/dependency-conditions.ts';
import { shownService, shownTask } from '../access/shown.ts';
import { inScope, listOf, own, ownService, ownTask } from '../access/visibility.ts';
import { passthroughWarnings } from '../planning/forecast/passthrough-warnings.ts';
import { hasOpenRun, withRun } from '../planning/orchestrator/schedules.ts';
import { startRollback, startUpdate } from '../planning/update/start.ts';
import { stoppedAtGoodVersion } from '../planning/update/stopped-trial.ts';
import { keptFileWarnings } from '../planning/update/undone-files.ts';
import type { Action } from '../state/actions.ts';
import { laterThan } from '../state/deadline.ts';
import { clusterSupports } from '../state/feature-levels.ts';
import type { StateView } from '../state/view.ts';
import { commit, commitLatest, outOfSequence } from '../calls/commit.ts';
import type { ApiContext } from '../calls/context.ts';
import { serviceLoginActions } from '../calls/stack-logins.ts';
import { withDependencyStatus } from '../../model/status/dependency-status.ts';
import { skipDependants } from '../planning/dependencies/restarts.ts';
import { skipDependencies } from '../planning/orchestrator/hold.ts';
import { asStorable } from '../planning/update/storable.ts';
import { startedAgain } from '../controllers/stacks/retries.ts';
import { requireFreePorts, requireNoCycle } from '../admission/service-conflicts.ts';
import { withUpdater } from '../admission/spec-checks.ts';
import { takenVolumeWarnings } from '../controllers/stacks/left-volumes.ts';
import { leftAnonymousWarnings } from '../planning/update/anonymous-warnings.ts';
import { serviceStopWarnings } from '../planning/forecast/stop-warnings.ts';
import { hostnameWarnings } from '../planning/forecast/hostname-warnings.ts';
import { findNode, findService, findTask, requireFreeName } from '../calls/lookup.ts';
import { withVolumeWarnings } from '../calls/views/volumes.ts';
import { startPromotion } from '../planning/update/canary-changes.ts';
import { Serving } from '../calls/views/routes.ts';
import { isCanary } from '../../model/canary/status.ts';
import { ordinalProblem } from '../../model/workload/renumbering.ts';
import { WaitReader } from '../planning/replacement/wait-reader.ts';
import {
  withPushedImages,
  serviceOf,
  removal,
  resolveReferences,
  requestedSpec,
} from '../calls/service-specs.ts';
import { type ReadContext, viewOf, nodesWithWarnings } from '../calls/views/services.ts';
import type { Handlers } from './handler.ts';
import { sameTemplateWarnings } from '../admission/workload-changes.ts';
import { withCurrentPolicies } from '../planning/update/current-policies.ts';
import { higherKeepWarnings } from '../planning/update/policy-warnings.ts';
import { defaultTarget } from '../state/volume-policy.ts';
import { deployedTogether, withTakeovers } from './takeovers.ts';
import { isStoppedService } from '../../model/stack/stopped.ts';

export async function createService(
  context: ApiContext,
  params: ApiParams<'service.create'>,
  signal: AbortSignal,
): Promise<ServiceView & Warned> {
  const { view } = context;
  const spec = withPushedImages(view, requestedSpec(params.spec), context.caller);
  const service = withTakeovers(view, newService(context, spec), params.deployedWith);
  requireNoCycle(view, [service.spec]);
  const credentials = serviceLoginActions(view, context.caller, service, params.registryAuth ?? null);
  return await commitService(
    context,
    service,
    [{ kind: 'create', table: 'service', object: service }, ...credentials],
    signal,
  );
}

/** Checks a parsed spec against the cluster, and builds the service that `service.create` would store. */
export function newService(
  context: Pick<ApiContext, 'view' | 'random' | 'nowMs'>,
  parsed: ServiceSpec,
): Service {
  const { view } = context;
  const spec = resolveReferences(view, parsed);
  requireFreeName(view, 'service', spec.name);
  requireFreePorts(view, spec, null);
  return serviceOf(newId<ServiceId>(context.random), spec, context.nowMs());
}

export async function updateService(
  context: ApiContext,
  params: ApiParams<'service.update'>,
  signal: AbortSignal,
): Promise<ServiceView & Warned> {
  const current = findService(context.view, params.ref);
  const spec = requestedSpec(params.spec, current.spec);
  const asked = updatedService(
    context,
    current,
    withPushedImages(context.view, spec, context.caller, current.spec),
  );
  const undone = stoppedAtGoodVersion(context.view, current, asked.spec, context.nowMs());
  const next = undone ?? asked;
  requireVersion(current, params.version);
  const credentials = serviceLoginActions(context.view, context.caller, next, params.registryAuth ?? null);
  const { service, actions } =
    params.start === true
      ? startedAgain(context.view, next)
      : {
          service: params.recordUnchanged === true ? withRepetition(context, current, next) : next,
          actions: [],
        };
  const held = skipDependencies(context.view, service, params.skipDependencies);
  const sparing = skipDependants(context.view, current, held, params.skipDependants);
  const together = deployedTogether(context.view, sparing, params.deployedWith);
  const result = await replace(context, current, together.service, signal, [
    ...credentials,
    ...actions,
    ...together.actions,
  ]);
  if (undone === null) return result;
  const warning = `the unfinished update of ${spec.name} was rolled back; to try it again, run "swarmd up"`;
  return { ...result, warnings: [...(result.warnings ?? []), warning] };
}

/** Records an update that changes nothing, which Docker's clients expect to see. */
function withRepetition({ view, nowMs }: ReadContext, current: Service, next: Service): Service {
  const { specVersion, repeatedUpdate } = current;
  if (next.specVersion !== specVersion || !clusterSupports(view, 'repeatedUpdates')) return next;
  return { ...next, repeatedUpdate: { specVersion, at: laterThan(repeatedUpdate?.at, nowMs()) } };
}

/**
 * Checks a parsed spec against the cluster, and builds the service that `service.update` would store.
 * Does not check the version.
 * @param keepsReplicas keep the current replica count of an autoscaled service.
 */
export function updatedService(
  context: Pick<ApiContext, 'view' | 'nowMs'>,
  current: Service,
  parsed: ServiceSpec,
  keepsReplicas = false,
): Service {
  const { view } = context;
  const spec = resolveReferences(view, keepsReplicas ? keepScaledReplicas(parsed, current.spec) : parsed);
  if (spec.name !== current.spec.name) {
    throw failedPrecondition(
      `renaming services is not supported: service ${current.spec.name} keeps its name; create another one`,
    );
  }
  if ((spec.selector === undefined) !== (current.spec.selector === undefined)) {
    throw failedPrecondition(
      `service ${spec.name} cannot change between selecting tasks and running them; remove the service and create it again`,
    );
  }
  if (spec.mode.kind !== current.spec.mode.kind) {
    throw failedPrecondition(
      `service mode change is not allowed: the mode of service ${spec.name} cannot change from ${current.spec.mode.kind} to ${spec.mode.kind}; remove the service and create it again`,
    );
  }
  const renumbering = ordinalProblem(current.spec, spec);
  if (renumbering !== null) throw failedPrecondition(renumbering);
  requireFreePorts(view, spec, current.id);
  return asStorable(
    view,
    startUpdate(current, spec, context.nowMs(), false, view.tasksOfService(current.id)),
  );
}

async function rollbackService(
  context: ApiContext,
  params: ApiParams<'service.rollback'>,
  signal: AbortSignal,
): Promise<ServiceView & Warned> {
  const current = findService(context.view, params.ref);
  requireVersion(current, params.version);
  const next = startRollback(
    withCurrentPolicies(context.view, current),
    context.nowMs(),
    defaultTarget(context.view),
  );
  if (!next.ok) throw failedPrecondition(next.reason);
  requireFreePorts(context.view, next.value.spec, current.id);
  const starts = isStoppedService(current.spec) && !isStoppedService(next.value.spec);
  const warnings = [
    ...higherKeepWarnings(context.view, [current.previousSpec ?? current.spec], [next.value.spec]),
    ...(starts ? [`${current.spec.name} was stopped, and the rollback starts it again`] : []),
    ...sameTemplateWarnings(context.view, current.spec, next.value.spec),
    ...keptFileWarnings([next.value.spec], () => [current.spec]),
  ];
  const result = await replace(context, current, next.value, signal);
  return warnings.length === 0 ? result : { ...result, warnings: [...(result.warnings ?? []), ...warnings] };
}

async function promoteService(
  context: ApiContext,
  params: ApiParams<'service.promote'>,
  signal: AbortSignal,
): Promise<ServiceView> {
  const current = findService(context.view, params.ref);
  requireVersion(current, params.version);
  const next = startPromotion(current);
  if (!next.ok) throw failedPrecondition(next.reason);
  return await replace(context, current, next.value, signal);
}

/** Starts a run of a job now, whether or not it has a schedule. */
export async function runService(
  context: ApiContext,
  { ref, replace: endsLast }: ApiParams<'service.run'>,
  signal: AbortSignal,
): Promise<ServiceView> {
  const { view } = context;
  const { id } = findService(view, ref);
  const build = (): readonly Action[] => {
    const service = findService(view, id);
    const { name, mode, schedule } = service.spec;
    if (mode.kind !== 'replicated-job' && mode.kind !== 'global-job') {
      throw failedPrecondition(
        `service ${name} is of mode ${mode.kind}: it runs all the time; only a job has runs`,
      );
    }
    if (!endsLast && schedule?.whenRunning !== 'replace' && isRunInProgress(view, service)) {
      throw failedPrecondition(
        `the last run of service ${name} is still in progress; wait for it, or replace it: swarmd service run --replace ${name}`,
      );
    }
    const object = withDependencyStatus(withRun(service, context.nowMs()), { spared: undefined });
    return [{ kind: 'update', table: 'service', object, expect: service.meta.version }];
  };
  await commitLatest(context, build, signal);
  return inspectService(context, id);
}

function isRunInProgress(view: StateView, service: Service): boolean {
  if (service.scheduleStatus !== undefined) return hasOpenRun(service);
  return [...view.tasksOfService(service.id)].some(
    (task) =>
      task.jobIteration === service.jobIteration && task.desiredState !== 'shutdown' && !hasEnded(task),
  );
}

export async function removeService(
  context: ApiContext,
  params: ApiParams<'service.remove'>,
  signal: AbortSignal,
): Promise<null> {
  const { id } = findService(context.view, params.ref);
  await commitLatest(context, () => removal(context.view, id), signal);
  return null;
}

export function listServices(context: ReadContext, stack: string | null): ServiceView[] {
  const nodes = nodesWithWarnings(context.view);
  const serving = new Serving(context);
  return [...context.view.all('service')]
    .filter(
      ({ pendingDelete, spec }) => !pendingDelete && (stack === null || spec.labels[STACK_LABEL] === stack),
    )
    .map((service) => viewOf(context, service, nodes, serving));
}

export function inspectService(context: ReadContext, ref: string): ServiceView {
  return viewOf(context, findService(context.view, ref));
}

/** The leader's last measurement of each autoscaled service, by service id. */
function listAutoscaling(
  view: StateView,
  measurements: Iterable<readonly [string, AutoscaleView]>,
): Record<string, AutoscaleView> {
  return Object.fromEntries(
    Array.from(measurements, ([id, measured]) => {
      const service = view.get('service', id);
      const conditions =
        measured.conditions ?? (service === undefined ? [] : scalingConditions(service, measured));
      return [id, conditions.length === 0 ? measured : { ...measured, conditions }];
    }),
  );
}

export function listTasks({ view, nowMs }: ReadContext, params: ApiParams<'task.list'>): TaskView[] {
  const waits = new WaitReader(view, { nowMs: nowMs() });
  // Few tasks are ever displaced, and finding them by their records is cheaper than examining every task's mounts.
  const displaced = new Set(Array.from(view.all('volume'), (record) => record.displaced?.taskId));
  return selectTasks(view, params).map((task) =>
    taskView(
      view,
      waits,
      displaced.has(task.id) || task.spec.placement.copies ? withVolumeWarnings(view, task) : task,
    ),
  );
}

function selectTasks(view: StateView, params: ApiParams<'task.list'>): Task[] {
  const node = params.node === null ? null : findNode(view, params.node);
  if (params.service !== null) {
    const tasks = [...view.tasksOfService(findService(view, params.service).id)];
    return node === null ? tasks : tasks.filter((task) => task.nodeId === node.id);
  }
  const tasks = node === null ? [...view.all('task')] : [...view.tasksOfNode(node.id)];
  if (params.stack === null) return tasks;
  return tasks.filter((task) => task.serviceAnnotations.labels[STACK_LABEL] === params.stack);
}

export function inspectTask({ view, nowMs }: ReadContext, ref: string): TaskView {
  const waits = new WaitReader(view, { nowMs: nowMs() });
  return taskView(view, waits, withVolumeWarnings(view, findTask(view, ref)));
}

function taskView(view: StateView, waits: WaitReader, task: Task): TaskView {
  const service = view.get('service', task.serviceId);
  const shown = withHeldUpdate(waits.withWait(withConditions(task)), service);
  return service !== undefined && isCanary(service, task) ? { ...shown, canary: true } : shown;
}

async function replace(
  context: ApiContext,
  current: Service,
  next: Service,
  signal: AbortSignal,
  others: readonly Action[] = [],
): Promise<ServiceView & Warned> {
  requireNoCycle(context.view, [next.spec]);
  const expect = current.meta.version;
  const object = withUpdater(current, next, context.caller);
  return await commitService(
    context,
    next,
    [{ kind: 'update', table: 'service', object, expect }, ...others],
    signal,
  );
}

async function commitService(
  context: ApiContext,
  service: Service,
  actions: readonly Action[],
  signal: AbortSignal,
): Promise<ServiceView & Warned> {
  const warnings = [
    ...serviceStopWarnings(context.view, [service]),
    ...leftAnonymousWarnings(context.view, service),
    ...(context.view.get('service', service.id) ? takenVolumeWarnings(context.view, [service.spec]) : []),
    ...hostnameWarnings(context.view, [service]),
    ...passthroughWarnings(context.view, [service]),
  ];
  await commit(context, actions, signal);
  const stored = viewOf(context, context.view.get('service', service.id) ?? service);
  return warnings.length === 0 ? stored : { ...stored, warnings };
}

function requireVersion(service: Service, version: number): void {
  if (service.meta.version === version) return;
  throw outOfSequence('service', service.spec.name, version, service.meta.version);
}

const serviceChange = {
  visibility: { params: own('service'), result: shownService },
  repeated: 'service.inspect',
} as const;

export const serviceHandlers = {
  'service.create': { run: createService, visibility: { result: shownService }, repeated: 'service.inspect' },
  'service.list': {
    run: (context, { stack }) => listServices(context, stack),
    visibility: { params: inScope, result: listOf((scope, service) => scope.owns(service), shownService) },
  },
  'service.inspect': {
    run: (context, { ref }) => inspectService(context, ref),
    visibility: { params: own('service'), result: shownService },
  },
  'service.autoscaling': {
    run: ({ view, autoscaling }) => listAutoscaling(view, autoscaling()),
    visibility: {
      result: (scope, byId) =>
        Object.fromEntries(
          Object.entries(byId).filter(([id]) => scope.visible.get('service', id) !== undefined),
        ),
    },
  },
  'service.update': { run: updateService, ...serviceChange },
  'service.rollback': { run: rollbackService, ...serviceChange },
  'service.promote': { run: promoteService, ...serviceChange },
  'service.run': { run: runService, ...serviceChange },
  'service.remove': { run: removeService, visibility: { params: own('service') }, repeated: null },
  'task.list': {
    run: (context, params) => listTasks(context, params),
    visibility: {
      params: (scope, params) => ownService(scope, inScope(scope, params)),
      result: listOf((scope, task) => scope.ownsTask(task), shownTask),
    },
  },
  'task.inspect': {
    run: (context, { ref }) => inspectTask(context, ref),
    visibility: { params: ownTask, result: shownTask },
  },
} satisfies Handlers;
