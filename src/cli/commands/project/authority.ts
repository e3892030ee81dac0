/** Decides whether a command works from the files on this machine, or from what the cluster has deployed (ADR 173). */
import { compareSides, type Comparison, programOf } from '../../../model/stack/environment-guard.ts';
import type { DeployedFrom } from '../../../model/stack/objects.ts';
import type { Project, ProjectFlags } from '../../../projects/find.ts';
import { storesStacks } from '../../../projects/level.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { deployedFromOf } from '../stack/deployed-from.ts';
import { findStack } from '../stack/guard.ts';
import { planIfLoadable } from './declared.ts';
import { projectIfAny, projectName } from './find-project.ts';

export type Authority =
  /** The stack is new, or these are the files that deployed it. */
  | { readonly kind: 'checkout' }
  /** The command asks for these files, but others deployed the stack. They must not change what runs. */
  | { readonly kind: 'other-files' }
  | Deployed;

export interface Deployed {
  readonly kind: 'deployed';
  readonly stack: string;
  /** Why the files do not count. It continues "stack NAME". */
  readonly why: string;
}

/**
 * @param keys the services that the command names.
 * @param builds whether a flag asks for a build, and so for the files.
 */
export async function authorityOf(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  keys: readonly string[] = [],
  builds = false,
): Promise<Authority> {
  const stack = await projectName(cli, command);
  const view = (await storesStacks(api)) ? await findStack(api, stack) : undefined;
  const deployed = (why: string): Deployed => ({ kind: 'deployed', stack, why });
  if (view?.source !== undefined) return deployed('follows a repository');
  if (view === undefined || view.objects.services.length === 0) return { kind: 'checkout' };
  const project = await projectIfAny(cli, command);
  if (project === null) return deployed('has no compose file here');
  if (view.deployedFrom === undefined) return { kind: 'checkout' };
  const { kind, differences } = await compare(cli, api, project, stack, view.deployedFrom);
  if (differences.length === 0) return { kind: 'checkout' };
  const { file, envFile } = command.opts<ProjectFlags>();
  const needsFiles = builds || keys.some((key) => !view.objects.services.includes(`${stack}_${key}`));
  return file.length > 0 || envFile.length > 0 || (needsFiles && kind === 'same-application')
    ? { kind: 'other-files' }
    : deployed(`was deployed from elsewhere (${differences.map((one) => one.deployed).join(', ')})`);
}

/** By the rule with which `up` guards one environment against another. */
async function compare(
  cli: CliEnv,
  api: ApiConnection,
  project: Project,
  stack: string,
  deployedFrom: DeployedFrom,
): Promise<Comparison> {
  const here = deployedFromOf(cli, project.input.directory, project.files);
  // Only another directory can have another application.
  const plan = here.directory === deployedFrom.directory ? null : await planIfLoadable(project);
  const built = new Set(plan?.builds.map(({ service }) => service));
  const existing = await api.call('service.list', { stack });
  return compareSides(
    { ...deployedFrom, isFollowed: false, services: existing.map(({ spec }) => programOf(spec)) },
    {
      ...here,
      isFollowed: false,
      services: (plan?.services ?? []).map((one) => programOf(one, built.has(one.name))),
    },
  );
}
