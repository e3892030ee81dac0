/**
 * Turns a request into an operation, or refuses it.
 * Invariant: the batch writes each of the operation's volumes, so of two requests at once only one applies.
 */
import { type ErrorCode, failedPrecondition, invalidArgument, SwarmdError } from '../../../../base/errors.ts';
import { LEVEL_0_3 } from '../../../../base/feature-level.ts';
import type { Random } from '../../../../base/random.ts';
import { ok, refuse, type Result } from '../../../../base/result.ts';
import { newId, type NodeId } from '../../../../model/ids.ts';
import { NEW_META } from '../../../../model/meta.ts';
import { holdsTasks, type ManagedVolume, type VolumeOperation } from '../../../../model/volumes/objects.ts';
import { KEPT_BACKUPS_MAX } from '../../../../model/volumes/policy.ts';
import { unfencedNotes } from '../../../planning/volumes/hold.ts';
import type { Action } from '../../../state/actions.ts';
import { requireLevel } from '../../../state/feature-levels.ts';
import { backupsOf, isRoutine, openOperationOf } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { captureRefusal, contentLoss } from '../../../state/volume-conditions.ts';
import { nextEpoch, hasVanished, withCause } from './adoption.ts';
import { accepted } from './content.ts';
import {
  type Draft,
  type Drafting,
  draftFailover,
  draftMove,
  draftRestore,
  type FailoverChoice,
  groupOf,
  requireData,
  type RestoreChoice,
} from './drafts.ts';
import { findVolume, type VolumeChoice } from './lookup.ts';
import { ended, planFailure, withNotes } from './outcomes.ts';
import { put, withNodes, REMOVAL_TIMEOUT_MS } from './records.ts';
import { draftConfirmation, findUnconfirmed, requireUncontested } from './confirmation.ts';
import { awaitsDefault, policyOf, captureOf, defaultTarget } from '../../../state/volume-policy.ts';
import { cancelAdvice } from '../../../state/volume-commands.ts';
import { isByDefault } from './queue.ts';
import { stayingBinds } from '../../../state/directories.ts';
import { nodeNamedOn } from '../../../planning/volumes/group.ts';

export type VolumeRequest = VolumeChoice & { readonly cause?: VolumeOperation['cause'] } & (
    | { readonly kind: 'backup'; readonly target?: string | undefined }
    | { readonly kind: 'copy' | 'verify' | 'cancel' | 'accept' }
    | { readonly kind: 'move'; readonly to: NodeId }
    | ({ readonly kind: 'failover' } & FailoverChoice)
    | ({ readonly kind: 'restore' } & RestoreChoice)
  );

export interface PlannedRequest {
  readonly operation: VolumeOperation;
  /** The first one writes the operation. */
  readonly actions: Action[];
}

export function planRequest(
  view: StateView,
  request: VolumeRequest,
  nowMs: number,
  random: Random,
): Result<PlannedRequest, { readonly code: ErrorCode; readonly message: string }> {
  try {
    requireLevel(view, LEVEL_0_3, 'operations on volumes');
    const volume =
      (request.kind === 'accept' ? findUnconfirmed(view, request) : undefined) ??
      findVolume(view, request, nowMs, random);
    return ok(plan({ view, volume, cause: request.cause ?? 'user', nowMs, random }, request));
  } catch (error) {
    if (error instanceof SwarmdError) return refuse({ code: error.code, message: error.message });
    throw error;
  }
}

function plan(drafting: Drafting, request: VolumeRequest): PlannedRequest {
  if (request.kind === 'cancel') return cancel(drafting);
  const { volume } = drafting;
  const acceptsBy = volume.isUnconfirmed ? 'failover' : routineOf(drafting);
  const kind = request.kind === 'accept' ? acceptsBy : request.kind;
  // An operation under way explains more than the refusals that it causes.
  if (request.kind !== 'restore' || request.as === undefined) yielding(drafting, [volume]);
  return planDraft(drafting, kind, draft(drafting, request));
}

