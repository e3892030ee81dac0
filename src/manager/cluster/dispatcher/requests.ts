/**
 * Schemas of what workers send. Only the fields listed here reach the Raft log or a planner.
 *
 * Strings and lists are truncated. A missing or invalid field gets a default where that is safe, because the worker may
 * be older or newer; otherwise the request is rejected.
 */
import * as z from 'zod';
import { SwarmdError } from '../../../base/errors.ts';
import { BASE_FEATURE_LEVEL, supports } from '../../../base/feature-level.ts';
import { isObject } from '../../../base/is-object.ts';
import { OUTPUT_LINES_MAX, outputTail } from '../../../model/history/failure-output.ts';
import { REPORTED_PORTS_MAX } from '../../../model/network/expose.ts';
import type { MemberRun, MemberStatus } from '../../../model/pod.ts';
import type { NodeId, TaskId } from '../../../model/ids.ts';
import type {
  ContainerPath,
  ContainerStatus,
  NodeDescription,
  NodeVolumes,
  PortMapping,
  TaskStatus,
} from '../../../model/objects.ts';
import { reworded, withoutCodes } from '../../../model/status/codes.ts';
import { storedStatus } from '../../../model/status/task-codes.ts';
import {
  type DiskSpace,
  SPACE_KINDS,
  SPACE_USES_MAX,
  type SpaceUse,
} from '../../../model/status/disk-space.ts';
import { type TaskState, taskStateOwner } from '../../../model/task-state.ts';
import { BUCKETS, DIGEST_LIMIT, INVENTORY_ITEMS_MAX } from '../../../model/session/inventory.ts';
import type { SessionRequest } from '../../../model/session/messages.ts';
import { type NeededNames, NEEDS_NAMES_MAX } from '../../../model/session/needs.ts';
import { portFaults } from '../../../model/validation/routes/traffic.ts';
import { openObject } from '../../../model/validation/schema.ts';
import type { Action } from '../../state/actions.ts';
import { DISK_ROLES, NODE_CONDITIONS, type NodeCondition } from '../../../model/status/node-conditions.ts';
import { type OverlayReport, PATH_KINDS } from '../../../model/network/overlay-report.ts';
import { SLOWNESS_KINDS } from '../../../model/status/slowness.ts';
import { IMAGE_VOLUMES_MAX } from '../../../model/volumes/hidden-paths.ts';
import { mapMessages, MESSAGE_BYTES_MAX } from '../../../model/status/termination-messages.ts';
import { LOSSES } from '../../../model/volumes/whereabouts.ts';
import { reportedError, reportedMessage, reportedWarning } from './reported-codes.ts';

/** Characters kept of a status message or error; the task's logs have the rest. */
const STATUS_TEXT_MAX = 1_024;
/** Length of a root certificate's digest. */
const ROOT_DIGEST_DIGITS = 50;
/** Characters kept of any other string. */
const TEXT_MAX = 255;
/** Entries kept of any list or record. */
const ENTRIES_MAX = 256;

export type TaskReport = Extract<Action, { kind: 'report-task' }>;

const truncated = (max: number): z.ZodString => z.string().overwrite((value) => value.slice(0, max));
const text = truncated(TEXT_MAX).catch('');
const longText = truncated(STATUS_TEXT_MAX).catch('');
const amount = z.number().positive().catch(0);
const requiredAmount = z.custom((value) => typeof value === 'number').pipe(amount);

/** An optional field that counts as absent if it is invalid. */
function ifValid<T>(schema: z.ZodType<T>): z.ZodType<T | undefined> {
  return schema.optional().catch(undefined);
}

/** Treats anything but an object as `{}`. */
function orEmpty<T>(schema: z.ZodType<T>): z.ZodType<T> {
  return z.preprocess((value) => (isObject(value) ? value : {}), schema);
}

