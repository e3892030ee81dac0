/** Warns once, when a service gains a local volume, that its tasks may leave the data behind. */
import { volumeAffinityWarning } from '../../model/placement/local-volumes.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import type { CliEnv } from '../context.ts';
import { printError } from './format.ts';

const SETTINGS = {
  flag: '--volume-affinity required',
  compose: '"x-volume-affinity: required" under deploy.placement',
};

/** @param previous the services as they were before this command. */
export function warnOfLocalVolumes(
  cli: CliEnv,
  source: keyof typeof SETTINGS,
  specs: readonly ServiceSpec[],
  previous: readonly { readonly spec: ServiceSpec }[] = [],
): void {
  const before = previous.map(({ spec }) => spec);
  const warning = volumeAffinityWarning(specs, before, SETTINGS[source]);
  if (warning !== null) printError(cli, `warning: ${warning}`);
}
