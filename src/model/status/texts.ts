/**
 * The status texts that carry information: the functions that write them and the only functions that parse them.
 *
 * Tasks, updates and nodes store their status as text, and older managers and workers write nothing else.
 * Other code branches on the values that are decoded here, or on the reason codes of conditions.ts.
 * These texts are a stored format and must not be reworded.
 */
import type { Task, TaskStatus } from '../objects.ts';
import type { PortConfig } from '../spec.ts';
import type { TaskState } from '../task-state.ts';
import { publishedPortName, routerPortName } from '../validation/names.ts';
import type { NodeStatus } from './node-status.ts';

/** The phrase that identifies each scheduler filter in the status of an unschedulable task. */
export const filterPhrases = {
  ready: 'not available for new tasks',
  runtime: 'is not available on',
  pods: 'too old for init containers',
  'host-ips': 'too old to publish a port on one address',
  settings: 'needs a newer swarmd',
  'cluster-images': 'too old to fetch images from other nodes',
  engine: 'engine older than',
  'engine-runtime': 'engine has no runtime',
  resources: 'insufficient resources',
  plugins: 'missing plugin',
  constraints: 'scheduling constraints not satisfied',
  taints: 'ruled out by taints',
  platform: 'unsupported platform',
  'host-port': 'host-mode port already in use',
  'max-replicas': 'max replicas per node limit',
  'replica-limit': 'replica limit by attribute not met',
  'spread-limit': 'spread limit not met',
  affinity: 'affinity to other services not satisfied',
  volumes: 'no data of volume',
  sharing: 'too old to share namespaces and volumes',
  'network-policy': 'network policy cannot be enforced',
  overlay: 'overlay network unavailable',
  group: 'one node must take',
  gang: 'gang needs all',
} as const;

export type FilterName = keyof typeof filterPhrases;

/** The filter that rejected nodes; `other` for a text that names no filter of this version. */
export type FilterReason = FilterName | 'other';

const filterNames = Object.keys(filterPhrases) as readonly FilterName[];

export const filterReasons: readonly FilterReason[] = [...filterNames, 'other'];

/** The status of a task that no node accepts. Docker's clients match on its first words. */
export function unschedulableText(explanations: readonly string[]): string {
  return explanations.length === 0 ? 'no suitable node' : `no suitable node (${explanations.join('; ')})`;
}

/** Whether a text has a remedy for data. It looks for the command, which stays when the advice is reworded. */
export function hasVolumeRemedy(text: string): boolean {
  return text.includes('swarmd volume ');
}

/**
 * A task's error for a person. If it waits for its data and has remedies, the scheduler's count of the nodes
 * that lack the data adds nothing, and is omitted.
 */
export function plainReason(error: string): string {
  if (!hasVolumeRemedy(error)) return error;
  const clauses = /^no suitable node \((.*)\)$/.exec(error)?.[1]?.split('; ');
  const isCount = (clause: string): boolean =>
    clause.startsWith(filterPhrases.volumes) || (/^\d/.test(clause) && clause.includes(filterPhrases.ready));
  return clauses?.filter((clause) => !isCount(clause)).join('; ') ?? error;
}

/** An {@link unschedulableText} for the first task of a gang that found no node, as the reason of all its tasks. */
export function gangText(text: string, size: number, room: number): string {
  const lead = `${filterPhrases.gang} ${size} tasks at once, room for ${room}`;
  return text.includes('(') ? text.replace('(', `(${lead}; `) : unschedulableText([lead]);
}

/** The filters named in an {@link unschedulableText}. */
export function filtersIn(text: string): readonly FilterReason[] {
  const found = filterNames.filter((name) => text.includes(filterPhrases[name]));
  return found.length === 0 ? ['other'] : found;
}

/** An {@link unschedulableText} with its node counts masked, to compare reasons regardless of counts. */
export function withoutNodeCounts(text: string): string {
  return text.replace(/\b\d+ nodes?\b/g, '# nodes').replace(/ at once, room for \d+/, ' at once');
}

/** The error of a task whose network needs the subnet that a removed one still has on its node. */
export const AWAITS_SUBNET_ERROR = 'the tasks of a removed network are still stopping';

/** How the error of a task starts that its node holds back, because two servers would destroy their database. */
export const AWAITS_SERVER_ERROR = "waiting for the database's other server to stop";

