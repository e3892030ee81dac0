/** Selects deployed services by a project's files, for the commands that also work without them. */
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import type { ServiceView } from '../../../model/api.ts';
import { originOf } from '../../../model/stack/one-off.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { type DeployedProject, findDeployed, narrowed } from './deployed.ts';
import { nameOf, type Project, type ProjectFlags } from '../../../projects/find.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { findProject, projectIfAny } from './find-project.ts';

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
 * the services of the {@link namedFiles}.
 */
export async function findDeclared(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  keys: readonly string[],
  purpose: Purpose = 'operate',
): Promise<DeployedProject> {
  const whole = await findDeployed(cli, api, command, []);
  const { stack } = whole;
  if (keys.length === 0) {
    const files = await namedFiles(cli, command, stack, purpose);
    return files === null ? whole : narrowed(whole, files.have);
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

/** If the named files do not load, a removal takes only what they plainly have, and another command all services. */
type Purpose = 'operate' | 'remove';

export interface NamedFiles {
  /** Whether it is one of their services, or a one-off of one. */
  readonly have: (service: ServiceView) => boolean;
}

/**
 * Several compose files may share a project, so a command that names files applies only to their services.
 * Null if it names none. A COMPOSE_FILE in `.env` names nothing, because it sets the project's default files.
 */
export async function namedFiles(
  cli: CliEnv,
  command: SwarmdCommand,
  stack: string,
  purpose: Purpose,
): Promise<NamedFiles | null> {
  const { file, envFile, volumes } = command.opts<ProjectFlags & { readonly volumes?: boolean }>();
  const isNamed = file.length > 0 || Boolean(cli.env['COMPOSE_FILE']);
  if (!isNamed && envFile.length === 0) return null;
  // An `--env-file` that fails may have named files, so `-v` must not go on without it.
  const project = await (volumes === true && !isNamed
    ? projectIfAny(cli, command)
    : unlessRefused(findProject(cli, command)));
  if (!isNamed && !project?.input.environment('COMPOSE_FILE')) return null;
  const plan = await planIfLoadable(project);
  if (plan === null && purpose === 'operate') return null;
  if (plan === null)
    printError(
      cli,
      'warning: the files that you named do not load, so some of their services may stay. To see why, give the same files to "swarmd compose config"',
    );
  const texts = (project?.input.sources ?? []).map(({ text }) => text);
  const names = plan ? declaredNames(plan) : await namesIn(stack, texts);
  return { have: ({ spec }) => names.includes(originOf(spec) ?? spec.name) };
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
