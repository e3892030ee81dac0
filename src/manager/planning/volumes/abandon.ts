/**
 * Gives up the data of a local volume on one node, so that its tasks may start on an empty one. Nothing is deleted.
 * Invariant: it covers only the data that is recorded now. What the next task writes is protected again.
 */
import { ok, refuse, type Result } from '../../../base/result.ts';
import { type ClusterNode, isNodeUp, type Task, type VolumeLocation } from '../../../model/objects.ts';
import { isAnonymousRecord, removedId, volumeName } from '../../../model/placement/local-volumes.ts';
import { isLive, isPastPreparation, isStartingOrRunning } from '../../../model/task-state.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { holderIdOf, locatesData, recordedVolumes } from '../../state/volume-locations.ts';
import { offersVolume } from '../../state/volume-index.ts';
import { emptyStart, recordEmptyStart, retireRecord } from './records.ts';
import { mountKeys } from '../../state/volume-holds.ts';
import { liveVolumes, openOperationOf } from '../../state/managed-volumes.ts';

/** The volume on one machine. */
interface Copy {
  readonly nodeId: string;
  readonly hostname: string;
  /** Undefined while the node is down, and once it is removed. */
  readonly reachable: ClusterNode | undefined;
  readonly records: readonly VolumeLocation[];
  /** The tasks that mount it on a reachable node. */
  readonly users: readonly Task[];
}

function copiesOf(view: StateView, name: string): Copy[] {
  const all = [...view.all('volume')].filter(
    (one) => volumeName(one) === name && !one.isLeftover && locatesData(view, one),
  );
  return [...Map.groupBy(all, (one) => holderIdOf(view, one))].map(([nodeId, records]) => {
    const node = view.get('node', nodeId);
    const reachable = node !== undefined && isNodeUp(node) ? node : undefined;
    const tasks = reachable === undefined ? [] : [...view.tasksOfNode(nodeId)];
    const users = tasks.filter((task) => mountKeys(task).includes(name));
    return {
      nodeId,
      hostname: node?.description.hostname ?? records[0]?.removedFrom ?? nodeId,
      reachable,
      records,
      users,
    };
  });
}

function writerOf({ users }: Copy): Task | undefined {
  return users.find(isStartingOrRunning);
}

/** A volume that is named after a former node has no location record. Its backups stay. */
function abandonAwaited(view: StateView, name: string, node: string | null): Result<Action[]> {
  const [volume, other] = liveVolumes(view, name).filter(
    (one) => one.awaitsRecovery && one.recovered?.users && [null, one.nodeId, one.hostname].includes(node),
  );
  if (volume === undefined) return ok([]);
  if (other !== undefined)
    return refuse(`volume ${name} was on several nodes; choose one, as with --node ${volume.nodeId}`);
  if (openOperationOf(view, volume.id) !== undefined)
    return refuse(`volume ${name} is being restored; try again if that fails`);
  const { awaitsRecovery: _awaited, ...rest } = volume;
  const object = { ...rest, removed: true, failures: {} } as const;
  return ok([{ kind: 'update', table: 'managedVolume', object, expect: volume.meta.version }]);
}

/**
 * No actions if no such data is recorded.
 * @param node a host name or id. Without it, the volume must be on one node, or out of reach on exactly one.
 */
export function planAbandonment(view: StateView, name: string, node: string | null): Result<Action[]> {
  const copies = copiesOf(view, name).filter(({ nodeId, hostname }) =>
    [null, nodeId, hostname].includes(node),
  );
  const lost = copies.filter(
    (one) =>
      one.reachable === undefined || (!offersVolume(one.reachable, name) && writerOf(one) === undefined),
  );
  const meant = lost.length > 0 ? lost : copies;
  const [copy] = meant;
  if (copy === undefined) return abandonAwaited(view, name, node);
  if (meant.length > 1) {
    const names = meant.map(({ hostname, nodeId }) => `${hostname} (${nodeId})`).toSorted();
    return refuse(
      `volume ${name} ${lost.length > 0 ? 'is out of reach' : 'has data'} on ${meant.length} nodes; choose one with --node: ${names.slice(0, 10).join(', ')}`,
    );
  }
  const { hostname, records, users } = copy;
  const writer = writerOf(copy)?.serviceAnnotations.name;
  if (writer !== undefined)
    return refuse(`volume ${name} is in use by ${writer} on node ${hostname}; stop that service first`);
  // A task that waits on the node for the volume is not placed again, so it gets its new record here.
  const waiting = users.filter((task) => isLive(task) && !isPastPreparation(task));
  const superseded = new Set(records.map(({ id }) => removedId(id)));
  const actions = records.flatMap((record): Action[] => {
    // The slot's current record takes the place of the one from before a rejoin.
    if (superseded.has(record.id)) return [];
    const end = { removedFrom: hostname, abandoned: true } as const;
    const [next] = waiting;
    if (isAnonymousRecord(record))
      return retireRecord(view, record, { ...end, ...(next && { displaced: emptyStart(record, next) }) });
    const task = waiting.find((one) => recordedVolumes(view, one).some(({ id }) => id === record.id));
    return task === undefined ? retireRecord(view, record, end) : [recordEmptyStart(record, task)];
  });
  return ok(actions);
}
