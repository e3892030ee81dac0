/**
 * Deploys a stack through the managers: resolves its images, plans, applies that plan and waits.
 *
 * Invariant: once a plan was shown, or named by its digest, no other plan is applied.
 */
import { escapeValue } from '../../../base/control-characters.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { printDiff } from '../../output/diff.ts';
import { toDefinition } from '../../../stacks/compose/definition.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { Service } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { StackChanges, StackTarget } from '../../../model/stack/api.ts';
import { hasPriority } from '../../../model/placement/priority.ts';
import { CONFLICT_RETRIES_MAX } from '../../../presentation/conflict-retry.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printLine, printWarnings, clusterOf } from '../../output/format.ts';
import {
  appliedLines,
  dryRunLines,
  manifestLines,
  victimLines,
  changesService,
} from '../../../presentation/stack-changes.ts';
import { registryAuthFor } from '../../registry-auth.ts';
import type { Deployed } from '../../wait/stack.ts';
import { waitForStack } from './after-deploy.ts';
import type { DeployOptions } from './deploy-options.ts';
import { clusterSupports, requireStacks } from '../../../projects/level.ts';
import { byName, writesOf } from '../../wait/own-deployment.ts';
import { pullAhead } from './pull-ahead.ts';
import { sharedBundles } from '../../../model/stack/sent-files.ts';
import type { ApiCaller } from '../../../projects/ports.ts';
import { targetOf, warnOfDisabled } from '../../../projects/target.ts';

/** Deploys the loaded files and waits as the options say. Resolves to the exit code. */
export async function deployStack(
  cli: CliEnv,
  api: ApiConnection,
  plan: StackPlan,
  options: DeployOptions,
): Promise<number> {
  return await waitForStack(cli, api, await applyStack(cli, api, plan, options), options);
}

/** {@link deployStack} without the wait. Resolves to null in a dry run. */
export async function applyStack(
  cli: CliEnv,
  api: ApiConnection,
  plan: StackPlan,
  options: DeployOptions,
): Promise<Deployed | null> {
  await warnOfDisabled(clusterOf(cli, api), plan);
  if (options.atomic || options.digest !== undefined)
    await requireStacks(api, options.atomic ? '--atomic' : '--plan');
  else if (!(await clusterSupports(api, 'stacks')))
    return await (await import('../../../compat/cli/deploy.ts')).deployCallByCall(cli, api, plan, options);
  const existing = await api.call('service.list', { stack: plan.name });
  const target = await targetOf(clusterOf(cli, api), plan, existing, options);
  return await applyTarget(cli, api, target, { services: plan.services, existing }, options);
}

/** What a deployment of the plan would change. Its images must be resolved. */
export async function plannedChanges(
  api: ApiCaller,
  plan: StackPlan,
  { prune }: DeployOptions,
): Promise<StackChanges['changes']> {
  const target = { stack: plan.name, definition: toDefinition(plan), revision: null, prune };
  return (await api.call('stack.plan', target)).changes;
}

/** Takes the stack to `target`, whose services are `services`, from `existing`. Resolves to null in a dry run. */
export async function applyTarget(
  cli: CliEnv,
  api: ApiConnection,
  target: StackTarget,
  {
    services,
    existing,
  }: { readonly services: readonly ServiceSpec[]; readonly existing: readonly Service[] },
  options: DeployOptions,
): Promise<Deployed | null> {
  const print = (lines: readonly string[]): void => {
    for (const line of lines) printLine(cli, escapeValue(line));
  };
  const showsDiff = options.showDiff === true && !options.quiet;
  if (options.dryRun) {
    const plan = await planTarget(api, target, options);
    warnOfPlan(cli, plan);
    if (options.showDiff === true) printDiff(cli, plan);
    print(await preemptionLines(api, target, services));
    print(
      options.showDiff === true
        ? ['nothing was changed']
        : [...manifestLines(plan, true), ...dryRunLines(plan.changes)],
    );
    return null;
  }
  const earlierTasks =
    options.retry === true && !options.detach && existing.length > 0
      ? await api.call('task.list', { service: null, node: null, stack: target.stack })
      : [];
  const applied = await planAndApply(cli, api, target, services, options);
  const { plan, revision, changes } = applied;
  if (!options.quiet && !showsDiff) print([...manifestLines(plan, false), ...appliedLines(changes)]);
  const changed = changes.filter(changesService);
  // An object of the files may change the service of one that is only stored.
  const reached = plan.manifests === undefined ? [] : changed.filter(({ action }) => action !== 'remove');
  return {
    stack: target.stack,
    services: [...new Set([...services, ...reached].map(({ name }) => name))],
    changed: new Set(changed.map(({ name }) => name)),
    before: byName(existing),
    ...writesOf(applied),
    earlierTasks,
    revision: revision === plan.revision ? null : revision,
    hasSharedBundles: [...services, ...existing.map(({ spec }) => spec)].some(
      ({ task }) => sharedBundles(task).size > 0,
    ),
    hasRoutes:
      services.some(({ routes }) => routes !== undefined) ||
      reached.some(({ fields }) => fields.some(({ path }) => path[0] === 'routes')),
    dependencies: options.retry === true ? services.flatMap(({ dependsOn = [] }) => dependsOn) : [],
    mayWait: plan.manifests !== undefined,
  };
}

