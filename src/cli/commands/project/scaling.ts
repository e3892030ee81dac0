/** The numbers of `--scale` and `compose scale`. */
import type { ServiceSpec } from '../../../model/spec.ts';
import { keyOf } from '../../../model/stack/compose-names.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';

/** Throws UsageError. */
export function parseScale(command: SwarmdCommand, text: string): [key: string, replicas: number] {
  const [, key, count] = /^(.+)=(\d{1,9})$/.exec(text) ?? [];
  if (key !== undefined) return [key, Number(count)];
  throw new UsageError(`--scale takes SERVICE=NUMBER, not "${text}"`, fullName(command));
}

/** Throws UsageError for a service whose number nobody can choose. */
export function withReplicas(
  command: SwarmdCommand,
  stack: string,
  spec: ServiceSpec,
  replicas: number,
): ServiceSpec {
  if (spec.mode.kind === 'replicated' && spec.autoscale === undefined)
    return { ...spec, mode: { ...spec.mode, replicas } };
  throw new UsageError(
    `--scale: ${keyOf(stack, spec.name)} has no fixed number of replicas`,
    fullName(command),
  );
}
