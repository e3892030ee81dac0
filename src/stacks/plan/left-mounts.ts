/** Finds the data that a stack's file takes from a service's path. `up` has stricter checks of its own (ADR 169). */
import type { ServiceSpec } from '../../model/spec.ts';
import type { DataUse } from '../../model/stack/objects.ts';
import { dataByTarget, hasRepositoryOf, leftTargets } from '../../model/volumes/data-use.ts';

export interface Left {
  readonly service: string;
  readonly target: string;
  readonly before: string;
  /** What the service has at that path now, if anything. */
  readonly after?: string;
  /** It still has the volume at that path, but with another subpath. */
  readonly isShifted?: boolean;
}

export function isPath(data: string): boolean {
  return data.startsWith('/');
}

export function shiftedText(volume: string, target: string): string {
  return `another subpath of volume ${volume} at ${target}. If it needs the earlier files, mount the volume as before`;
}

export function leftText({ service, target, before, after, isShifted }: Left): string {
  if (isShifted) return `${service} gets ${shiftedText(before, target)}`;
  const named = (data: string): string => (isPath(data) ? data : `volume ${data}`);
  if (after === undefined)
    return `${service} no longer has ${named(before)} at ${target}. If it needs that data, mount it there again`;
  const advice = isPath(before) ? 'mount it again' : `give the volume "name: ${before}"`;
  return `${service} gets ${named(after)} at ${target}, and its data stays in ${before}; to keep using that, ${advice}`;
}

/** For a service that was removed, and had the `uses`. `mounted` has the sources of all services of the file. */
export function leftSinceRemoval(
  spec: ServiceSpec,
  uses: ReadonlyMap<string, DataUse>,
  mounted: ReadonlySet<string | undefined>,
): Left[] {
  const replaced = [...dataByTarget(spec)].flatMap(([target, after]) =>
    [...uses]
      .filter(([before, { targets }]) => targets.includes(target) && !mounted.has(before))
      .map(([before]) => ({ service: spec.name, target, before, after })),
  );
  return [...replaced, ...unmounted(spec, uses)];
}

export function unmounted(spec: ServiceSpec, uses: ReadonlyMap<string, DataUse>): Left[] {
  return [...uses]
    .filter(([, use]) => hasRepositoryOf(spec, use.image))
    .flatMap(([before, use]) =>
      leftTargets(spec, before, use).map((target) => ({
        service: spec.name,
        target,
        before,
        isShifted: dataByTarget(spec).get(target) === before,
      })),
    );
}