/** A truncated list without its invalid items. */
function validItems<T>(item: z.ZodType<T>): z.ZodType<T[]> {
  return z
    .preprocess(
      (value) => (Array.isArray(value) ? value.slice(0, ENTRIES_MAX) : value),
      z.array(ifValid(item)),
    )
    .transform((items) => items.filter((one) => one !== undefined));
}

function list<T>(item: z.ZodType<T>): z.ZodType<T[]> {
  return z.preprocess((value) => (Array.isArray(value) ? value.slice(0, ENTRIES_MAX) : []), z.array(item));
}

function record<T>(item: z.ZodType<T>): z.ZodType<Record<string, T>> {
  return z
    .preprocess(
      (value) => (typeof value === 'object' ? Object.entries(value ?? {}).slice(0, ENTRIES_MAX) : []),
      z.array(z.tuple([text, item])),
    )
    .transform((entries) => Object.fromEntries(entries));
}

/** Removes the members that {@link ifValid} left undefined, so that they are not stored. */
function compact<T extends object>(value: T): T {
  if (!Object.values(value).includes(undefined)) return value;
  return Object.fromEntries(Object.entries(value).filter(([, member]) => member !== undefined)) as T;
}

const runtimes = validItems(z.enum(['docker', 'process']));
const capability = ifValid(z.literal(true));

const diskSpace = openObject<DiskSpace>({
  mountPoint: longText,
  uses: validItems(
    openObject<SpaceUse>({
      kind: z.enum(SPACE_KINDS),
      bytes: amount,
      isPartial: capability,
      name: text.optional(),
      path: longText.optional(),
      service: text.optional(),
      stack: text.optional(),
    }).overwrite(compact),
  ).transform((uses) => uses.slice(0, SPACE_USES_MAX)),
});

const description = openObject<NodeDescription>({
  hostname: truncated(TEXT_MAX),
  platform: z.object({ os: truncated(TEXT_MAX), architecture: text }),
  resources: openObject<NodeDescription['resources']>({
    nanoCpus: requiredAmount,
    memoryBytes: requiredAmount,
    generic: record(amount),
    genericNames: record(list(text)).optional(),
  }).overwrite(compact),
  runtimes,
  engineVersion: text,
  engineRuntimes: list(text).optional(),
  engineLabels: record(text),
  plugins: list(orEmpty(z.object({ type: text, name: text }))),
  volumes: orEmpty(
    openObject<Omit<NodeVolumes, 'stale'>>({
      engineId: text,
      local: list(text),
      other: list(text),
      lost: ifValid(z.array(z.object({ name: text, path: text, loss: z.enum(LOSSES) }))),
    }),
  ).optional(),
  swarmdVersion: text,
  featureLevel: ifValid(z.int().min(BASE_FEATURE_LEVEL)),
  networkRung: z.enum(['overlay', 'host-ports']).catch('host-ports'),
  wireguardKey: ifValid(truncated(TEXT_MAX)),
  overlay: ifValid(
    openObject<OverlayReport>({
      tunnel: ifValid(z.enum(['listens', 'dials'])),
      hasTunnelFailed: capability,
      isBehindNat: capability,
      isolated: ifValid(validItems(z.enum(PATH_KINDS))),
    }).overwrite(compact),
  ),
  fencedRuntimes: ifValid(runtimes),
  forgottenTasks: ifValid(z.object({ names: list(longText), stopMs: amount })),
  emulates: list(text).optional(),
  hostNetworks: list(text).optional(),
  runsPods: capability,
  runsEarlySidecars: capability,
  mountsSubpaths: capability,
  linksPods: capability,
  listenerPorts: ifValid(z.array(z.int().min(1).max(65_535)).max(ENTRIES_MAX)),
  rewritesFiles: ifValid(z.enum(['all', 'not-executable'])),
  dialsConcurrently: capability,
  servesHostDns: capability,
  isEnginePending: capability,
  isEngineAwaited: capability,
  isWaitingForRoom: capability,
  serviceRung: ifValid(
    z.object({
      virtualIps: z.enum(['direct', 'translated', 'none']),
      mesh: z.enum(['direct', 'translated', 'proxy']),
      missing: list(longText),
    }),
  ),
  certificateAuthority: truncated(ROOT_DIGEST_DIGITS).catch('').optional(),
  goneContainers: list(text).optional(),
  deletedMounts: ifValid(
    validItems(z.object({ serviceId: text, target: text, isFile: z.literal(true).exactOptional() })),
  ),
  warnings: list(longText),
  warningCodes: ifValid(validItems(reportedWarning)),
  slowness: ifValid(validItems(z.object({ kind: z.enum(SLOWNESS_KINDS), delayMs: amount }))),
  conditions: ifValid(
    validItems(
      openObject<Omit<NodeCondition, 'remedy' | 'headline'>>({
        type: z.enum(NODE_CONDITIONS),
        reason: text,
        message: longText,
        space: ifValid(diskSpace),
        disk: ifValid(z.enum(DISK_ROLES)),
        mountPoint: ifValid(longText),
      }).overwrite(compact),
    ),
  ),
}).overwrite(compact);

