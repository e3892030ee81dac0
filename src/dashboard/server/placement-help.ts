/** What would give tasks without a place one. Pure. */
import type { NodeExplanation } from '../../model/forecast.ts';

/** What decides against most of the nodes, and what to do about it. */
export function placementHelp(nodes: readonly NodeExplanation[]): string {
  const reasons = Map.groupBy(
    nodes.filter((node) => node.refusals.length > 0),
    ({ refusals: [first] }) => `${first?.reason}; ${first?.help}`,
  );
  const [common] = [...reasons].toSorted(([, a], [, b]) => b.length - a.length);
  if (common === undefined) return '';
  const [text, [first, ...others]] = common;
  const where =
    others.length === 0
      ? ''
      : others.length === 1
        ? ' and another node'
        : ` and ${others.length} other nodes`;
  return `on ${first?.hostname}${where}: ${text}`;
}
