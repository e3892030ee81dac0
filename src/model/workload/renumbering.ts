/** Refuses the updates during which two slots would have one number, or one volume. */
import { deepEqual } from '../../base/deep-equal.ts';
import { writtenSources } from '../placement/local-volumes.ts';
import type { ServiceSpec } from '../spec.ts';
import { replicaNames } from '../volumes/written-data.ts';
import { isFenced } from './exclusivity.ts';

/** Why `before` cannot be updated to `after`; null if it can. */
export function ordinalProblem(before: ServiceSpec, after: ServiceSpec): string | null {
  if (before.mode.kind === 'replicated' && before.mode.replicas === 0) return null;
  const advice = 'while it has replicas; scale it to 0 first';
  if ((before.identity?.firstOrdinal ?? 0) !== (after.identity?.firstOrdinal ?? 0))
    return `the first ordinal of service ${before.name} cannot change ${advice}`;
  const shifted = shiftedVolume(before, after);
  return shifted === undefined
    ? null
    : `service ${before.name} cannot give volume ${shifted} to another replica ${advice}`;
}

/** As from `data-{{.Task.Ordinal}}` to `data-{{.Task.Slot}}`. Only exclusive tasks are promised a volume to themselves. */
function shiftedVolume(before: ServiceSpec, after: ServiceSpec): string | undefined {
  if (!(isFenced(after.task) || after.identity) || deepEqual(sourcesOf(before), sourcesOf(after)))
    return undefined;
  const slots = new Map(slotVolumes(before));
  return slotVolumes(after).find(([name, slot]) => (slots.get(name) ?? slot) !== slot)?.[0];
}

function sourcesOf({ task }: ServiceSpec): string[] {
  return writtenSources(task).flatMap(({ name, isPerSlot }) => (isPerSlot ? name : []));
}

function slotVolumes(spec: ServiceSpec): [name: string, slot: number][] {
  if (spec.mode.kind !== 'replicated' || spec.mode.replicas === 0) return [];
  return sourcesOf(spec).flatMap((source) =>
    Array.from(replicaNames(spec, source), (name, index): [string, number] => [name, index + 1]),
  );
}
