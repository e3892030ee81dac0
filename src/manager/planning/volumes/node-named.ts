/**
 * Decides which new node may get a volume that is named after a former one (ADR 149).
 *
 * A node with the former host name gets its own. A replica's volume may go to any other node, because the
 * replica follows. Those of a global service go to other nodes only once there are enough for all: with
 * `logs-a` and `logs-b`, and only a node `c`, either `a` or `b` may still return.
 */
import type { NodeId } from '../../../model/ids.ts';
import type { ClusterNode, Task } from '../../../model/objects.ts';
import { nodeBoundVolumes } from '../../../model/placement/local-volumes.ts';
import { constraintsHold } from '../../../model/placement/constraint.ts';
import { requiredOf } from '../../../model/placement/requirements.ts';
import { isLive } from '../../../model/task-state.ts';
import type { ManagedVolume, SlotRef } from '../../../model/volumes/objects.ts';
import { backupsOf, liveVolumesOn, openOperationOf } from '../../state/managed-volumes.ts';
import { newMemo } from '../../state/memo.ts';
import { patternsOn, restoredAhead, volumesOfPattern } from '../../state/node-named.ts';
import type { StateView } from '../../state/view.ts';
import { destinationRefusal } from './destination.ts';
import { inheritedName, templatedDrafts, volumeGroup, type VolumeGroup } from './group.ts';

/** A replica may have left volumes on several nodes. It keeps those that it used last. */
function volumesOf(view: StateView, draft: Task): ManagedVolume[] {
  const volumes = [...view.all('node')].flatMap((node) =>
    nodeBoundVolumes(draft, node).flatMap((name) => liveVolumesOn(view, name, node.id)),
  );
  const tasks = [...view.tasksOfService(draft.serviceId)].filter(
    (one) => one.slot === draft.slot && one.nodeId !== '' && isLive(one),
  );
  if (draft.slot === 0)
    return volumes.filter(({ nodeId }) => {
      const node = view.get('node', nodeId);
      return node !== undefined && constraintsHold(requiredOf(draft), node);
    });
  const savedAt = ({ id }: ManagedVolume): number => backupsOf(view, id)[0]?.at ?? 0;
  const [last] = [...tasks, ...volumes.toSorted((a, b) => savedAt(b) - savedAt(a))];
  return volumes.filter(({ nodeId }) => nodeId === last?.nodeId);
}

/** A slot that was scaled away has no task, but its number may be in the name of its volume. */
function stoppedSlots(view: StateView, drafts: readonly Task[]): Task[] {
  const firsts = drafts.filter(({ slot }) => slot === 1);
  const found = new Map<string, Task>();
  for (const { name, nodeId } of view.all('managedVolume')) {
    const node = view.get('node', nodeId);
    if (node === undefined) continue;
    for (const first of firsts.filter((one) => !nodeBoundVolumes(one, node).includes(name)))
      for (const slot of (name.match(/[1-9]\d*/g) ?? []).map(Number))
        if (nodeBoundVolumes({ ...first, slot }, node).includes(name))
          found.set(`${first.serviceId} ${slot}`, { ...first, slot });
  }
  for (const { serviceId, slot } of drafts) found.delete(`${serviceId} ${slot}`);
  return [...found.values()];
}

interface Use {
  readonly pattern: string;
  readonly users: SlotRef[];
}

/** By volume id, the slots that use a volume which is named after its node. */
export function nodeNamedUses(view: StateView): Map<string, Use> {
  const [uses, drafts] = [new Map<string, Use>(), templatedDrafts(view)];
  for (const draft of [...drafts, ...stoppedSlots(view, drafts)])
    for (const { id, name, nodeId } of volumesOf(view, draft)) {
      const node = view.get('node', nodeId);
      const pattern = (node && new Map(patternsOn(draft, node)).get(name)) ?? name;
      if (pattern !== name)
        uses
          .getOrInsert(id, { pattern, users: [] })
          .users.push({ serviceId: draft.serviceId, slot: draft.slot });
    }
  return uses;
}

const knownChoices = newMemo<ReadonlyMap<string, readonly ClusterNode[]>>();

/** By id, the nodes that may get each waiting volume of the pattern. */
function choicesOf(view: StateView, pattern: string): ReadonlyMap<string, readonly ClusterNode[]> {
  const nodes = [...view.all('node')];
  const waiting = volumesOfPattern(view, pattern)
    .filter((one) => one.awaitsRecovery && openOperationOf(view, one.id) === undefined)
    .filter((one) => nodes.some((node) => inheritedName(view, one, node) !== undefined))
    .map((volume) => {
      const group = volumeGroup(view, [volume.name], volume.nodeId);
      const able = nodes.filter(({ id }) => destinationRefusal(view, group, id) === null);
      const isPerNode = volume.recovered?.users?.some(({ slot }) => slot === 0) === true;
      // A namesake may still lack a label, or be paused.
      const namesakes = (isPerNode ? nodes : able).filter(
        (one) => one.description.hostname === volume.hostname,
      );
      const ahead = group.users.flatMap(({ task }) => restoredAhead(view, task, volume.nodeId));
      const begun = able.filter(({ id }) => ahead.some(({ nodeId }) => nodeId === id));
      return { id: volume.id, able, isPerNode, own: begun.length > 0 ? begun : namesakes };
    });
  const orphans = waiting.filter(({ own }) => own.length === 0);
  const reserved = new Set(waiting.flatMap(({ own }) => own));
  const free = [...new Set(orphans.flatMap(({ able }) => able)).difference(reserved)];
  const unreserved = nodes.filter((one) => !reserved.has(one));
  const isAmbiguous = free.length < orphans.length;
  return new Map(
    waiting.map(({ id, own, isPerNode }) => [
      id,
      own.length > 0 ? own : isPerNode && isAmbiguous ? [] : unreserved,
    ]),
  );
}

/** Whether the recovery may give the group to the node without asking a person. */
export function mayInherit(view: StateView, { names, nodeId }: VolumeGroup, to: NodeId): boolean {
  return names
    .flatMap((name) => liveVolumesOn(view, name, nodeId))
    .every(({ id, recovered: { pattern } = {} }) => {
      if (pattern === undefined) return true;
      const choices = knownChoices(view, pattern, () => choicesOf(view, pattern)).get(id);
      return choices?.some((node) => node.id === to) ?? true;
    });
}
