/** Tells which directories start without a node's files. The nodes cannot know of every directory with earlier data. */
import type { ServiceSpec } from '../../model/spec.ts';
import { pinsOf, type StackInventory } from '../../model/stack/project.ts';
import { engineVolumes } from '../../stacks/plan/project/ties.ts';
import type { Root } from './roots.ts';

/** No line if no volume is new. `services` have their constraints. */
export function newVolumeLines(
  roots: readonly Root[],
  services: readonly ServiceSpec[],
  { nodes }: StackInventory,
  explains: boolean,
): string[] {
  const startOf = ({ volume, isSent }: Root): string => {
    const pins = services
      .filter((spec) => engineVolumes([spec]).some(({ name }) => name === volume))
      .flatMap(pinsOf);
    const hosts = nodes.filter(({ nodeId }) => nodes.length === 1 || pins.includes(nodeId));
    const where = hosts.map(({ hostname }) => `node ${hostname}`).join(', ') || 'the node that gets the task';
    return `${isSent ? 'with only the sent files' : 'empty'} on ${where}`;
  };
  const starts = Array.from(
    Map.groupBy(
      roots.filter(({ isNew }) => isNew),
      startOf,
    ),
    ([how, same]) => `${same.map(({ path }) => `./${path}`).join(', ')} will start ${how}`,
  );
  if (starts.length === 0) return [];
  const silent = nodes.flatMap(({ isCurrent, hostname }) => (isCurrent ? [] : hostname));
  const hasNote = explains && roots.some(({ isNew, isSent }) => isNew && !isSent);
  if (silent.length === 0 && !hasNote) return starts;
  const sentences = [
    starts.join('; '),
    ...(silent.length > 0 ? [`Could not ask ${silent.join(', ')} for earlier data`] : []),
    'If the project already has data on a node, write its absolute path in the compose file',
  ];
  return [`${silent.length > 0 ? 'warning' : 'note'}: ${sentences.join('. ')}`];
}
