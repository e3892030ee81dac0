/** Tells of replacements that the difference of the specs does not show. */
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import type { DeployOptions } from '../stack/deploy-options.ts';
import { plannedChanges } from '../stack/deployment.ts';

/**
 * A dry run names those of `names` that only a separate update replaces. An atomic deployment leaves them
 * running, because its rollback could not bring their former image back.
 */
export function withRecreationNotes(
  cli: CliEnv,
  plan: StackPlan,
  names: readonly string[],
  options: DeployOptions,
): DeployOptions {
  if (names.length === 0 || !(options.atomic || options.dryRun) || plan.manifests !== undefined)
    return options;
  const withImages: DeployOptions['withImages'] = async (api, written, existing) => {
    const services = await options.withImages(api, written, existing);
    const changes = await plannedChanges(api, { ...plan, services }, options);
    for (const { kind, name, action, restarts = [] } of changes) {
      if (kind !== 'service' || !names.includes(name) || action === 'create' || restarts.length > 0) continue;
      printError(
        cli,
        options.atomic
          ? `warning: ${name} keeps its former image or files, which --atomic could not bring back; to use the new ones, leave out --atomic`
          : `note: would replace the containers of ${name}`,
      );
    }
    return services;
  };
  return { ...options, withImages };
}
