/** The guard of the verbs that change a deployed project, against another environment's flags, and another application (ADR 174). */
import { firstNames } from '../../../base/counted.ts';
import { hasCode } from '../../../base/errors.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { StackChanges } from '../../../model/stack/api.ts';
import {
  compareSides,
  type Difference,
  programOf,
  verdictOf,
} from '../../../model/stack/environment-guard.ts';
import { DEFAULT_FILES } from '../../../model/stack/file-names.ts';
import type { DeployedFrom } from '../../../model/stack/objects.ts';
import { OVERRIDE_FILES, type Project, type ProjectFlags } from '../../../projects/find.ts';
import { clusterSupports } from '../../../projects/level.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { variableName } from '../../../stacks/plan/credential-marks.ts';
import { checkoutRoot } from '../../checkout-marks.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { chosenName } from '../../flags/inherited.ts';
import { compareValues } from '../follow/replaced-values.ts';
import { changedPasswords } from '../stack/changed-passwords.ts';
import { deployedFromOf, lastingNames } from '../stack/deployed-from.ts';
import { changedOnReturn, formerOriginOf } from '../stack/former-origin.ts';
import { compareByHand, sideOf } from '../stack/guard-by-hand.ts';
import { findStack, guardChange } from '../stack/guard.ts';
import type { Deploying } from '../stack/values-at-stake.ts';
import { planIfLoadable } from './declared.ts';
import { findProject, projectName } from './find-project.ts';

interface Origin extends Pick<DeployedFrom, 'composeFiles' | 'envFiles'> {
  /** The stack may have variables from files whose names it does not know. */
  readonly isPartial?: boolean;
}

/**
 * Throws FAILED_PRECONDITION if `-f` or `--env-file` may mean another stack than the one with the derived name.
 * Resolves to whether it has warned.
 */
export async function guardFiles(cli: CliEnv, api: ApiConnection, command: SwarmdCommand): Promise<boolean> {
  const { file, envFile, volumes } = command.opts<ProjectFlags & { readonly volumes?: boolean }>();
  if (file.length + envFile.length === 0 || chosenName(cli, command) !== undefined) return false;
  const stack = await projectName(cli, command);
  const origin = (await clusterSupports(api, 'stacks')) ? await originOf(api, stack) : undefined;
  if (origin === undefined) return false;
  const project = await findProject(cli, command);
  const { directory } = project.input;
  const other = (given: readonly string[], known?: readonly string[], defaults = known): Difference[] => {
    const names = lastingNames(cli, checkoutRoot(directory) ?? directory, given) ?? [];
    return known === undefined || names.every((name) => (known.length > 0 ? known : defaults)?.includes(name))
      ? []
      : [{ deployed: known.join(' + ') || 'the default files', next: names.join(' + ') }];
  };
  const isDotEnv =
    origin.envFiles?.length === 0 && deployedFromOf(cli, directory, project.files).envFiles?.length === 0;
  const ofFiles = other(file, origin.composeFiles, [...DEFAULT_FILES, ...OVERRIDE_FILES]);
  const ofVariables = isDotEnv ? [] : other(envFile, origin.envFiles);
  if (ofFiles.length + ofVariables.length === 0) return false;
  const existing = (await api.call('service.list', { stack })).map(({ spec }) => spec);
  const plan = await planIfLoadable(project);
  const former = await formerOriginOf(api, stack);
  const changed = [
    ...new Set([
      ...changedEntries(existing, plan).map(variableName),
      ...changedOnReturn(former, existing, plan?.services ?? [], plan?.secrets ?? []),
      ...(await changedPasswords(project, plan?.services ?? [], { services: existing, former })),
    ]),
  ];
  const differences = [...ofFiles, ...(origin.isPartial === true && changed.length === 0 ? [] : ofVariables)];
  const comparison = { differences, kind: 'same-application' } as const;
  const verdict = verdictOf(comparison, changed, false);
  if (verdict === 'deploy') return false;
  const details = changed.length === 0 ? [] : [`  values that differ: ${firstNames(changed)}`];
  await guardChange(cli, { stack, comparison }, details, verdict === 'needs-name' || volumes === true);
  return true;
}

