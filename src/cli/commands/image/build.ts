/** Builds the images of a stack and pushes them to the cluster. */
import { SwarmdError } from '../../../base/errors.ts';
import type { StackPlan } from '../../../compose/load-stack.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';

export interface BuildOptions {
  /** Shows a build's output only if it fails. */
  readonly quiet: boolean;
}

/** Builds every image of `plan.builds`, pushes them, and returns the plan with their exact references. */
export function buildImages(
  _cli: CliEnv,
  _command: SwarmdCommand,
  _api: ApiConnection,
  plan: StackPlan,
  _options: BuildOptions,
): Promise<StackPlan> {
  if (plan.builds.length === 0) return Promise.resolve(plan);
  return Promise.reject(new SwarmdError('FAILED_PRECONDITION', 'this version cannot build images'));
}
