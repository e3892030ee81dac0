/** The API method `volume.remove`. The records go only after the data has, so a failure never leaves data unprotected. */
import { errorMessage, failedPrecondition, type SwarmdError, hasCode } from '../../../base/errors.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import type { NodeId } from '../../../model/ids.ts';
import { localVolumeSources, volumeName } from '../../../model/placement/local-volumes.ts';
import { parseAnonymous, REMOVE_VOLUME_METHOD } from '../../../model/stack/project.ts';
import { taskSpecsInUse } from '../../../model/status/dependency-status.ts';
import { hasEnded, isLive, keepsRunning } from '../../../model/task-state.ts';
import { keptFrom } from '../../../model/volumes/kept.ts';
import type { ManagedVolume, VolumeOperation } from '../../../model/volumes/objects.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { containersOf } from '../../../model/pod.ts';
import { isNamedVolume } from '../../../model/volumes/mounts.ts';
import { mayOverlap, namePattern } from '../../admission/patterns.ts';
import { ProposedState } from '../../admission/proposed-state.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { FollowContext } from '../../calls/context.ts';
import { findNode } from '../../calls/lookup.ts';
import {
  put,
  remove,
  asRemoved,
  changeVolume,
  REMOVAL_TIMEOUT_MS,
} from '../../controllers/volumes/core/records.ts';
import { planFailure } from '../../controllers/volumes/core/outcomes.ts';
import { isUnusedGeneration } from '../../state/anonymous-volumes.ts';
import { holderIdOf } from '../../state/volume-locations.ts';
import type { Action } from '../../state/actions.ts';
import { backupsOf, isRoutine, managedVolumesNamed, openOperationOf } from '../../state/managed-volumes.ts';
import type { StateView } from '../../state/view.ts';
import { mountKey, mountKeys } from '../../state/volume-holds.ts';
import { reportsVolume } from '../../state/volume-index.ts';
import { isBeingRead } from '../../controllers/volumes/core/retention.ts';
import { recordedHome } from '../../state/anonymous-records.ts';
import { hostPathsNamed } from '../../state/data-list.ts';
import { cancelAdvice } from '../../state/volume-commands.ts';

/** How often a removal tries to find the volume without a backup or copy, each of which it cancels. */
const CLOSING_ROUNDS_MAX = 5;

/** The pattern of `data-{{.Task.Slot}}` would also fit the names of its kept data. */
function fits(pattern: string, name: string): boolean {
  return keptFrom(name) === null ? mayOverlap(pattern, name) : pattern === name;
}

/** The sources of the task's mounts that may expand to the name, in any slot and on any node. */
function sourcesFor({ spec, serviceAnnotations }: Task, name: string): string[] {
  return containersOf(spec)
    .flatMap(({ mounts }) => mounts.filter(isNamedVolume))
    .flatMap(({ source = '' }) => (fits(namePattern(source, serviceAnnotations), name) ? source : []));
}

function mayMount(task: Task, name: string): boolean {
  const local = localVolumeSources(task.spec);
  return (
    mountKeys(task).includes(mountKey(name)) || sourcesFor(task, name).some((one) => !local.includes(one))
  );
}

/** Whether each slot of the service has a task that mounts other volumes, or runs on another node's of this name. */
function doesWithout(view: StateView, service: Service, name: string, nodeId: NodeId): boolean {
  const { mode } = service.spec;
  // A service without replicas is stopped, and will need its data again.
  if (mode.kind !== 'replicated' || mode.replicas === 0) return false;
  const tasks = [...view.tasksOfService(service.id)].filter(isLive);
  if (new Set(tasks.map(({ slot }) => slot)).size < mode.replicas) return false;
  const node = view.get('node', nodeId);
  const isLocal = node === undefined || reportsVolume(node, name);
  // A slot returns to its anonymous volumes if its move fails.
  const mayReturn = recordedHome(view, mountKey(name))?.id === nodeId;
  return tasks.every((task) =>
    mountKeys(task).includes(mountKey(name))
      ? isLocal && !mayReturn && task.nodeId !== nodeId && keepsRunning(task)
      : ![task.spec, ...taskSpecsInUse(service)].some((spec) => mayMount({ ...task, spec }, name)),
  );
}

function operationsOn(view: StateView, name: string, nodeId: NodeId): VolumeOperation[] {
  return managedVolumesNamed(view, name)
    .flatMap(({ id }) => openOperationOf(view, id) ?? [])
    .filter(({ fromNode, toNode }) => fromNode === nodeId || toNode === nodeId);
}

/** @param isChosen whether a person named this volume, rather than its stack. */
function obstacleOf(view: StateView, name: string, nodeId: NodeId, isChosen: boolean): string | null {
  const user = [
    ...new ProposedState(view)
      .volumeUses()(name)
      .filter(({ volume }) => fits(volume, name))
      .map(({ service }) => service),
    isUnusedGeneration(view, name) ? undefined : view.get('service', parseAnonymous(name)?.serviceId ?? ''),
  ].find((one) => one?.pendingDelete === false && !(isChosen && doesWithout(view, one, name, nodeId)));
  if (user !== undefined) return `service ${user.spec.name} mounts it; remove the service or its mount first`;
  if (hostPathsNamed(view, name).some((one) => one.nodeId === nodeId)) return 'a service binds that path';
  const open = operationsOn(view, name, nodeId).find((one) => !isRoutine(one));
  return open === undefined
    ? null
    : `its ${open.kind} has not ended; wait${cancelAdvice(view, open, { name, nodeId: open.fromNode })}`;
}

