/** Selects deployed services by a project's files, for the commands that also work without them. */
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { type DeployedProject, findDeployed, narrowed } from './deployed.ts';
import { nameOf, type Project, type ProjectFlags } from '../../../projects/find.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { findProject } from './find-project.ts';

function unlessRefused<T>(result: Promise<T>): Promise<T | null> {
  return result.catch((error: unknown) => {
    if (error instanceof SwarmdError) return null;
    throw error;
  });
}

/** Null if the files are missing or do not load, which must not prevent a stop or a removal. */
export async function planIfLoadable(project: Project | Promise<Project> | null): Promise<StackPlan | null> {
  if (project === null) return null;
  const load = async (): Promise<StackPlan> => {
    const { input } = await project;
    const { loadStack } = await import('../../../stacks/compose/load-stack.ts');
    return loadStack({ ...input, startsNothing: true });
  };
  return await unlessRefused(load());
}

export function declaredNames(plan: StackPlan | null): string[] {
  return plan === null ? [] : [...plan.services.map(({ name }) => name), ...plan.disabledServices];
}

async function isFollowed(api: ApiConnection, stack: string): Promise<boolean> {
  const { findStack } = await import('../stack/guard.ts');
  return (await clusterSupports(api, 'stacks')) && (await findStack(api, stack))?.source !== undefined;
}

/**
 * Like {@link findDeployed}, but a service of the files need not be deployed. Without names, it selects
 * {@link servicesOfNamedFiles}, or `ifUnreadable` if those files show no service.
 */
export async function findDeclared(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  keys: readonly string[],
  ifUnreadable: 'all' | 'none' = 'all',
): Promise<DeployedProject> {
  const whole = await findDeployed(cli, api, command, []);
  const { stack } = whole;
  if (keys.length === 0) {
    const named = await servicesOfNamedFiles(cli, command, stack);
    if (named === null || (named.length === 0 && ifUnreadable === 'all')) return whole;
    return narrowed(whole, ({ spec }) => named.includes(spec.name));
  }
  const deployed = whole.all.map(({ spec }) => spec.name);
  // A service that only this machine's files have is unknown to a followed stack.
  const readsFiles =
    keys.some((key) => !deployed.includes(`${stack}_${key}`)) &&
    !command.opts<ProjectFlags>().file.includes('-') &&
    !(await isFollowed(api, stack));
  const declared = declaredNames(readsFiles ? await planIfLoadable(findProject(cli, command)) : null);
  const wanted = keys.map((key) => nameOf(stack, [...deployed, ...declared], key));
  return narrowed(whole, ({ spec }) => wanted.includes(spec.name));
}

/**
 * Several compose files may share a project, so a command that names files applies only to their services.
 * Null if it names none. A COMPOSE_FILE in `.env` names nothing, because it sets the project's default files.
 */
export async function servicesOfNamedFiles(
  cli: CliEnv,
  command: SwarmdCommand,
  stack: string,
): Promise<string[] | null> {
  const { file, envFile } = command.opts<ProjectFlags>();
  const isNamed = file.length > 0 || Boolean(cli.env['COMPOSE_FILE']);
  if (!isNamed && envFile.length === 0) return null;
  const project = await unlessRefused(findProject(cli, command));
  if (!isNamed && !project?.input.environment('COMPOSE_FILE')) return null;
  const plan = await planIfLoadable(project);
  const texts = (project?.input.sources ?? []).map(({ text }) => text);
  return plan ? declaredNames(plan) : await namesIn(stack, texts);
}

/** The services of files that do not load, as without their variables. An entry that only amends a service is none. */
async function namesIn(stack: string, texts: readonly string[]): Promise<string[]> {
  const { parseYamlDocuments } = await import('../../../stacks/compose/yaml/tree.ts');
  return texts.flatMap((text) => {
    try {
      return parseYamlDocuments('', text).flatMap((root) => {
        const services = root.kind === 'mapping' ? root.entries.get('services')?.value : undefined;
        if (services?.kind !== 'mapping') return [];
        return [...services.entries].flatMap(([key, { value }]) =>
          value.kind === 'mapping' && ['image', 'build', 'extends'].some((one) => value.entries.has(one))
            ? `${stack}_${key}`
            : [],
        );
      });
    } catch (error) {
      if (hasCode(error, 'COMPOSE')) return [];
      throw error;
    }
  });
}
