/** Which data belongs to a stack, for its backups and restores. */
import { STACK_LABEL } from '../../../../model/meta.ts';
import { volumeName } from '../../../../model/placement/local-volumes.ts';
import { overlaps } from '../../../../model/volumes/directories.ts';
import { foreignName } from '../../../admission/names.ts';
import { ProposedState } from '../../../admission/proposed-state.ts';
import { type DataItem, holdsBackups, listData } from '../../../state/data-list.ts';
import type { StateView } from '../../../state/view.ts';
import { reportsVolume } from '../../../state/volume-index.ts';
import { holderOf, locatesData, namedRecords, ownerOf } from '../../../state/volume-locations.ts';
import { compact } from '../../../../base/compact.ts';

export type StackData = Pick<DataItem, 'name' | 'nodeId' | 'path' | 'isDefault'>;

/** What its services use, and what its removed services have left, which the next deployment would use. */
export function dataOfStack(view: StateView, stack: string): StackData[] {
  const items: StackData[] = listData(view, stack);
  const state = new ProposedState(view);
  for (const record of namedRecords(view)) {
    const [name, node] = [volumeName(record), holderOf(view, record)];
    const isLeft =
      ownerOf(view, record)?.pendingDelete !== false && !record.unused && locatesData(view, record);
    if (!isLeft || node === undefined || !reportsVolume(node, name)) continue;
    if (foreignName(state, stack, record.user?.service ?? '') !== null) continue;
    if (
      state
        .origins()(name)
        .some(({ access }) => access !== '') &&
      record.directory === undefined
    )
      continue;
    const place = { name, nodeId: node.id, ...compact({ path: record.directory?.path }) };
    if (!items.some((one) => one.name === name && one.nodeId === node.id))
      items.push({ ...place, isDefault: !holdsBackups(view, place) });
  }
  return items.sort((a, b) => (`${a.name} ${a.nodeId}` < `${b.name} ${b.nodeId}` ? -1 : 1));
}

type Place = Pick<StackData, 'name' | 'nodeId' | 'path'>;

/** Whether replacing `own` would change `other`. A bind of a whole tree, as for monitoring, does not count. */
export function isSameData(own: Place, other: StackData): boolean {
  if (own.name === other.name) return true;
  if (own.nodeId !== other.nodeId || own.path === undefined || other.path === undefined) return false;
  return other.isDefault ? overlaps(own.path, other.path) : own.path === other.path;
}

/** Whether a service of another stack uses the data. */
export function isShared(view: StateView, stack: string, place: Place): boolean {
  const isForeign = (id: string): boolean =>
    (view.get('service', id)?.spec.labels[STACK_LABEL] ?? stack) !== stack;
  return listData(view).some((one) => isSameData(place, one) && one.serviceIds.some(isForeign));
}

/** Whether the stack only borrows the volume, so that going back would undo another stack's writes. */
export function isBorrowed(view: StateView, stack: string, place: Place): boolean {
  return !place.name.startsWith(`${stack}_`) && isShared(view, stack, place);
}
