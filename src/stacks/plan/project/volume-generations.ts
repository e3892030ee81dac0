/** `up -V` gives a service empty anonymous volumes by changing their names (ADR 140). */
import type { Service } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';

function withGeneration(spec: ServiceSpec, volumeGeneration: number | undefined): ServiceSpec {
  if (volumeGeneration === spec.task.volumeGeneration) return spec;
  const { volumeGeneration: _replaced, ...task } = spec.task;
  return { ...spec, task: volumeGeneration === undefined ? task : { ...task, volumeGeneration } };
}

/** The generation is a time. A counter would return to used volumes after a rollback. */
export function withNewVolumes(spec: ServiceSpec, renewed: readonly Service[], nowMs: number): ServiceSpec {
  const found = renewed.find((one) => one.spec.name === spec.name);
  if (found === undefined || spec.selector !== undefined) return spec;
  const used = [found.spec, found.previousSpec].map((one) => one?.task.volumeGeneration ?? 0);
  return withGeneration(spec, Math.max(Math.floor(nowMs), ...used) + 1);
}

/** No file states a generation, so the deployed one stays. */
export function keepVolumeGenerations(
  definition: StackDefinition,
  existing: readonly Service[],
): StackDefinition {
  const deployed = new Map(
    existing.filter((one) => !one.pendingDelete).map(({ spec }) => [spec.name, spec.task.volumeGeneration]),
  );
  const services = definition.services.map((spec) =>
    withGeneration(spec, spec.task.volumeGeneration ?? deployed.get(spec.name)),
  );
  return { ...definition, services };
}

/** A revision from before `rm` names the volumes of the removed service, which this one would find empty. */
export function withOwnGeneration(spec: ServiceSpec, revisedAt: number, service?: Service): ServiceSpec {
  const isLater = service !== undefined && service.meta.createdAt > revisedAt;
  return isLater ? withGeneration(spec, service.spec.task.volumeGeneration) : spec;
}