const digests = z.array(z.int().min(0).lt(DIGEST_LIMIT));

const sessionRequest = openObject<SessionRequest>({
  description,
  address: text,
  rpcAddress: text,
  previousSession: text,
  takesPeers: z.boolean().catch(false),
  takesCompressed: capability,
  takesLogPolicy: capability,
  inventory: ifValid(z.object({ sums: digests.length(BUCKETS), digests: digests.max(INVENTORY_ITEMS_MAX) })),
});

const port = z.int().min(1).max(65_535);
const workerStates = (Object.keys(taskStateOwner) as TaskState[]).filter(
  (state) => taskStateOwner[state] === 'worker',
);

const containerPath = openObject<ContainerPath>({ path: text, sidecar: ifValid(text) }).overwrite(compact);

const containerStatus = openObject<ContainerStatus>({
  containerId: text,
  pid: amount,
  exitCode: ifValid(z.int()),
  hostname: ifValid(text),
  hasLastingVolumes: ifValid(z.literal(true)),
  imageVolumes: ifValid(z.array(containerPath).max(IMAGE_VOLUMES_MAX)),
  paused: ifValid(z.literal(true)),
  isPauseUnasked: ifValid(z.literal(true)),
});

const memberRun = openObject<MemberRun>({
  startedAt: z.number(),
  finishedAt: ifValid(z.number()),
  exitCode: ifValid(z.int()),
  isOutOfMemory: ifValid(z.literal(true)),
  message: ifValid(truncated(MESSAGE_BYTES_MAX)),
}).overwrite(compact);

const memberStatus = openObject<Omit<MemberStatus, 'attemptTimes'>>({
  name: text,
  state: z.enum(['waiting', 'running', 'backoff', 'ended']),
  isReady: z.boolean(),
  reached: ifValid(z.enum(['probing', 'ready'])),
  restarts: amount,
  exitsInRow: ifValid(z.int()),
  delayMs: ifValid(z.number()),
  attempts: ifValid(z.int()),
  run: ifValid(memberRun),
  previousRun: ifValid(memberRun),
  image: ifValid(truncated(STATUS_TEXT_MAX)),
}).overwrite(compact);

const status = openObject<Omit<TaskStatus, 'nominatedNodeId'>>({
  state: z.enum(workerStates),
  at: z.number(),
  message: truncated(STATUS_TEXT_MAX),
  messageCode: ifValid(reportedMessage),
  error: truncated(STATUS_TEXT_MAX),
  errorCode: ifValid(reportedError),
  container: orEmpty(containerStatus.overwrite(compact))
    .nullable()
    .transform((container) => container ?? undefined)
    .optional(),
  ports: ifValid(
    validItems(
      openObject<PortMapping>({ protocol: z.enum(['tcp', 'udp', 'sctp']), targetPort: port, hostPort: port }),
    ),
  ),
  members: ifValid(validItems(memberStatus)),
  startedAt: ifValid(z.number()),
  exposedPorts: ifValid(z.array(text).max(REPORTED_PORTS_MAX)),
  healthy: ifValid(z.boolean()),
  portFaults: ifValid(portFaults),
  isPrepull: ifValid(z.literal(true)),
}).overwrite(compact);

