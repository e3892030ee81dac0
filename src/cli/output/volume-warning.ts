/** Warns once, when a service gets settings that contradict each other or put its data at risk. */
import type { ServiceSpec } from '../../model/spec.ts';
import { specWarnings } from '../../model/workload/warnings.ts';
import type { CliEnv } from '../context.ts';
import { printWarnings } from './format.ts';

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
  printWarnings(cli, specWarnings(specs, before, SETTINGS[source]));
}
