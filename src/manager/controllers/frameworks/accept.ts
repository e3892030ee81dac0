/**
 * `framework.accept`: turns each launch into a service with one task on the offered node.
 * Invariant: every launch is stored, or is answered with a status, unless the call fails or the stream ends.
 */
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { isObject } from '../../../base/is-object.ts';
import type { ApiParams } from '../../../model/api.ts';
import { defaultRestartPolicy } from '../../../model/defaults.ts';
import type { Launch, LaunchStatus, StatusReason } from '../../../model/frameworks/api.ts';
import {
  FRAMEWORK_TASKS_MAX,
  LAUNCH_STOP_GRACE_MS_MAX,
  LAUNCHES_PER_ACCEPT_MAX,
} from '../../../model/frameworks/limits.ts';
import type { Framework } from '../../../model/frameworks/objects.ts';
import { newId, type NodeId, type ServiceId } from '../../../model/ids.ts';
import { type Service, STACK_LABEL } from '../../../model/objects.ts';
import { containersOf } from '../../../model/pod.ts';
import type { ServiceSpec, TaskSpec } from '../../../model/spec.ts';
import { PRIORITY_MIN } from '../../../model/placement/priority.ts';
import { CallerScope } from '../../access/caller-scope.ts';
import { commitLatest } from '../../calls/commit.ts';
import { credentialActions, isEmptyAuth } from '../../calls/credentials.ts';
import { requireFreeName } from '../../calls/lookup.ts';
import { requireFreePorts } from '../../admission/service-conflicts.ts';
import { newTask } from '../../planning/replacement/task-factory.ts';
import { launchObstacle } from '../../state/volume-locations.ts';
import type { Action } from '../../state/actions.ts';
import { leaderOf, onStream, refuseMsOf, type Stream, wordsOf, type FrameworkContext } from './access.ts';
import type { Launch as Accepted } from './allocation/allocator.ts';
import { covers, NOTHING, plus } from './allocation/amounts.ts';
import { acknowledgement, isLaunched, reservationOf } from './core/ledger.ts';
import { resolvedSpec, serviceOf } from '../../calls/service-specs.ts';

interface Draft {
  readonly name: string;
  readonly service: Service;
  readonly registryAuth: string | null;
}

const LAUNCH_KEYS: readonly string[] = [
  'name',
  'task',
  'labels',
  'ports',
  'registryAuth',
] satisfies (keyof Launch)[];
/** After these, the launch may still be stored, or the stream is about to end. */
const LEADER_LOST: readonly string[] = ['OUTCOME_UNKNOWN', 'NO_LEADER'];

export async function acceptOffers(
  context: FrameworkContext,
  params: ApiParams<'framework.accept'>,
): Promise<null> {
  const offerIds = wordsOf('offerIds', params.offerIds);
  const refuseMs = refuseMsOf(params);
  if (params.launches.length > LAUNCHES_PER_ACCEPT_MAX)
    throw invalidArgument(
      `an accept has at most ${LAUNCHES_PER_ACCEPT_MAX} launches; the rest is offered again`,
    );
  const names = params.launches.map((launch: unknown) => (isObject(launch) ? launch.name : undefined));
  wordsOf('the names of launches', names);
  return await onStream(context, params, async (stream) => {
    const { broker, framework, now } = stream;
    const drafts = draftsOf(context, stream, params.launches);
    const total = drafts.reduce((sum, { service }) => plus(sum, reservationOf(service.spec.task)), NOTHING);
    const result = broker.allocator.accept(framework.id, offerIds, total, now.monotonicMs, refuseMs);
    if (result.ok) await storeAll(context, stream, drafts, result.launch);
    else {
      const reason = result.reason === 'exceeds-offer' ? result.reason : 'invalid-offer';
      for (const { name } of drafts) broker.notify(framework.id, refusal(name, reason, result.message));
    }
    return null;
  });
}

function refusal(name: string, reason: StatusReason, message: string): LaunchStatus {
  return { name, state: reason === 'invalid-offer' ? 'lost' : 'error', reason, message };
}

/** The valid launches. The others are answered. */
function draftsOf(
  context: FrameworkContext,
  { broker, framework }: Stream,
  launches: readonly Launch[],
): Draft[] {
  const { open, storing } = broker.ledger.account(framework.id);
  const drafts = new Map<string, Draft>();
  for (const launch of launches) {
    const { name } = launch;
    const refuse = (reason: StatusReason, text: string): void =>
      broker.notify(framework.id, refusal(name, reason, text));
    if (open.has(name) || storing.has(name) || drafts.has(name))
      refuse('duplicate-name', `task ${name} exists; its name is free once its end is acknowledged`);
    else if (open.size + storing.size + drafts.size >= FRAMEWORK_TASKS_MAX)
      refuse(
        'refused',
        `a framework has at most ${FRAMEWORK_TASKS_MAX} tasks whose end it has not acknowledged`,
      );
    else {
      try {
        drafts.set(name, draftOf(context, framework, launch));
      } catch (error) {
        if (!(error instanceof SwarmdError)) throw error;
        refuse('invalid-launch', redactedText(context, error.message));
      }
    }
  }
  return [...drafts.values()];
}