export function awaitsOtherServer({ error }: TaskStatus): boolean {
  return error.includes(AWAITS_SERVER_ERROR);
}

/** The status of a pending task whose best node is still occupied by the task it replaces. */
export const AWAITS_PLACE_MESSAGE = 'waiting for the place of the task that it replaces';

/** The status of a stand-in whose best node has just returned from the same outage. */
export const AWAITS_RETURN_MESSAGE = 'waiting a moment for more nodes to return';

/** The status of a pending task in a sharing group whose slot has a newer task. */
export const SUPERSEDED_MESSAGE = 'not placed, because its slot has a newer task';

/** The status of a pending task for which others stop once a node has its image. */
export const AWAITS_PREPULL_MESSAGE = 'waiting for its image to be pulled';

/** Prefix of the status of a pending task whose volume is still in use by the task it replaces. */
export const AWAITS_VOLUME_MESSAGE = 'waiting for the previous user of its volume to stop';
/** Followed by the operation that holds the volume. */
export const VOLUME_HELD_MESSAGE = 'waiting for its volume';

/** Prefix of the status of a pending task that shares with a service whose task has no node. */
export const AWAITS_PROVIDER_MESSAGE = 'waiting for the service that it shares with';

/** The status of a pending task of a gang whose other tasks cannot be placed yet. */
export const AWAITS_GANG_MESSAGE = 'waiting until all tasks of its gang can start';

/** Prefix of the status of a pending task that is nominated for a node. */
export const AWAITS_ROOM_MESSAGE = 'waiting for other tasks to stop and make room';

/** Ends the reasons of a task that could preempt others but for their budgets. */
export const HELD_BY_BUDGET = 'disruption budgets prevent preemption';

export const AWAITS_NODE_MESSAGE = 'waiting for its node, which is down';

export function awaitsHostsText(
  hosts: readonly string[],
  volumes: readonly string[],
  limitMs?: number,
): string {
  const limit = limitMs === undefined ? '' : ` up to ${limitMs / 60_000} minutes`;
  return `waiting${limit} for node ${hosts.join(' or ')}, which has volume ${volumes.join(', ')}`;
}

/** Whether the task will start elsewhere, without its data, when that wait ends. */
export function isTimedWait(error: string): boolean {
  return /waiting up to \d+ minutes for node /.test(error);
}

