/** What the volume controller's cores share: lookups, and writes that check versions. */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { nodeSupports } from '../../../../base/feature-level.ts';
import type { NodeId } from '../../../../model/ids.ts';
import type { TableName, Tables } from '../../../../model/objects.ts';
import {
  type FailureKind,
  type ManagedVolume,
  type VolumeOperation,
  type Failure,
} from '../../../../model/volumes/objects.ts';
import type { VolumeRef } from '../../../../model/volumes/steps.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import type { Action } from '../../../state/actions.ts';
import type { StateView } from '../../../state/view.ts';
import { hostnameOf } from '../../../state/hostname.ts';

/** Creates the object, or replaces the version from which it was derived. */
export function put<T extends TableName>(table: T, object: Tables[T]): Action {
  const expect = object.meta.version;
  return (
    expect === 0 ? { kind: 'create', table, object } : { kind: 'update', table, object, expect }
  ) as Action;
}

export function remove<T extends TableName>(table: T, { id, meta }: Tables[T]): Action {
  return { kind: 'delete', table, id, expect: meta.version };
}

/** No action if nothing changes. */
export function changeVolume(volume: ManagedVolume, change: Partial<ManagedVolume>): Action[] {
  const next = { ...volume, ...change };
  return deepEqual(volume, next) ? [] : [put('managedVolume', next)];
}

export function volumesOf(view: StateView, operation: VolumeOperation): ManagedVolume[] {
  return operation.volumes.flatMap(({ id }) => view.get('managedVolume', id) ?? []);
}

export function refOf({ id, name, runtime, labels, epoch }: ManagedVolume): VolumeRef {
  return { id, name, runtime, labels, epoch };
}

export function withNodes(nodes: readonly NodeId[] | undefined, ...more: readonly NodeId[]): NodeId[] {
  return [...new Set([...(nodes ?? []), ...more])];
}

/** The controller then clears the nodes, and drops the record once no backup needs it. */
export function asRemoved({ removingSince: _ended, ...volume }: ManagedVolume): ManagedVolume {
  const scratchNodes = withNodes(
    volume.scratchNodes,
    ...[volume, ...volume.copies].map(({ nodeId }) => nodeId),
  );
  return { ...volume, removed: true, copies: [], failures: {}, scratchNodes };
}

/** Why the node cannot perform steps; null if it can. */
export function nodeRefusal(
  view: StateView,
  nodeId: string,
  hostname = hostnameOf(view, nodeId),
): string | null {
  const node = view.get('node', nodeId);
  if (node === undefined) return `node ${hostname} was removed from the cluster`;
  if (isLost(node)) return `node ${hostname} is down`;
  return !nodeSupports(node, 'managedVolumes')
    ? `node ${hostname} runs swarmd ${node.description.swarmdVersion}; upgrade it to work on its volumes`
    : null;
}

/** An engine takes long to delete many files. */
export const REMOVAL_TIMEOUT_MS = 10 * 60_000;

/** A node's text goes into the log of every manager. */
export const MESSAGE_LENGTH_MAX = 1_000;

export function withFailure(
  volume: ManagedVolume,
  kind: FailureKind,
  message: string,
  at: number,
  facts: Pick<Failure, 'isEarly' | 'exceededPauseMs'> = {},
): ManagedVolume {
  const before = volume.failures[kind];
  const count = before === undefined ? 1 : (before.count ?? 1) + 1;
  return {
    ...volume,
    failures: { ...volume.failures, [kind]: { at, message, count, ...facts } },
  };
}
