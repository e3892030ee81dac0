/** Decides whether a command works from the files on this machine, or from what the cluster has deployed (ADR 173). */
import { relative, resolve } from 'node:path';
import { deepEqual } from '../../../base/deep-equal.ts';
import { shellWord } from '../../../base/shell-word.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { compareSides, type Comparison, programOf } from '../../../model/stack/environment-guard.ts';
import type { DeployedFrom } from '../../../model/stack/objects.ts';
import type { ProjectFlags } from '../../../projects/find.ts';
import { storesStacks } from '../../../projects/level.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { checkoutRoot } from '../../checkout-marks.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { deployedFromOf } from '../stack/deployed-from.ts';
import { findStack } from '../stack/guard.ts';
import { planIfLoadable } from './declared.ts';
import { changedVariables } from './files-guard.ts';
import { projectIfAny, projectName } from './find-project.ts';

export type Authority =
  /** The stack is new, or these are the files that deployed it. */
  | { readonly kind: 'checkout' }
  /** The command asks for these files, but others deployed the stack. They must not change what runs. */
  | { readonly kind: 'other-files'; readonly omittedEnvFiles: readonly string[] }
  | Deployed;

export interface Deployed {
  readonly kind: 'deployed';
  readonly stack: string;
  /** Why the files do not count. It continues "stack NAME". */
  readonly why: string;
  /** Set if flags could make the command use the files that are here: those that deployed the stack, or else `-f`. */
  readonly fileFlags?: string;
  /** Set for a clone with the stack's branch, files and values, as a CI job has that releases it. */
  readonly isAlike?: true;
}

/** Whether a flag of the command asks for this machine's files. */
export function asksForFiles(command: SwarmdCommand): boolean {
  const { file, envFile, build } = command.opts<ProjectFlags & { readonly build?: boolean }>();
  return (
    file.length > 0 ||
    envFile.length > 0 ||
    (build === true && command.getOptionValueSource('build') === 'cli')
  );
}

/**
 * @param keys the services that the command names.
 * @param wantsFiles whether it prefers other files to the deployed services.
 */
export async function authorityOf(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  keys: readonly string[] = [],
  wantsFiles = asksForFiles(command),
): Promise<Authority> {
  const stack = await projectName(cli, command);
  const view = (await storesStacks(api)) ? await findStack(api, stack) : undefined;
  const deployed = (why: string): Deployed => ({ kind: 'deployed', stack, why });
  if (view?.source !== undefined) return deployed('follows a repository');
  if (view === undefined || view.objects.services.length === 0) return { kind: 'checkout' };
  const project = await projectIfAny(cli, command);
  if (project === null) return deployed('has no compose file here');
  if (view.deployedFrom === undefined) return { kind: 'checkout' };
  const here = deployedFromOf(cli, project.input.directory, project.files);
  // A colleague's clone has the same files, but its own variables.
  const isElsewhere = here.directory !== view.deployedFrom.directory;
  const plan = isElsewhere ? await planIfLoadable(project) : null;
  const existing = (await api.call('service.list', { stack })).map(({ spec }) => spec);
  const { differences } = compare(view.deployedFrom, existing, here, plan);
  if (!isElsewhere && differences.length === 0) return { kind: 'checkout' };
  const isDeployed = keys.every((key) => view.objects.services.includes(`${stack}_${key}`));
  const isAlike = differences.length === 0 && plan !== null && changedVariables(existing, plan).length === 0;
  const omittedEnvFiles = here.envFiles?.length === 0 ? (view.deployedFrom.envFiles ?? []) : [];
  if (wantsFiles || (!isDeployed && isAlike)) return { kind: 'other-files', omittedEnvFiles };
  const origin = isElsewhere ? 'another directory' : differences.map((one) => one.deployed).join(', ');
  const fileFlags = flagsOf(cli, project.input.directory, view.deployedFrom, here) || '-f FILE';
  return { ...deployed(`was deployed from ${origin}`), fileFlags, ...(isAlike && { isAlike }) };
}

/** The flags that choose the files of the stack's last `up`, from the working directory. */
function flagsOf(cli: CliEnv, directory: string, deployed: DeployedFrom, here: DeployedFrom): string {
  const root = checkoutRoot(directory) ?? directory;
  const words = (flag: string, paths: readonly string[] = []): string[] =>
    paths.flatMap((path) => [flag, relative(cli.cwd, resolve(root, path))]);
  const variables = words('--env-file', deployed.envFiles);
  const isDefault = variables.length > 0 && deepEqual(deployed.composeFiles, here.composeFiles);
  return [...(isDefault ? [] : words('-f', deployed.composeFiles)), ...variables].map(shellWord).join(' ');
}

/** By the rule with which `up` guards one environment against another. */
function compare(
  deployedFrom: DeployedFrom,
  existing: readonly ServiceSpec[],
  here: DeployedFrom,
  plan: StackPlan | null,
): Comparison {
  const built = new Set(plan?.builds.map(({ service }) => service));
  return compareSides(
    { ...deployedFrom, isFollowed: false, services: existing.map((spec) => programOf(spec)) },
    {
      ...here,
      isFollowed: false,
      services: (plan?.services ?? []).map((one) => programOf(one, built.has(one.name))),
    },
  );
}