/** The nodes that a pending task waits for because they have its volume; null for any other error. */
export function awaitedHostsIn(error: string): string[] | null {
  const wait = /^(?:no suitable node \()?waiting(?: up to \d+ minutes)? for node ([^,]+), which has volume /;
  return wait.exec(error)?.[1]?.split(' or ') ?? null;
}

/** Prefix of the status of a starting task that has not opened its routed ports. */
export const AWAITS_PORT_MESSAGE = 'waiting for it to listen on port';

const AWAITS_FILE = 'has not come from the managers yet';

/** The error of a task that cannot start, or start again, without a secret or config. */
export function awaitsFileText(kind: 'secret' | 'config', name: string): string {
  return `${kind} ${name} ${AWAITS_FILE}`;
}

export function awaitsFile({ error }: TaskStatus): boolean {
  return /^(secret|config) /.test(error) && error.endsWith(AWAITS_FILE);
}

/** A wait that the scheduler or a node has recorded in a task's status. */
export type RecordedWait =
  | 'place'
  | 'volume-user'
  | 'volume-operation'
  | 'provider'
  | 'gang'
  | 'subnet'
  | 'port';

/** The wait that the status records; null if it records none that code tells apart. */
export function waitIn({ state, message, error }: TaskStatus): RecordedWait | null {
  if (state === 'preparing' && error === AWAITS_SUBNET_ERROR) return 'subnet';
  if (message === AWAITS_PLACE_MESSAGE) return 'place';
  if (message === AWAITS_GANG_MESSAGE) return 'gang';
  if (message.startsWith(AWAITS_VOLUME_MESSAGE)) return 'volume-user';
  if (message.startsWith(VOLUME_HELD_MESSAGE)) return 'volume-operation';
  if (message.startsWith(AWAITS_PROVIDER_MESSAGE)) return 'provider';
  return message.startsWith(AWAITS_PORT_MESSAGE) ? 'port' : null;
}

/** Prefix of the error of a task that the managers rejected because its node changed. */
export const NODE_CHANGED = 'assigned node no longer';

export function isNodeChangedError(error: string): boolean {
  return error.startsWith(NODE_CHANGED);
}

/** The reason with which a worker reports a task as failed when its fence has stopped it. */
export const PARTITIONED_VERDICT = 'the node lost all managers';

/** The reasons in a worker's report of a failure for which the program is not to blame. */
export const STOP_REASONS = {
  fence: PARTITIONED_VERDICT,
  clientLost: 'its client disconnected',
  noClient: 'no client attached, so the command was not run',
  apiSocket: 'its API socket did not survive a restart of the daemon',
  provider: 'the task whose PID namespace it shared has exited',
} as const;
const STOPPED = 'stopped by swarmd: ';

/** A worker's report as the managers store it: a stop by swarmd is a shutdown, whatever the exit code. */
export function storedStatus(reported: TaskStatus): TaskStatus {
  const { state, error } = reported;
  if (state !== 'failed' && state !== 'rejected') return reported;
  const reason = exitIn(error)?.reason ?? error.replace(/^task: /, '');
  if (!Object.values<string>(STOP_REASONS).includes(reason)) return reported;
  return { ...reported, state: 'shutdown', message: 'shutdown', error: STOPPED + reason };
}

export function isStoppedByFence({ error }: Pick<TaskStatus, 'error'>): boolean {
  return error === STOPPED + STOP_REASONS.fence;
}

export function isStoppedWithProvider({ error }: Pick<TaskStatus, 'error'>): boolean {
  return error === STOPPED + STOP_REASONS.provider;
}

/** Whether the task stopped for one of the {@link STOP_REASONS}. */
export function isStoppedBySwarmd({ error }: Pick<TaskStatus, 'error'>): boolean {
  return error.startsWith(STOPPED);
}

/** How to start the successor of a task that may still run. swarmd cannot check that the machine is off. */
export function turnOffAdvice(command: string): string {
  return `two tasks at once can corrupt the data, so turn that machine off before you run "swarmd ${command}"`;
}

/** The status of a task whose claim outlasts its node. */
export const NODE_REMOVED_MESSAGE = 'its node was removed, and may still run it';

/** When the leader noticed that the task's node was removed; null if the status does not record that. */
export function nodeRemovedAt({ message, at }: TaskStatus): number | null {
  return message === NODE_REMOVED_MESSAGE ? at : null;
}

/** The `eviction` of a task that has run for longer than `taskDeadlineMs`. */
export const TASK_DEADLINE_ERROR = 'the task was active for longer than its deadline';

export function exceededDeadline({ eviction }: Task): boolean {
  return eviction === TASK_DEADLINE_ERROR;
}

/** The status message of a node whose daemon announced a restart. */
export const RESTARTING_MESSAGE = 'its daemon restarts';

export function announcedRestart({ message }: NodeStatus): boolean {
  return message === RESTARTING_MESSAGE;
}

/** The status message of a node that a restored cluster has not heard from. */
export const RESTORED = 'the cluster was restored from a snapshot; this node has not been heard of since';

export function isDownSinceRestore({ state, reason, message }: NodeStatus): boolean {
  // A restore by version 0.1.0 stored only the message.
  return state === 'down' && (reason === 'Restored' || message === RESTORED);
}

/** The error of a task between the exit of its container and the engine's report of the outcome. */
export const EXIT_UNCONFIRMED = 'its container has exited; waiting for the engine to report the exit code';

export function isExitUnconfirmed({ error }: TaskStatus): boolean {
  return error === EXIT_UNCONFIRMED;
}

/** Whether a task's error says that its node cannot get an image. */
export function isPullError(error: string): boolean {
  return /(?:^|: )(?:the registry of |pull )?image \S+ |invalid image name /.test(error);
}

/** The advice for a service whose tasks fail. */
export const READ_OUTPUT_HINT = 'its output may say more';

/** The exit code and the reason, such as `out of memory`, in a failed task's error; null if it names no exit. */
export function exitIn(error: string): { readonly code: number; readonly reason: string } | null {
  const match = /^task: non-zero exit \((-?\d+)\)(?:: (.*))?$/s.exec(error);
  return match === null ? null : { code: Number(match[1]), reason: match[2] ?? '' };
}

/** Whether a failed task's error says that it was killed for a lack of memory. */
export function isOutOfMemoryError(error: string): boolean {
  return exitIn(error)?.reason.includes('out of memory') === true;
}

/** The init container or sidecar that a failed task's error blames; null if it is the main container. */
export function failedMemberIn(error: string): string | null {
  return (
    /^task(?:: non-zero exit \(-?\d+\))?: (?:init container|sidecar) ([^\s:]+) /.exec(error)?.[1] ?? null
  );
}

/** The status of a task that reports progress within a state, such as an image pull. */
export function progressText(state: TaskState, progress: string): string {
  return `${state}: ${progress}`;
}

/** The progress in a {@link progressText}; null for any other message. */
export function progressIn(state: TaskState, message: string): string | null {
  const prefix = progressText(state, '');
  return message.startsWith(prefix) ? message.slice(prefix.length) : null;
}

/** Formats a warning as a note for a status message. Notes are appended in parentheses, so it may contain none. */
export function warningNote(warning: string): string {
  return `warning: ${warning.replace(/[()]/g, '')}`;
}

const NO_WARNINGS: readonly string[] = [];

/** The warnings in a status message. */
export function warningsOf({ message }: { readonly message: string }): readonly string[] {
  if (!message.includes('warning: ')) return NO_WARNINGS;
  return [...message.matchAll(/(?:\(|; )warning: (.*?)(?=\)|; warning: )/g)].map(
    ([, warning = '']) => warning,
  );
}

/** The status of an update that a failed task stopped. The wording is Docker's. */
export function updateFailureText(
  outcome: 'update paused' | 'rollback paused' | 'update rolled back',
  taskId: string,
): string {
  return `${outcome} due to failure or early termination of task ${taskId}`;
}

/** The task id in an {@link updateFailureText}; null for any other message. */
export function failedTaskIn(message: string): string | null {
  return / of task (\S+)$/.exec(splitUpdateWait(message)[0])?.[1] ?? null;
}

const ROLLBACK_WARNING = '; warning: ';

/** The message of an automatic rollback, with what no command was there to warn of. */
export function withRollbackWarnings(message: string, warnings: readonly string[] = []): string {
  return [message, ...warnings].join(ROLLBACK_WARNING);
}

export function splitRollbackWarnings(text: string): string[] {
  return text.split(ROLLBACK_WARNING);
}

const UPDATE_WAIT = ', waiting: ';

/** An update's message with the reason why it waits, or without a former one. */
export function withUpdateWait(message: string, reason: string | null): string {
  return splitUpdateWait(message)[0] + (reason === null ? '' : UPDATE_WAIT + reason);
}

export function splitUpdateWait(message: string): [message: string, reason: string | undefined] {
  const [plain = '', reason] = message.split(UPDATE_WAIT);
  return [plain, reason];
}

/** The allocator's reason for a subnet that is taken. `taken` describes the subnet of the other network. */
export function subnetOverlapText(subnet: string, taken: string, network: string): string {
  return `subnet ${subnet} overlaps ${taken} of network ${network}`;
}

export function isSubnetOverlap(reason: string): boolean {
  return reason.includes(' overlaps ');
}

/** Whether a node's warning is about this published port of the service. */
export function isPortWarning(
  warning: string,
  { protocol, publishedPort }: PortConfig,
  service: string,
): boolean {
  return warning.startsWith(`${publishedPortName(protocol, publishedPort, service)} `);
}

/** Whether a node's warning is about the router's port for this scheme. */
export function isRouterPortWarning(warning: string, scheme: 'http' | 'https'): boolean {
  return warning.startsWith(routerPortName(scheme, 0).slice(0, -1));
}

/** For an operation in which a person has chosen whose data counts after a recovery. */
export const CHOICE_NOTE =
  'what other nodes have under the same name is set aside, unless it is recorded as their own; "swarmd volume ls" shows the kept data';

const OWED_HOOK_PREFIX = 'the post_backup hook of task ';

export function owedHookWarning(taskId: string, service: string, volumes: readonly string[]): string {
  return `${OWED_HOOK_PREFIX}${taskId} has not passed, so service ${service} may still be locked; see the node's log. Volumes: ${volumes.join(', ')}`;
}

/** Whether a node's warning is about the `post_backup` hook for a backup of this volume. */
export function isOwedHookWarning(warning: string, volume: string): boolean {
  return warning.startsWith(OWED_HOOK_PREFIX) && (warning.split(': ')[1] ?? '').split(', ').includes(volume);
}

const AWAITS_DEPENDENCY_PREFIX = 'waiting for dependenc';

/** The status of a held task until the leader has looked at the dependencies. */
export const AWAITS_DEPENDENCIES_MESSAGE = `${AWAITS_DEPENDENCY_PREFIX}ies`;

/** The status of a task that is held until `service` has reached `goal`, such as `be healthy`. */
export function dependencyWaitText(service: string, goal: string): string {
  return `${AWAITS_DEPENDENCY_PREFIX}y ${service} to ${goal}`;
}

/** Whether the task is held for its service's dependencies. It gets no address and no node meanwhile. */
export function awaitsDependency(status: { readonly state: TaskState; readonly message: string }): boolean {
  return status.state === 'new' && status.message.startsWith(AWAITS_DEPENDENCY_PREFIX);
}

/** The error of a held task whose dependency is in trouble. */
export function dependencyProblemText(service: string, state: 'failing' | 'failed', cause: string): string {
  return `dependency ${service} ${state === 'failed' ? 'failed' : 'is failing'}: ${cause}`;
}

/** The reason code of a {@link dependencyProblemText}. */
export function dependencyReasonOf(error: string): 'DependencyFailed' | 'DependencyFailing' {
  return /^dependency \S+ failed: /.test(error) ? 'DependencyFailed' : 'DependencyFailing';
}

/** The error for a published port that another service has. The wording is Docker's. */
export function portInUseText(
  { publishedPort, protocol, publishMode }: PortConfig,
  service: string,
  id: string,
): string {
  const how = publishMode === 'host' ? 'a host-published port' : 'an ingress port';
  return `port '${publishedPort}' is already in use by service '${service}' (${id}) as ${how}; publish a port other than ${publishedPort}/${protocol}`;
}

export function ingressByNameText(service: string, network: string): string {
  return `service ${service} cannot use the ingress network ${network} by name; publish a port instead`;
}

export function noRoomText(bytes: number, limit: number): string {
  return `all configs and secrets would take ${Math.round(bytes)} bytes, over the limit of ${limit}; remove those that no service uses, or keep large files in images or volumes`;
}

const REJECTION = 'canaries rolled back: ';

/** The message of a rollback after the analysis of canaries. */
export function rejectionText(reason: string): string {
  return REJECTION + reason;
}

export function isRejectionText(message: string): boolean {
  return message.startsWith(REJECTION);
}

/** Begins the error of a task whose health check fails. */
export const UNHEALTHY_ERROR = 'unhealthy container';

export function isUnhealthyError(error: string): boolean {
  return error.startsWith(UNHEALTHY_ERROR);
}

/** The error of a task while its `post_start` runs. */
export const START_HOOK_RUNS = 'waiting for its post_start hook';

/** How the error of a task starts that keeps running after its `post_start` has failed. */
export const START_HOOK_FAILED = 'post_start hook failed';

export function startHookIn({ error }: Pick<TaskStatus, 'error'>): 'running' | 'failed' | null {
  if (error === START_HOOK_RUNS) return 'running';
  return error.startsWith(START_HOOK_FAILED) ? 'failed' : null;
}

const CHECK_OUTPUT = new RegExp(
  `(?:${UNHEALTHY_ERROR}|probe failed|hook failed|hook exited|not ready)[^:]{0,64}: (.+)`,
  's',
);

/** The end of a task's status that quotes a health check, a probe or a hook; '' if there is none. */
export function checkOutputIn(text: string): string {
  return CHECK_OUTPUT.exec(text)?.[1] ?? '';
}

/** Begins the error of a pod that cannot get a new image, and keeps the old one. */
export const IMAGE_CHANGE_FAILED = 'cannot change the image';

export function isImageChangeError(error: string): boolean {
  return error.startsWith(IMAGE_CHANGE_FAILED);
}

export function restartText(count: number, inMs: number, exit: string): string {
  return `restart ${count}${inMs === 0 ? '' : ` in ${inMs / 1_000} s`} after ${exit}`;
}

/** A task's error without the restart that its node had planned, such as `restart 1 in 0.1 s after`. */
export function withoutRestart(error: string): string {
  return error.replace(/^restart \d+(?: in [\d.]+ s)? after /, '');
}
