/** How a stack's services last had their data, for `up` to compare a file with (ADR 169). */
import { volumeName } from '../../../model/placement/local-volumes.ts';
import type { FormerUse, NodeInventory } from '../../../model/stack/project.ts';
import type { StateView } from '../../state/view.ts';
import { locatesData } from '../../state/volume-locations.ts';

export function formerUsesOf(
  view: StateView,
  stack: string,
  nodes: readonly Pick<NodeInventory, 'hostUses'>[],
): FormerUse[] {
  const ofVolumes = [...view.all('volume')].flatMap((record) => {
    const { formerUse: use, user: { service = '' } = {} } = record;
    const isKnown = use?.stack === stack && locatesData(view, record);
    return isKnown ? { service, name: volumeName(record), use } : [];
  });
  const reported = nodes.flatMap(({ hostUses = [] }) => hostUses).sort((a, b) => a.createdAt - b.createdAt);
  const newest = new Map(reported.map(({ service, paths }) => [service, paths]));
  return [
    ...ofVolumes,
    ...[...newest].flatMap(([service, paths]) => paths.map((one) => ({ service, ...one }))),
  ];
}
