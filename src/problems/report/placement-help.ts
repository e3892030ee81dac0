/** Advice for unschedulable tasks. */
import type { NodeExplanation } from '../../model/forecast.ts';

/** The most common reason for which nodes are rejected, and how to fix it. */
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