const output = ifValid(z.array(z.string()).max(OUTPUT_LINES_MAX));
const statusUpdate = z.compile(z.object({ taskId: truncated(TEXT_MAX), status, output }));

/** The session ID of a request; '' if it has none. */
export function sessionIdOf(params: unknown): string {
  return isObject(params) ? text.parse(params['sessionId'] ?? '') : '';
}

const names = z.array(z.string()).max(NEEDS_NAMES_MAX);
const neededNames = z.object({ images: names, services: names, volumes: names.optional() });

/** Never truncates: a name that went unanswered would count as not needed. */
export function parseNeededNames(params: unknown): NeededNames {
  const parsed = neededNames.safeParse(params);
  if (parsed.success) return parsed.data;
  throw new SwarmdError(
    'INVALID_ARGUMENT',
    `images, services and volumes must be lists of at most ${NEEDS_NAMES_MAX} names`,
  );
}

/** The withdrawal that a heartbeat acknowledges; 0 if none. */
export function withdrawalOf(params: unknown): number {
  return isObject(params) && params['withdrawal'] ? amount.parse(params['withdrawal']) : 0;
}

/** Parses a session request. Throws INVALID_ARGUMENT if the host name, resources, runtimes or platform are missing. */
export function parseSessionRequest(params: unknown): SessionRequest {
  const request = sessionRequest.safeParse(params);
  if (request.success) return request.data;
  throw new SwarmdError('INVALID_ARGUMENT', 'the session request has no valid node description');
}

function withoutPauseOrigin(status: TaskStatus): TaskStatus {
  if (status.container?.isPauseUnasked === undefined) return status;
  const { isPauseUnasked: _, ...container } = status.container;
  return { ...status, container };
}

/** The status without what a cluster of that feature level does not store. */
export function statusAtLevel(status: TaskStatus, level: number): TaskStatus {
  const reported = supports(level, 'statusCodes') ? status : withoutCodes(withoutPauseOrigin(status));
  if (supports(level, 'nodeReports')) return reported;
  const { startedAt: _at, exposedPorts: _ports, ...known } = mapMessages(reported, () => '');
  if (known.container === undefined) return known;
  // The host name and the image's volumes stay: the managers need them as soon as the level rises, and may
  // get no further report.
  const { paused: _, ...container } = known.container;
  return { ...known, container };
}

/** Converts a status report to actions. One malformed update rejects the whole report. */
export function parseReports(nodeId: NodeId, params: unknown): TaskReport[] {
  const updates = isObject(params) ? params['updates'] : undefined;
  if (!Array.isArray(updates)) throw new SwarmdError('INVALID_ARGUMENT', 'a status report has no updates');
  return updates.map((update: unknown): TaskReport => {
    const { data } = statusUpdate.safeParse(update);
    if (data === undefined) throw new SwarmdError('INVALID_ARGUMENT', 'a status report is malformed');
    // The codes belong to the sentences as they were before they were cut.
    const whole = (update as { readonly status: TaskStatus }).status;
    const uncut = { ...data.status, message: whole.message, error: whole.error };
    const report = {
      kind: 'report-task',
      id: data.taskId as TaskId,
      nodeId,
      status: storedStatus(reworded(uncut, data.status)),
    } as const;
    return data.output === undefined ? report : { ...report, output: outputTail(data.output) };
  });
}

/** @see HeartbeatRequest.needsQuorum */
export function needsQuorum(params: unknown): boolean {
  return (params as { readonly needsQuorum?: unknown } | null)?.needsQuorum === true;
}