/** The files of backups stay: the cluster from which this one was recovered may need them. */
function dropLeftovers(view: StateView, name: string, nodeId: NodeId, kind: 'copies' | 'backups'): Action[] {
  const gone = managedVolumesNamed(view, name).filter((one) => one.nodeId === nodeId && one.removed === true);
  if (gone.some((one) => isBeingRead(view, one)))
    throw failedPrecondition(`an operation is reading what is left of volume ${name}; wait for it`);
  return gone.flatMap((one) =>
    kind === 'copies'
      ? put('managedVolume', asRemoved(one))
      : [
          put('managedVolume', one),
          ...backupsOf(view, one.id).map((backup) => remove('volumeBackup', backup)),
        ],
  );
}

export async function removeVolume(
  context: FollowContext,
  { stack, name, node: ref, leftovers }: ApiParams<'volume.remove'>,
  signal: AbortSignal,
): Promise<ApiResult<'volume.remove'>> {
  const { view } = context;
  // Of a removed node's volume, only the record and the standby copies are left to delete.
  const lost = managedVolumesNamed(view, name).find(
    (one) => one.nodeId === ref && view.get('node', ref) === undefined,
  );
  const { id: nodeId, description } =
    lost === undefined ? findNode(view, ref) : { id: lost.nodeId, description: lost };
  const refusal = (reason: string): SwarmdError =>
    failedPrecondition(`cannot delete volume ${name} on ${description.hostname}: ${reason}`);
  if (leftovers !== undefined) {
    await commitLatest(context, () => dropLeftovers(view, name, nodeId, leftovers), signal);
    return { isRemoved: true };
  }
  const endRoutines = (): Action[] => {
    const obstacle = obstacleOf(view, name, nodeId, stack === undefined);
    if (obstacle !== null) throw refusal(obstacle);
    const fault = { message: `it was cancelled by the removal of volume ${name}` };
    return operationsOn(view, name, nodeId).flatMap((one) => planFailure(view, one, fault, context.nowMs()));
  };
  await commitLatest(context, endRoutines, signal);
  // The slot's record also stands for its current anonymous volumes.
  const records = (isUnusedGeneration(view, name) ? [] : [...view.all('volume')]).filter(
    (one) => volumeName(one) === mountKey(name) && holderIdOf(view, one) === nodeId,
  );
  const managed = managedVolumesNamed(view, name).filter(
    (one) => one.nodeId === nodeId && one.removed !== true,
  );
  if (lost === undefined) {
    const connection = context.connectionOf(nodeId);
    if (connection === null) throw refusal('the node is not connected');
    // No engine guards the directory of a process.
    const isInUse = [...view.tasksOfNode(nodeId)].some(
      (task) => task.spec.runtime === 'process' && !hasEnded(task) && mayMount(task, name),
    );
    if (isInUse) return { isRemoved: false };
    const current = (): ManagedVolume[] => managed.flatMap(({ id }) => view.get('managedVolume', id) ?? []);
    // A backup of half-deleted data would become the volume's last one.
    let isClosed = false;
    const close = (): Action[] => {
      const endings = endRoutines();
      isClosed = endings.length === 0;
      return isClosed
        ? current().flatMap((one) => changeVolume(one, { removingSince: context.nowMs() }))
        : endings;
    };
    const reopen = (): Action[] =>
      current().map(({ removingSince: _ended, ...one }) => put('managedVolume', one));
    for (let round = 0; !isClosed; round++) {
      if (round === CLOSING_ROUNDS_MAX) throw refusal('backups or copies keep beginning; try again');
      await commitLatest(context, close, signal);
    }
    const answer = await connection
      .call(REMOVE_VOLUME_METHOD, { stack: stack ?? null, name }, { signal, timeoutMs: REMOVAL_TIMEOUT_MS })
      .catch(async (error: unknown) => {
        // Without an answer, the node may still be deleting.
        if (!signal.aborted && !hasCode(error, 'UNAVAILABLE', 'TIMEOUT'))
          await commitLatest(context, reopen, signal);
        throw refusal(errorMessage(error));
      });
    if (answer !== true) {
      await commitLatest(context, reopen, signal);
      return { isRemoved: false };
    }
  }
  const forget = (): Action[] => [
    ...records
      .filter(({ id, meta }) => view.get('volume', id)?.meta.version === meta.version)
      .map(({ id, meta }): Action => ({ kind: 'delete', table: 'volume', id, expect: meta.version })),
    ...managed.flatMap(({ id, epoch }) => {
      const current = view.get('managedVolume', id);
      return current?.epoch === epoch ? put('managedVolume', asRemoved(current)) : [];
    }),
  ];
  await commitLatest(context, forget, signal);
  return { isRemoved: true };
}