/** Throws its refusal. */
export function planDraft(
  drafting: Drafting,
  kind: VolumeOperation['kind'],
  { volumes, backupIds, toNode, ...details }: Draft & Pick<VolumeOperation, 'partOf' | 'excluded'>,
): PlannedRequest {
  const { view, volume, cause, nowMs, random } = drafting;
  for (const one of volumes) requireUncontested(view, one);
  const refusal = ['backup', 'copy', 'move'].includes(kind) ? captureRefusal(view, volumes, kind) : null;
  if (refusal !== null) throw failedPrecondition(refusal);
  const deleted = volumes.find(
    ({ removingSince = -Infinity }) => Math.abs(nowMs - removingSince) < REMOVAL_TIMEOUT_MS,
  );
  if (deleted !== undefined) throw failedPrecondition(`volume ${deleted.name} is being deleted`);
  const fromNode = volumes[0]?.nodeId ?? volume.nodeId;
  const drafted: VolumeOperation = {
    id: newId(random),
    meta: NEW_META,
    kind,
    cause,
    stack: volume.stack,
    volumes: volumes.map(({ id, name }) => {
      const backupId = backupIds?.get(id);
      return backupId === undefined ? { id, name } : { id, name, backupId };
    }),
    fromNode,
    toNode: toNode ?? fromNode,
    ...(toNode !== undefined && { epoch: nextEpoch(volumes, nowMs) }),
    capture: captureOf(view, volumes),
    phase: 'queued',
    phaseSince: nowMs,
    error: '',
    notes: [],
    ...details,
  };
  const operation = withNotes(drafted, [
    ...unfencedNotes(view, drafted),
    ...stayingNotes(view, drafted, volumes),
  ]);
  const adopter = volumes.some(({ meta }) => meta.version === 0) ? view.get('node', fromNode) : undefined;
  const actions = [
    put('volumeOperation', operation),
    ...yielding(drafting, volumes).map((one) =>
      put('volumeOperation', ended(one, `a ${kind} interrupted it, and it will be repeated`, nowMs)),
    ),
    ...volumes
      .map((one) => withCause(one, isByDefault(view, operation)))
      .map((one) =>
        put(
          'managedVolume',
          toNode === undefined
            ? one
            : { ...one, scratchNodes: withNodes(one.scratchNodes, fromNode, toNode) },
        ),
      ),
    ...(adopter === undefined ? [] : [put('node', adopter)]),
  ];
  return { operation, actions };
}

/** A move refuses this. The data of a lost node must be able to go on without such a service. */
function stayingNotes(
  view: StateView,
  { fromNode, toNode }: VolumeOperation,
  volumes: readonly ManagedVolume[],
): string[] {
  return (fromNode === toNode ? [] : volumes).flatMap(({ name, directory, hostname }) =>
    stayingBinds(view, directory, fromNode).map(
      ({ service }) =>
        `${service.spec.name} binds the files of ${name} too, and resumes on the outdated ones if node ${hostname} returns; stop it before that`,
    ),
  );
}

/** The routine operations and retries that end in favour of this request. Any other one refuses it. */
function yielding({ view, cause }: Drafting, volumes: readonly ManagedVolume[]): VolumeOperation[] {
  const open = volumes.flatMap(({ id, name, nodeId, failures }) => {
    const one = openOperationOf(view, id);
    if (one === undefined) return [];
    if (isRoutine(one) && cause !== 'policy') return one;
    const isRetry = one.cause === 'recovery' && failures.restore !== undefined && !holdsTasks(one);
    if (isRetry && cause === 'user') return one;
    throw failedPrecondition(
      `a ${one.kind} of volume ${name} is in progress; wait for it${cancelAdvice(view, one, { name, nodeId })}`,
    );
  });
  return [...new Set(open)];
}

function cancel({ view, volume, nowMs }: Drafting): PlannedRequest {
  const open = openOperationOf(view, volume.id);
  if (open === undefined) throw failedPrecondition(`volume ${volume.name} has no operation in progress`);
  if (open.phase === 'switching')
    throw failedPrecondition(
      `node ${volume.hostname} is replacing the data of volume ${volume.name}, which cannot be cancelled; wait for it, or bring the node back if it is down; if the machine and its data are lost, run "swarmd node rm ${volume.nodeId}"`,
    );
  const message = 'it was cancelled';
  return {
    operation: ended(open, message, nowMs),
    actions: planFailure(view, open, { message, isCancelled: true }, nowMs),
  };
}

