/** The public condition and the message of every wait. Several reasons share one public code. */
import { assertNever } from '../../../base/assert.ts';
import type { Task, UpdateStatus } from '../../../model/objects.ts';
import { formatDuration } from '../../../model/quantities.ts';
import { AWAITS_TURN_MESSAGE, backOffText, type TaskCondition } from '../../../model/status/conditions.ts';
import { AWAITS_NODE_MESSAGE, messageText, turnOffAdvice } from '../../../model/status/texts.ts';
import { failedTaskOf } from '../../../model/status/update-codes.ts';
import { hasEnded, isPastPreparation } from '../../../model/task-state.ts';
import { prepullingNode } from '../../state/prepulls.ts';
import type { StateView } from '../../state/view.ts';
import type { Blockers, Remedy, Wait, WaitReason } from './wait.ts';

const PREDECESSOR = { type: 'Waiting', reason: 'AwaitingPredecessor' } as const;
const CLAIMED = { type: 'Blocked', reason: 'Claimed' } as const;

type Code<Condition = TaskCondition> = Condition extends TaskCondition ? Omit<Condition, 'message'> : never;

interface Entry<Reason extends WaitReason> {
  readonly code: Code;
  /** @param task the task that waits. */
  text(blocker: Blockers[Reason], task: Task, view: StateView): string;
}

const WAITS: { readonly [Reason in WaitReason]: Entry<Reason> } = {
  removal: {
    code: { type: 'Waiting', reason: 'AwaitingDependency' },
    text: () => 'its service is being removed',
  },
  'no-start': {
    code: { type: 'Waiting', reason: 'AwaitingDependency' },
    text: () => 'waiting for "swarmd compose start"',
  },
  generation: {
    code: PREDECESSOR,
    text: (other) => `waiting for ${nameOf(other)} of another version to end`,
  },
  recreation: { code: PREDECESSOR, text: () => 'waiting for all tasks of earlier versions to stop' },
  turn: { code: { type: 'Waiting', reason: 'AwaitingTurn' }, text: () => AWAITS_TURN_MESSAGE },
  'back-off': { code: { type: 'Waiting', reason: 'BackingOff' }, text: (_, task) => backOffText(task) },
  'old-task': { code: PREDECESSOR, text: (old) => `waiting for ${nameOf(old)} to stop` },
  'kept-task': {
    code: PREDECESSOR,
    text: (old, task) =>
      isPastPreparation(task)
        ? `waiting to take over from ${nameOf(old)}`
        : `waiting to be prepared before ${nameOf(old)} stops`,
  },
  'paused-update': { code: PREDECESSOR, text: (_, task, view) => pauseText(view, task) },
  claim: { code: PREDECESSOR, text: (holder) => `waiting for ${nameOf(holder)} to stop` },
  fence: {
    code: PREDECESSOR,
    text: (holder, _, view) => `waiting for the fence to stop ${nameOf(holder)} on ${hostOf(view, holder)}`,
  },
  'lost-holder': {
    code: CLAIMED,
    text: (holder, _, view) => `${nameOf(holder)} may still run on ${hostOf(view, holder)}`,
  },
  'hung-engine': {
    code: CLAIMED,
    text: (holder, _, view) =>
      `${nameOf(holder)} cannot be stopped while the engine on ${hostOf(view, holder)} does not respond`,
  },
  'other-writer': {
    code: CLAIMED,
    text: (holder) => `${nameOf(holder)} of another service writes its volume`,
  },
  'predecessor-service': {
    code: CLAIMED,
    text: ({ spec }) => `${spec.name} runs the same program on its data, and no deployment has had both`,
  },
  'exclusive-original': {
    code: CLAIMED,
    text: (holder) => `no canary can run beside exclusive ${nameOf(holder)}`,
  },
  'forgotten-task': {
    code: PREDECESSOR,
    text: ({ description }) =>
      `waiting for a task that the cluster no longer knows to stop on ${description.hostname}`,
  },
  'recovery-leases': {
    code: PREDECESSOR,
    text: () => 'waiting for the leases from before the recovery of the cluster to end',
  },
  'recovery-stops': {
    code: PREDECESSOR,
    text: () => 'waiting for the tasks from before the recovery of the cluster to stop',
  },
  'recovery-absent': {
    code: CLAIMED,
    text: ({ description }) =>
      `a task from before the recovery of the cluster may still run on ${description.hostname}`,
  },
  'image-pull': {
    code: PREDECESSOR,
    text: ({ description }) => `${messageText({ code: 'AwaitsPrepull' })} on ${description.hostname}`,
  },
  provider: {
    code: { type: 'Waiting', reason: 'AwaitingProvider' },
    text: (name) =>
      messageText({ code: 'AwaitsProvider' }, `${name} is blocked; see "swarmd service ps ${name}"`),
  },
  'node-down': {
    code: { type: 'Unhealthy', reason: 'NodeDown' },
    text: ({ graceMs }) => `${AWAITS_NODE_MESSAGE} (grace: ${formatDuration(graceMs)})`,
  },
  budget: {
    code: { type: 'DrainHeld', reason: 'DisruptionBudget' },
    text: ({ owner, ready, total, required }) =>
      `the disruption budget of ${owner} holds the drain: ` +
      `${ready} of ${total} tasks ready, ${required} required`,
  },
  'volume-move': {
    code: { type: 'DrainHeld', reason: 'AwaitingVolume' },
    text: (_, { serviceAnnotations }) =>
      `${serviceAnnotations.name} stays on the drained node until its volumes have moved`,
  },
};