/** The tasks that would yield. */
async function preemptionLines(
  api: ApiConnection,
  target: StackTarget,
  services: readonly ServiceSpec[],
): Promise<string[]> {
  if (!services.some(hasPriority)) {
    const others = await api.call('service.list', { stack: null });
    if (!others.some(({ spec }) => hasPriority(spec))) return [];
  }
  return victimLines(await api.call('stack.forecast', target));
}

export function warnOfPlan(cli: CliEnv, { warnings }: StackChanges): void {
  printWarnings(cli, warnings);
}

async function planTarget(
  api: ApiConnection,
  target: StackTarget,
  { digest, check, amend }: DeployOptions,
): Promise<StackChanges> {
  const plan = await api.call('stack.plan', target);
  if (digest !== undefined && digest !== plan.digest) throw planChanged(target.stack);
  check?.(plan);
  return { ...plan, changes: amend?.(plan.changes) ?? plan.changes };
}

function planChanged(stack: string, cause?: unknown): SwarmdError {
  return new SwarmdError(
    'CONFLICT',
    `the plan for stack ${stack} is no longer the one that was shown, so nothing was changed; the stack, the files, the flags or an image differ. Review it again with "swarmd stack diff"`,
    { cause },
  );
}

/** Applies a plan by its digest. One that nobody has seen is made again if the stack changes in between. */
async function planAndApply(
  cli: CliEnv,
  api: ApiConnection,
  target: StackTarget,
  services: readonly ServiceSpec[],
  options: DeployOptions,
): Promise<StackChanges & { readonly plan: StackChanges }> {
  const showsDiff = options.showDiff === true && !options.quiet;
  const withAuths = {
    ...target,
    ...(options.withRegistryAuth ? { registryAuth: registryAuthOf(cli, services) } : {}),
  };
  const request = {
    ...withAuths,
    ...(options.atomic ? { atomicTimeoutMs: options.timeoutMs } : {}),
    ...(options.note === undefined ? {} : { note: options.note }),
  };
  for (let retries = 0; ; retries++) {
    const plan = await planTarget(api, target, options);
    if (retries === 0) warnOfPlan(cli, plan);
    if (showsDiff) printDiff(cli, plan);
    if (options.pullsAhead === true) await pullAhead(cli, api, withAuths, plan, options);
    try {
      const params = { ...request, digest: plan.digest };
      return { ...(await api.call('stack.apply', params)), plan };
    } catch (error) {
      if (!(error instanceof SwarmdError)) throw error;
      if (error.code !== 'CONFLICT') throw withOutcomeHint(error, target.stack);
      if (showsDiff || options.digest !== undefined) throw planChanged(target.stack, error);
      if (retries === CONFLICT_RETRIES_MAX) throw error;
    }
  }
}

/** Says where to look if the call may have been applied although it failed. */
function withOutcomeHint(error: SwarmdError, stack: string): SwarmdError {
  const { code, message, details } = error;
  if (!['OUTCOME_UNKNOWN', 'UNAVAILABLE', 'TIMEOUT', 'CANCELLED'].includes(code)) return error;
  const hint = `The stack was deployed whole or not at all. To see which: swarmd stack history ${stack}`;
  return new SwarmdError(code, `${message}\n${hint}`, { details, cause: error });
}

function registryAuthOf(cli: CliEnv, services: readonly ServiceSpec[]): Record<string, string> {
  return Object.fromEntries(
    services.flatMap(({ name, task }) => {
      const { registryAuth } = registryAuthFor(cli, task.container.image);
      return registryAuth === undefined ? [] : [[name, registryAuth]];
    }),
  );
}
