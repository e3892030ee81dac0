/** Selects deployed services by a project's files, for the commands that also work without them. */
import { SwarmdError } from '../../../base/errors.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { type DeployedProject, findDeployed, narrowed } from './deployed.ts';
import { nameOf, type Project, type ProjectFlags } from '../../../projects/find.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { findProject } from './find-project.ts';

/** Null if the files are missing or do not load, which must not prevent a stop or a removal. */
export async function planIfLoadable(project: Project | Promise<Project> | null): Promise<StackPlan | null> {
  try {
    const found = await project;
    if (found === null) return null;
    const { loadStack } = await import('../../../stacks/compose/load-stack.ts');
    return loadStack({ ...found.input, startsNothing: true });
  } catch (error) {
    if (error instanceof SwarmdError) return null;
    throw error;
  }
}

export function declaredNames(plan: StackPlan | null): string[] {
  return plan === null ? [] : [...plan.services.map(({ name }) => name), ...plan.disabledServices];
}

async function isFollowed(api: ApiConnection, stack: string): Promise<boolean> {
  const { findStack } = await import('../stack/guard.ts');
  return (await clusterSupports(api, 'stacks')) && (await findStack(api, stack))?.source !== undefined;
}

/**
 * Like {@link findDeployed}, but a service of the files need not be deployed. Several files may share a
 * project, so with `-f` and without names, it selects only the services of those files.
 */
export async function findDeclared(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  keys: readonly string[],
): Promise<DeployedProject> {
  const flags = command.opts<ProjectFlags>();
  const whole = await findDeployed(cli, api, command, []);
  const { stack } = whole;
  const deployed = whole.all.map(({ spec }) => spec.name);
  const needsFiles =
    keys.length === 0 ? flags.file.length > 0 : keys.some((key) => !deployed.includes(`${stack}_${key}`));
  // A service that only this machine's files have is unknown to a followed stack.
  const readsFiles =
    needsFiles && !flags.file.includes('-') && (keys.length === 0 || !(await isFollowed(api, stack)));
  const plan = readsFiles ? await planIfLoadable(findProject(cli, command)) : null;
  if (keys.length === 0 && plan === null) return whole;
  const declared = declaredNames(plan);
  const wanted =
    keys.length === 0 ? declared : keys.map((key) => nameOf(stack, [...deployed, ...declared], key));
  return narrowed(whole, ({ spec }) => wanted.includes(spec.name));
}