function nameOf({ id }: Task): string {
  return `task ${id.slice(0, 12)}`;
}

function hostOf(view: StateView, { nodeId }: Task): string {
  return view.get('node', nodeId)?.description.hostname ?? 'a removed node';
}

function pauseText(view: StateView, task: Task): string {
  const status = view.get('service', task.serviceId)?.updateStatus;
  const cause = pauseCause(view, task, status);
  const paused = cause === '' ? 'is paused' : `is paused: ${cause}`;
  const rollback = `swarmd service rollback ${task.serviceAnnotations.name}`;
  return status?.state === 'paused'
    ? `the update ${paused}; fix the cause and update the service again, or run "${rollback}"`
    : `the rollback ${paused}; update the service to a version that works`;
}

/** The failure that paused the update of the waiting `task`; '' if it is not known. */
function pauseCause(view: StateView, task: Task, update: UpdateStatus | undefined): string {
  const failed = view.get('task', failedTaskOf(update) ?? '');
  if (failed !== undefined && hasEnded(failed)) return failed.status.error;
  // The task history may be too short to keep the failed task.
  if (task.origin?.kind === 'ended') return task.origin.error;
  const puller = view.get('node', prepullingNode(task) ?? '');
  return puller === undefined ? '' : `the pull of its image on ${puller.description.hostname} has not ended`;
}

function remedyText(remedy: Remedy): string {
  switch (remedy.kind) {
    case 'remove-node':
      return `bring that node back if you can; ${turnOffAdvice(`node rm ${remedy.node}`)}`;
    case 'abandon-volume':
      return `bring that node back if you can; ${turnOffAdvice(`volume abandon ${remedy.volume}`)}`;
    case 'remove-service':
      return `remove the one that has left your file; after a rename, run "swarmd service rm ${remedy.service}"`;
    case 'restart-engine':
      return 'restart that engine';
    case 'separate-volumes':
      return 'stop that service, or use another volume';
    case 'drop-canaries':
      return 'roll back, or update without canaries';
    case 'satisfy-budget':
      return 'make more of its tasks ready, or drain with --force';
    default:
      return assertNever(remedy);
  }
}

/** Whether the wait does not end by itself. */
export function needsPerson({ reason }: Wait): boolean {
  return WAITS[reason].code.type === 'Blocked';
}

/** The wait as the API shows it. If it needs a person, the message ends with the remedy. */
export function waitCondition<Reason extends WaitReason>(
  view: StateView,
  task: Task,
  { reason, blocker, remedy }: Wait<Reason>,
): TaskCondition {
  const entry: Entry<Reason> = WAITS[reason];
  const { code } = entry;
  const advice = code.type === 'Blocked' && remedy !== undefined ? `; ${remedyText(remedy)}` : '';
  return { ...code, message: entry.text(blocker, task, view) + advice };
}

/** The remedy, unless the message of the wait's condition already has it. */
export function waitHelp(wait: Wait): string[] {
  return wait.remedy === undefined || needsPerson(wait) ? [] : [remedyText(wait.remedy)];
}
