/** What `up` says about the lifecycle of a project's tasks, where it is new or depends on the managers' version. */
import { LEVEL_0_3 } from '../../../base/feature-level.ts';
import type { Service } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { hasDefaultRestart } from '../../../model/workload/one-shot.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { clusterLevel } from './managers.ts';

/** Prints what differs from Compose. Resolves to whether the managers can retry a stack. */
export async function prepareRetry(
  cli: CliEnv,
  api: ApiConnection,
  services: readonly ServiceSpec[],
  existing: readonly Service[],
): Promise<boolean> {
  const known = new Set(existing.flatMap(({ spec }) => (hasDefaultRestart(spec) ? spec.name : [])));
  const added = services.flatMap((spec) =>
    hasDefaultRestart(spec) && !known.has(spec.name) ? spec.name : [],
  );
  if (added.length > 0)
    printError(
      cli,
      `note: done at exit code 0, but restarted after a failure or a reboot, unless it fails as a one-shot: ${added.join(', ')}`,
    );
  const level = await clusterLevel(api);
  if (level < LEVEL_0_3 && existing.length > 0)
    printError(
      cli,
      'warning: until all managers are upgraded, unchanged services that have ended or are paused stay so; use "swarmd service update --force SERVICE"',
    );
  return level >= LEVEL_0_3;
}