function draft(drafting: Drafting, request: VolumeRequest): Draft {
  const { view, volume } = drafting;
  if (request.kind === 'move') return draftMove(drafting, request.to);
  if (request.kind === 'failover') return draftFailover(drafting, request);
  if (request.kind === 'restore') return draftRestore(drafting, request);
  if (request.kind === 'verify') {
    if (backupsOf(view, volume.id).length === 0)
      throw failedPrecondition(`volume ${volume.name} has no backup`);
    return { volumes: [volume] };
  }
  if (request.kind === 'accept' && volume.isUnconfirmed) return draftConfirmation(drafting, request.node);
  requireData(drafting);
  if (request.kind === 'accept') return draftAcceptance(drafting);
  if (request.kind === 'backup') return draftBackup(drafting, request.target);
  if (policyOf(view, volume)?.copies === undefined)
    throw failedPrecondition(
      `volume ${volume.name} has no x-copies; set "x-copies: { count: 1, every: 5m }" on the volume, and deploy`,
    );
  // A task can fail over only with all of its volumes.
  return { volumes: groupOf(drafting) };
}

function routineOf({ view, volume }: Drafting): 'backup' | 'copy' {
  return policyOf(view, volume)?.backup === undefined ? 'copy' : 'backup';
}

function draftAcceptance(drafting: Drafting): Draft {
  const { view, volume } = drafting;
  if (contentLoss(view, volume) === undefined)
    throw failedPrecondition(
      `volume ${volume.name} was not found emptied or created again, so there is nothing to accept`,
    );
  const { volumes } = draft(drafting, { kind: routineOf(drafting), name: volume.name });
  const lost = volumes.filter((one) => contentLoss(view, one) !== undefined);
  return {
    volumes: volumes.map((one) => (lost.includes(one) ? accepted(one) : one)),
    notes: lost.map(({ name, content }) =>
      content?.loss === 'Refilled'
        ? `what ${name} has now replaces its standby copies, also whenever all its files are replaced again`
        : `what ${name} has now replaces its standby copies, and its earlier backups expire as usual`,
    ),
  };
}

function draftBackup(drafting: Drafting, requested: string | undefined): Draft {
  const { view, volume } = drafting;
  const [only, second] = view.all('backupTarget');
  const stated = (one: ManagedVolume): string | undefined => policyOf(view, one)?.backup?.to;
  const named = requested ?? (stated(volume) === undefined ? defaultTarget(view)?.id : undefined);
  if (named === undefined && stated(volume) === undefined)
    throw invalidArgument(
      `volume ${volume.name} has no x-backup in a deployed service; ${only ? `name a target with --to${second ? '' : ` ${only.id}`}` : 'create a target with "swarmd backup-target create", and name it with --to'}`,
    );
  const group = groupOf(drafting, nodeNamedOn(view, volume.nodeId)).filter(
    (one) => one === volume || !(policyOf(view, one)?.noBackup ?? hasVanished(view, one, drafting.nowMs)),
  );
  const volumes = group.filter((one) => stated(volume) === undefined || stated(one) !== undefined);
  const others = group.flatMap((one) => (volumes.includes(one) ? [] : one.name)).join(', ');
  const omission =
    others === ''
      ? []
      : [
          `this leaves out ${others}, which the same tasks use without x-backup, so their data may disagree after a restore`,
        ];
  const drafted = backupDraft(view, volumes, named);
  return { ...drafted, notes: [...omission, ...(drafted.notes ?? [])] };
}

/** Without `named`, each volume goes to the target of its policy. */
export function backupDraft(
  view: StateView,
  volumes: readonly ManagedVolume[],
  named?: string,
  isOfStack = false,
): Draft {
  const stated = (one: ManagedVolume): string | undefined => policyOf(view, one)?.backup?.to;
  for (const target of volumes.map((one) => named ?? stated(one) ?? ''))
    if (view.get('backupTarget', target) === undefined)
      throw new SwarmdError('NOT_FOUND', `backup target not found: ${target}`);
  if (named === undefined) return { volumes };
  const notes = volumes
    .filter((one) => stated(one) !== named)
    .flatMap((one) => {
      const { id, name } = one;
      const note = `backups of ${name} at ${named} never expire; to delete old ones, give it x-backup with that target and "keep"`;
      if (backupsOf(view, id).filter(({ target }) => target === named).length >= KEPT_BACKUPS_MAX)
        throw new SwarmdError('RESOURCE_EXHAUSTED', `the limit of ${KEPT_BACKUPS_MAX} is reached: ${note}`);
      return isOfStack && awaitsDefault(view, one, named) ? [] : note;
    });
  return { volumes, target: named, notes };
}
