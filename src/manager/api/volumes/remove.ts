/** The API method `volume.remove`. The records go only after the data has, so a failure never leaves data unprotected. */
import { errorMessage, failedPrecondition, type SwarmdError } from '../../../base/errors.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import type { NodeId } from '../../../model/ids.ts';
import { volumeName } from '../../../model/placement/local-volumes.ts';
import { parseAnonymous, REMOVE_VOLUME_METHOD } from '../../../model/stack/project.ts';
import { hasEnded } from '../../../model/task-state.ts';
import { keptFrom } from '../../../model/volumes/kept.ts';
import type { ManagedVolume } from '../../../model/volumes/objects.ts';
import type { Task } from '../../../model/objects.ts';
import { containersOf } from '../../../model/pod.ts';
import { isNamedVolume } from '../../../model/workload/volumes.ts';
import { mayOverlap, namePattern } from '../../admission/patterns.ts';
import { ProposedState } from '../../admission/proposed-state.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { FollowContext } from '../../calls/context.ts';
import { findNode } from '../../calls/lookup.ts';
import { put, withNodes } from '../../controllers/volumes/core/records.ts';
import { holderOf } from '../../planning/scheduler/volume-data.ts';
import type { Action } from '../../state/actions.ts';
import { managedVolumesNamed, openOperationOf } from '../../state/managed-volumes.ts';
import type { StateView } from '../../state/view.ts';

/** An engine takes long to delete many files. */
const REMOVAL_TIMEOUT_MS = 10 * 60_000;

/** The pattern of `data-{{.Task.Slot}}` would also fit the names of its kept data. */
function fits(pattern: string, name: string): boolean {
  return keptFrom(name) === null ? mayOverlap(pattern, name) : pattern === name;
}

function obstacleOf(view: StateView, name: string, nodeId: NodeId): string | null {
  const user = [
    ...new ProposedState(view)
      .volumeUses()(name)
      .filter(({ volume }) => fits(volume, name))
      .map(({ service }) => service),
    view.get('service', parseAnonymous(name)?.serviceId ?? ''),
  ].find((service) => service?.pendingDelete === false);
  if (user !== undefined) return `service ${user.spec.name} mounts it`;
  const open = managedVolumesNamed(view, name)
    .map(({ id }) => openOperationOf(view, id))
    .find((one) => one?.fromNode === nodeId || one?.toNode === nodeId);
  return open === undefined
    ? null
    : `its ${open.kind} has not ended; wait, or run "swarmd volume cancel ${name}"`;
}

function mayMount({ spec, serviceAnnotations }: Task, name: string): boolean {
  return containersOf(spec)
    .flatMap(({ mounts }) => mounts.filter(isNamedVolume))
    .some(({ source = '' }) => fits(namePattern(source, serviceAnnotations), name));
}

/** The controller then clears the nodes, and drops the record once no backup needs it. */
function markRemoved(volume: ManagedVolume): Action {
  const scratchNodes = withNodes(
    volume.scratchNodes,
    ...[volume, ...volume.copies].map(({ nodeId }) => nodeId),
  );
  return put('managedVolume', { ...volume, removed: true, copies: [], failures: {}, scratchNodes });
}

export async function removeVolume(
  context: FollowContext,
  { stack, name, node: ref }: ApiParams<'volume.remove'>,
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
  const obstacle = obstacleOf(view, name, nodeId);
  if (obstacle !== null) throw refusal(obstacle);
  const records = [...view.all('volume')].filter(
    (one) => volumeName(one) === name && (holderOf(view, one)?.id ?? one.nodeId) === nodeId,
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
    const answer = await connection
      .call(REMOVE_VOLUME_METHOD, { stack: stack ?? null, name }, { signal, timeoutMs: REMOVAL_TIMEOUT_MS })
      .catch((error: unknown) => {
        throw refusal(errorMessage(error));
      });
    if (answer !== true) return { isRemoved: false };
  }
  const forget = (): Action[] => [
    ...records
      .filter(({ id, meta }) => view.get('volume', id)?.meta.version === meta.version)
      .map(({ id, meta }): Action => ({ kind: 'delete', table: 'volume', id, expect: meta.version })),
    ...managed.flatMap(({ id, epoch }) => {
      const current = view.get('managedVolume', id);
      return current?.epoch === epoch ? markRemoved(current) : [];
    }),
  ];
  await commitLatest(context, forget, signal);
  return { isRemoved: true };
}
