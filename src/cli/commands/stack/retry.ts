/** What `up` says about the lifecycle of a project's tasks, where it is new or depends on the managers' version. */
import { LEVEL_0_3 } from '../../../base/feature-level.ts';
import type { Service } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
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
  const endsAtSuccess = (spec: ServiceSpec): boolean =>
    !isJob(spec) && spec.task.restart.condition === 'on-failure';
  const known = new Set(existing.flatMap(({ spec }) => (endsAtSuccess(spec) ? spec.name : [])));
  const added = services.flatMap((spec) => (endsAtSuccess(spec) && !known.has(spec.name) ? spec.name : []));
  if (added.length > 0)
    printError(
      cli,
      `note: done at exit code 0, but restarted after a failure or a reboot: ${added.join(', ')}`,
    );
  const level = await clusterLevel(api);
  if (level < LEVEL_0_3 && existing.length > 0)
    printError(
      cli,
      'warning: until all managers are upgraded, unchanged services that have ended or are paused stay so; use "swarmd service update --force SERVICE"',
    );
  return level >= LEVEL_0_3;
}
