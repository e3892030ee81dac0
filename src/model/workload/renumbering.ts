/** Refuses the updates during which two slots would have one number, or one volume. */
import { expandedSource, writtenSources } from '../placement/local-volumes.ts';
import type { ServiceSpec } from '../spec.ts';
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
  if (after.mode.kind !== 'replicated' || !(isFenced(after.task) || after.identity)) return undefined;
  const namesOf = (spec: ServiceSpec, slot: number): string[] => {
    const task = { id: '', serviceId: '', nodeId: '', serviceAnnotations: spec, ...spec.identity, slot };
    return writtenSources(spec.task).flatMap(({ name, isPerSlot }) =>
      isPerSlot ? expandedSource(name, task) : [],
    );
  };
  const handedOver = (from: number, to: number): string | undefined =>
    namesOf(before, from).find((name) => namesOf(after, to).includes(name));
  return handedOver(1, 2) ?? handedOver(2, 1);
}