function draftOf(context: FrameworkContext, framework: Framework, launch: Launch): Draft {
  const { name, task, labels = {}, ports = [], registryAuth = null } = launch;
  const unknown = Object.keys(launch).find((key) => !LAUNCH_KEYS.includes(key));
  if (unknown !== undefined)
    throw invalidArgument(`a launch has no ${unknown}; it takes ${LAUNCH_KEYS.join(', ')}`);
  if (!isObject(task) || !isObject(labels)) throw invalidArgument('task and labels must be objects');
  if (!Array.isArray(ports) || !ports.every(isObject))
    throw invalidArgument('ports must be a list of objects');
  if ('restart' in task || 'shares' in task)
    throw invalidArgument("a framework's task runs once and alone; omit task.restart and task.shares");
  if (registryAuth !== null && typeof registryAuth !== 'string')
    throw invalidArgument('registryAuth must be a string');
  const requested = {
    name: `${framework.name}_${name}`,
    labels: { ...labels, [STACK_LABEL]: framework.name },
    task: { ...task, restart: { ...defaultRestartPolicy, condition: 'none' } },
    endpoint: { mode: 'dnsrr', ports: ports.map((port) => ({ ...port, publishMode: 'host' })) },
    // Every service may take its place, so no framework keeps one out.
    priority: PRIORITY_MIN,
  };
  const spec = resolvedSpec(context.view, requested as unknown as ServiceSpec);
  requireYielding(spec.task);
  return {
    name,
    service: serviceOf(newId<ServiceId>(context.random), spec, context.nowMs()),
    registryAuth: registryAuth === null || isEmptyAuth(registryAuth) ? null : registryAuth,
  };
}

/** Refuses what would let a task take more than its share, or keep a service out. */
function requireYielding(task: TaskSpec): void {
  if (covers(NOTHING, reservationOf(task)))
    throw invalidArgument('task.resources.reservations: must say what the task takes of the offer');
  if ((task.placement.affinities ?? []).length > 0)
    throw invalidArgument('task.placement.affinities: a framework chooses the node itself; omit them');
  if (containersOf(task).some(({ stopGraceMs }) => stopGraceMs > LAUNCH_STOP_GRACE_MS_MAX))
    throw invalidArgument(`stopGraceMs: must be at most ${LAUNCH_STOP_GRACE_MS_MAX} for a framework's task`);
}

/** Stores the launches in one entry. If that is refused, each is tried alone, so that one does not fail the others. */
async function storeAll(
  context: FrameworkContext,
  { broker, framework }: Stream,
  drafts: readonly Draft[],
  accepted: Accepted,
): Promise<void> {
  const leader = leaderOf(context);
  const { storing } = broker.ledger.account(framework.id);
  /** Returns the refusal. The caller's signal is not used: an entry may be committed although its caller gave up. */
  const store = async (some: readonly Draft[]): Promise<SwarmdError | null> => {
    const ports = some.flatMap(({ service }) =>
      service.spec.endpoint.ports.map((port) => port.publishedPort),
    );
    const build = (): Action[] => some.flatMap((draft) => actionsOf(context, draft, accepted));
    try {
      await context.withLocks(ports.filter(Boolean).map(String), () =>
        commitLatest(context, build, leader.ended),
      );
      return null;
    } catch (error) {
      if (error instanceof SwarmdError && !LEADER_LOST.includes(error.code)) return error;
      throw error;
    }
  };
  const storeAlone = async (draft: Draft): Promise<boolean> => {
    const error = await store([draft]);
    if (error === null) return true;
    broker.notify(framework.id, refusal(draft.name, 'refused', redactedText(context, error.message)));
    return false;
  };
  for (const { name } of drafts) storing.add(name);
  const cancel = broker.releaseWith(drafts[0]?.service.id ?? '', accepted);
  try {
    if ((await store(drafts)) === null) return;
    cancel();
    const stored = await Promise.all(drafts.map(storeAlone));
    if (!stored.includes(true)) leader.use((_, now) => broker.allocator.abandon(accepted, now.monotonicMs));
  } finally {
    cancel();
    for (const { name } of drafts) storing.delete(name);
    broker.allocator.release(accepted);
    leader.wake();
  }
}

function redactedText({ caller, view }: FrameworkContext, text: string): string {
  return new CallerScope(caller, view).redact(text);
}

function actionsOf(
  context: FrameworkContext,
  { name, service, registryAuth }: Draft,
  accepted: Accepted,
): Action[] {
  const { view, random } = context;
  const { frameworkId, role } = accepted;
  const nodeId = accepted.nodeId as NodeId;
  const former = view.byName('service', service.spec.name);
  // An acknowledged launch is kept only for its logs, and gives way to the next of its name.
  const isReplaced = isLaunched(former) && former.launch.frameworkId === frameworkId;
  if (!isReplaced) requireFreeName(view, 'service', service.spec.name);
  requireFreePorts(view, service.spec, null);
  const task = newTask(view, service, { slot: 1, nodeId }, { nowMs: context.nowMs(), random });
  const obstacle = launchObstacle(view, task);
  if (obstacle !== null) throw invalidArgument(obstacle);
  const object = { ...service, launch: { frameworkId, name, role, taskId: task.id, nodeId } };
  return [
    ...(isReplaced ? [acknowledgement(former, true)] : []),
    { kind: 'create', table: 'service', object },
    { kind: 'create', table: 'task', object: task },
    ...credentialActions(view, object, registryAuth),
  ];
}