/**
 * For `down -v`. Throws FAILED_PRECONDITION if `up` would need the stack's name. In the stack's own directory, only another
 * application counts, because people reset a project after they switch branches, and with fewer flags than `up` had.
 */
export async function guardVolumes(
  cli: CliEnv,
  api: ApiConnection,
  command: SwarmdCommand,
  { project, plan }: { readonly project: Project; readonly plan: StackPlan },
): Promise<void> {
  if (chosenName(cli, command) !== undefined || !(await clusterSupports(api, 'stacks'))) return;
  const stack = plan.name;
  const view = await findStack(api, stack);
  const former = await formerOriginOf(api, stack);
  const from = deployedFromOf(cli, project.input.directory, project.files);
  const origin: DeployedFrom | undefined = view?.source
    ? { repository: view.source.spec.url }
    : (view?.deployedFrom ?? former);
  if (origin?.directory !== from.directory) await guardAsUp(cli, api, { project, plan }, from);
  if (origin === undefined) return;
  const services =
    former?.services ?? (await api.call('service.list', { stack })).map(({ spec }) => programOf(spec));
  const here = sideOf(cli, { plan, project }, from, origin.repository);
  const deployed = { ...origin, services, isFollowed: false };
  // Scripts remove a project with fewer flags than `up` had, and `guardFiles` has checked those that are given.
  const { composeFiles: _files, envFiles: _variables, shellOnly: _shell, ...unflagged } = here;
  const whole = compareSides(deployed, here);
  const isOther = whole.kind !== 'same-application';
  const comparison = isOther ? whole : compareSides(deployed, unflagged);
  if (isOther || (comparison.differences.length > 0 && here.directory !== origin.directory))
    await guardChange(cli, { stack, comparison }, [], isOther);
}

async function guardAsUp(
  cli: CliEnv,
  api: ApiConnection,
  deploying: Deploying,
  from: DeployedFrom,
): Promise<void> {
  const { plan } = deploying;
  const { contrast } = await compareByHand(cli, api, deploying, from);
  if (contrast === undefined || contrast.comparison.differences.length === 0) return;
  const { comparison } = contrast;
  const replaced = await contrast.replaced(() => changesIfPlannable(api, plan));
  if (verdictOf(comparison, replaced, false) !== 'needs-name') return;
  const details = replaced.length === 0 ? [] : [`  values that differ: ${firstNames(replaced)}`];
  await guardChange(cli, { stack: plan.name, comparison }, details, true);
}

/** Null if the managers would not deploy the files, which must not prevent a removal. */
async function changesIfPlannable(api: ApiConnection, plan: StackPlan): Promise<StackChanges | null> {
  const { toDefinition } = await import('../../../stacks/compose/definition.ts');
  // Only the secrets matter, and a service may lack its image until it is built.
  const definition = toDefinition({ ...plan, services: [] });
  try {
    return await api.call('stack.plan', { stack: plan.name, definition, revision: null, prune: false });
  } catch (error) {
    if (hasCode(error, 'INVALID_ARGUMENT', 'FAILED_PRECONDITION', 'NOT_FOUND', 'COMPOSE')) return null;
    throw error;
  }
}

async function originOf(api: ApiConnection, stack: string): Promise<Origin | undefined> {
  const { source, deployedFrom } = (await findStack(api, stack)) ?? {};
  if (source === undefined && deployedFrom !== undefined) return deployedFrom;
  // After `down`, the values still belong to the data.
  const { followed, valueFiles } = await compareValues(api, stack, {});
  const files = source?.spec ?? followed;
  if (files === undefined) return await formerOriginOf(api, stack);
  const { composeFiles = [], envFiles = [] } = files;
  return {
    composeFiles,
    envFiles: [...envFiles, ...(valueFiles ?? [])],
    isPartial: valueFiles === undefined,
  };
}

/** The variables that have another value in the plan, as `NAME=VALUE`. A release may add or remove a variable. */
export function changedEntries(existing: readonly ServiceSpec[], plan: StackPlan | null): string[] {
  return (plan?.services ?? []).flatMap(({ name, task }) => {
    const deployed = existing.find((one) => one.name === name)?.task.container.env ?? [];
    return task.container.env.filter(
      (entry) => (deployed.find((one) => one.startsWith(`${variableName(entry)}=`)) ?? entry) !== entry,
    );
  });
}
