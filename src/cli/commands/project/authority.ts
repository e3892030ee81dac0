/** Decides whether a command works from the files on this machine, or from what the cluster has deployed (ADR 173). */
import { relative, resolve } from 'node:path';
import { deepEqual } from '../../../base/deep-equal.ts';
import { shellWord } from '../../../base/shell-word.ts';
import { STACK_IMAGE_LABEL } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import {
  compareSides,
  type Comparison,
  programOf,
  type Side,
} from '../../../model/stack/environment-guard.ts';
import type { DeployedFrom } from '../../../model/stack/objects.ts';
import { isBuiltAnew } from '../../../projects/builds.ts';
import type { Project, ProjectFlags } from '../../../projects/find.ts';
import { clusterSupports } from '../../../projects/level.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { Lookup } from '../../../stacks/compose/substitute.ts';
import { isCredentialEntry } from '../../../stacks/plan/credential-marks.ts';
import { checkoutRoot, withoutLinks } from '../../checkout-marks.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { changedPasswords } from '../stack/changed-passwords.ts';
import { deployedFromOf } from '../stack/deployed-from.ts';
import { shellOnlyOf } from '../stack/dot-env.ts';
import { findStack } from '../stack/guard.ts';
import { planIfLoadable } from './declared.ts';
import { changedEntries } from './files-guard.ts';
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
  /** The stack's repository may have further services. */
  readonly isFollowed?: true;
  /** Set if flags could make the command use the files that are here: those that deployed the stack, or else `-f`. */
  readonly fileFlags?: string;
  /** Set for the files of a script that releases the stack, such as a CI job's clone. `run` uses those. */
  readonly isRelease?: true;
  /** The named service has a `build`, but its latest build is what is deployed. `run` keeps that image. */
  readonly skipsBuild?: true;
  /** The images that the files give the named services, where other images are deployed. */
  readonly newImages?: readonly string[];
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
  const view = (await clusterSupports(api, 'stacks')) ? await findStack(api, stack) : undefined;
  const deployed = (why: string): Deployed => ({ kind: 'deployed', stack, why });
  if (view?.source !== undefined) return { ...deployed('follows a repository'), isFollowed: true };
  if (view === undefined || view.objects.services.length === 0) return { kind: 'checkout' };
  const project = await projectIfAny(cli, command);
  if (project === null) return deployed('has no compose file here');
  if (view.deployedFrom === undefined) return { kind: 'checkout' };
  const here = {
    ...deployedFromOf(cli, project.input.directory, project.files),
    ...shellOnlyOf(cli, project),
  };
  const isElsewhere = here.directory !== view.deployedFrom.directory;
  if (!isElsewhere && compare(view.deployedFrom, [], here, null).differences.length === 0)
    return { kind: 'checkout' };
  const fromShell = new Set<string | undefined>();
  const environment: Lookup = (name) => {
    fromShell.add(cli.env[name] || undefined);
    return project.input.environment(name);
  };
  const plan = await planWith({ ...project, input: { ...project.input, environment } }, keys);
  const existing = (await api.call('service.list', { stack })).map(({ spec }) => spec);
  const comparison = compare(view.deployedFrom, existing, here, plan);
  const { differences } = comparison;
  const isDeployed = keys.every((key) => view.objects.services.includes(`${stack}_${key}`));
  const names = keys.map((key) => `${stack}_${key}`);
  const newImages = plan === null ? [] : newImagesOf(existing, plan, names);
  const builds = plan?.builds.filter(({ service }) => names.includes(service)) ?? [];
  const hasNewBuild = await isBuiltAnew(api, stack, builds, existing);
  const earlier = { services: existing, shell: view.deployedFrom.shell };
  const passwords = await changedPasswords(project, plan?.services ?? [], earlier);
  const isRelease =
    plan !== null &&
    // A flag has no variable that tells where its value comes from.
    passwords.every((name) => name.startsWith('--') || cli.env[name] !== undefined) &&
    releases({
      comparison,
      changed: changedEntries(existing, plan),
      newImages,
      builds: hasNewBuild,
      fromShell,
    });
  const omittedEnvFiles = here.envFiles?.length === 0 ? (view.deployedFrom.envFiles ?? []) : [];
  if (wantsFiles || (!isDeployed && isRelease)) return { kind: 'other-files', omittedEnvFiles };
  const origin = isElsewhere ? 'another directory' : differences.map((one) => one.deployed).join(', ');
  const fileFlags = flagsOf(cli, project.input.directory, view.deployedFrom, here) || '-f FILE';
  return {
    ...deployed(`was deployed from ${origin}`),
    fileFlags,
    newImages,
    ...(isRelease && { isRelease }),
    ...(builds.length > 0 && !hasNewBuild && newImages.length === 0 && { skipsBuild: true }),
  };
}

/** Like {@link planIfLoadable}, with the profiles of the named services. */
async function planWith({ input, files }: Project, keys: readonly string[]): Promise<StackPlan | null> {
  const plan = await planIfLoadable({ input, files });
  if (plan === null || !keys.some((key) => plan.disabledServices.includes(`${plan.name}_${key}`)))
    return plan;
  const { profilesFor } = await import('../../../stacks/compose/render.ts');
  return (await planIfLoadable({ input: { ...input, profiles: profilesFor(input, keys) }, files })) ?? plan;
}

/** How the files on this machine differ from the deployed stack. */
interface Changes {
  readonly comparison: Comparison;
  /** `NAME=VALUE`. */
  readonly changed: readonly string[];
  readonly newImages: readonly string[];
  /** Whether the named services have a build that is not deployed, as after `compose build`. */
  readonly builds: boolean;
  /** The values that the files took from the shell, and so from the command's own script. */
  readonly fromShell: ReadonlySet<string | undefined>;
}

/**
 * Tells a script that releases the stack from a colleague's clone. Both have files that `up` would accept.
 * A release brings new code, or sets variables in its shell. A colleague's `.env` has other passwords or settings.
 */
function releases({ comparison, changed, newImages, builds, fromShell }: Changes): boolean {
  const ofFiles = changed.filter((entry) => !fromShell.has(entry.slice(entry.indexOf('=') + 1)));
  if (comparison.kind !== 'same-application' || ofFiles.some(isCredentialEntry)) return false;
  // Each release may have its own branch, but then the script must name the image.
  if (comparison.differences.length > 0)
    return newImages.some((image) => fromShell.has(image) || fromShell.has(image.split(':').at(-1)));
  return ofFiles.length === 0 || builds || newImages.length > 0;
}

function newImagesOf(
  existing: readonly ServiceSpec[],
  { services }: StackPlan,
  names: readonly string[],
): string[] {
  return services.flatMap(({ name, task }) => {
    const deployed = existing.find((one) => one.name === name);
    if (deployed === undefined || !names.includes(name)) return [];
    const { image } = task.container;
    return image === (deployed.labels[STACK_IMAGE_LABEL] ?? deployed.task.container.image) ? [] : image;
  });
}

/** The flags that choose the files of the stack's last `up`, from the working directory. */
function flagsOf(cli: CliEnv, directory: string, deployed: DeployedFrom, here: DeployedFrom): string {
  const root = withoutLinks(checkoutRoot(directory) ?? directory);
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
  here: Omit<Side, 'isFollowed'>,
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
