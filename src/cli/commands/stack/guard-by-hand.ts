/** The guard of `up`, `run` and `stack deploy` against replacing another environment or application (ADR 174). */
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { LEVEL_0_4, LEVEL_0_5, STACKS_LEVEL } from '../../../base/feature-level.ts';
import { NO_DOT_ENV, type ValueFile, VALUES_BYTES_MAX } from '../../../model/follow/values.ts';
import type { Service } from '../../../model/objects.ts';
import { containersOf } from '../../../model/pod.ts';
import type { StackChanges } from '../../../model/stack/api.ts';
import {
  compareSides,
  followedSide,
  lostVariables,
  MISSING_DOT_ENV,
  programOf,
  type Side,
} from '../../../model/stack/environment-guard.ts';
import type { DeployedFrom } from '../../../model/stack/objects.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import type { Project } from '../../../projects/find.ts';
import { clusterLevel } from '../../../projects/level.ts';
import type { Planner } from '../../../projects/ports.ts';
import { targetOf } from '../../../projects/target.ts';
import type { LoadStackInput, StackPlan } from '../../../stacks/compose/load-stack.ts';
import { isCredentialName } from '../../../stacks/plan/fields.ts';
import { checkoutRoot } from '../../checkout-marks.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { findCheckout } from '../follow/checkout.ts';
import { readValueFile } from '../follow/given-values.ts';
import { compareValues, keptNames } from '../follow/replaced-values.ts';
import type { DeployOptions } from './deploy-options.ts';
import { deployedFromOf } from './deployed-from.ts';
import { shellOnlyOf, withDotEnv } from './dot-env.ts';
import { changedOnReturn, formerOriginOf } from './former-origin.ts';
import { findStack, guardDeployment, type Intent } from './guard.ts';

interface ByHand extends Intent {
  readonly plan: StackPlan;
  /** Absent for `stack deploy`, which is guarded only if the stack follows a repository. */
  readonly project?: Project;
  /** Whether it leaves this deployed service as it is. The stack then still comes from where it did. */
  readonly spares?: (service: string) => boolean;
  readonly planner: Planner;
  /** The plan as a dry run prepares it. */
  readonly prepare: (planner: Planner) => Promise<StackPlan>;
}

/** Resolves to the options with which the stack remembers where this deployment came from. */
export async function guardByHand(
  cli: CliEnv,
  api: ApiConnection,
  byHand: ByHand,
  options: DeployOptions,
): Promise<Pick<DeployOptions, 'deployedFrom'>> {
  const { plan, project } = byHand;
  const level = await clusterLevel(api);
  if (level < STACKS_LEVEL) return {};
  const from = project && deployedFromOf(cli, project.input.directory, project.files);
  const view = await findStack(api, plan.name);
  const existing = await api.call('service.list', { stack: plan.name });
  const specs = existing.flatMap(({ spec }) => (isOneOff(spec) ? [] : spec));
  const former = project && (await formerOriginOf(api, plan.name));
  const { source, deployedFrom = former } = view ?? {};
  // A script that names the stack may replace `.env` with its shell's variables.
  const earlier = byHand.isNamed ? [] : deployedFrom?.dotEnv;
  const remembered =
    project && from && level >= LEVEL_0_5
      ? { deployedFrom: await withDotEnv(cli, from, project, earlier) }
      : {};
  const deployed: Side | undefined = source
    ? followedSide(source.spec)
    : project && deployedFrom && { ...deployedFrom, isFollowed: false };
  if (deployed === undefined || (specs.length === 0 && (source ?? former) === undefined)) return remembered;
  const next = sideOf(cli, byHand, from, source?.spec.url ?? former?.repository);
  const comparison = compareSides(
    { ...deployed, services: former?.services ?? specs.map((spec) => programOf(spec)) },
    next,
  );
  const shellStandsIn = comparison.differences.length === 0 && deployed.dotEnv && next.shellOnly;
  const planner = { ...byHand.planner, report: () => {} };
  await guardDeployment(
    cli,
    {
      ...byHand,
      stack: plan.name,
      comparison,
      ...(shellStandsIn && {
        comparison: { ...comparison, differences: [MISSING_DOT_ENV] },
        isAboutValues: true,
      }),
      showsDiff: options.showDiff === true,
      preview: async () =>
        api.call('stack.plan', await targetOf(planner, await byHand.prepare(planner), existing, options)),
      replaced: async (preview) =>
        source?.spec.project !== undefined && level >= LEVEL_0_4
          ? await keptOtherwise(cli, api, plan.name, project?.input)
          : [
              ...new Set([
                ...lostVariables(deployed, next).filter(isCredentialName),
                ...changedOnReturn(former, specs, plan.services),
                ...(specs.length === 0 ? [] : changedCredentials(await preview(), plan, existing)),
              ]),
            ],
    },
    options,
  );
  return existing.some(({ spec }) => byHand.spares?.(spec.name) === true) ? {} : remembered;
}

/** What the files would deploy. `followed` is the URL of the stack's repository. */
export function sideOf(
  cli: CliEnv,
  { plan, project }: Pick<ByHand, 'plan' | 'project'>,
  from: DeployedFrom = {},
  followed?: string,
): Side {
  const isCheckout = project && followed && findCheckout({ ...cli, cwd: project.input.directory }, followed);
  const built = new Set(plan.builds.map(({ service }) => service));
  return {
    ...from,
    ...(project && shellOnlyOf(cli, project)),
    isFollowed: false,
    // It may have that repository under any remote.
    ...(isCheckout && { repository: followed }),
    // Without git, the same `name` in two files says more than their images do.
    ...((from.repository !== undefined || plan.name === project?.input.fallbackName) && {
      services: plan.services.map((spec) => programOf(spec, built.has(spec.name))),
    }),
  };
}

/** The values of a followed stack that this machine lacks, or has with another content. */
async function keptOtherwise(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  input: LoadStackInput | undefined,
): Promise<readonly string[]> {
  const kept = await keptNames(api, stack);
  const variables = kept.variables
    .filter((name) => name !== NO_DOT_ENV)
    .map((name) => [name, input?.environment(name) ?? null] as const);
  const root = input && (checkoutRoot(input.directory) ?? input.directory);
  const files = new Map<string, ValueFile | null>();
  for (const path of kept.files) {
    const file = root === undefined ? '' : join(root, path);
    const isHere = existsSync(file) && statSync(file).isFile() && statSync(file).size <= VALUES_BYTES_MAX;
    files.set(path, isHere ? await readValueFile(cli, file) : null);
  }
  const change = { variables: Object.fromEntries(variables), files: Object.fromEntries(files) };
  return (await compareValues(api, stack, change)).replaced;
}

/** A stack that keeps no values has its passwords in its services' variables, and in the secrets of its files. */
function changedCredentials(
  planned: StackChanges | null,
  { secrets }: StackPlan,
  existing: readonly Service[],
): string[] {
  const hasVariable = (service: string, name: string): boolean =>
    existing
      .filter(({ spec }) => spec.name === service)
      .flatMap(({ spec }) => containersOf(spec.task).flatMap(({ env }) => env))
      .some((entry) => entry.startsWith(`${name}=`));
  return (planned?.changes ?? []).flatMap(({ kind, name, fields }) =>
    fields.flatMap(({ path, masked }) => {
      if (masked !== true) return [];
      if (kind === 'secret') return secrets.flatMap((one) => (name.startsWith(one.name) ? one.name : []));
      const variable = path.at(-1) ?? '';
      return path.at(-2) === 'env' && hasVariable(name, variable) ? variable : [];
    }),
  );
}
