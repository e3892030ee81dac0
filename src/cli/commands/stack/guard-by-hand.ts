/** The guard of `up`, `run` and `stack deploy` against replacing another environment or application (ADR 174). */
import { supports } from '../../../base/feature-level.ts';
import type { Service } from '../../../model/objects.ts';
import {
  compareSides,
  type Comparison,
  followedSide,
  OTHER_DIRECTORY,
  programOf,
  type Side,
} from '../../../model/stack/environment-guard.ts';
import type { DeployedFrom } from '../../../model/stack/objects.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { clusterLevel } from '../../../projects/level.ts';
import type { ProjectPorts } from '../../../projects/ports.ts';
import { targetOf } from '../../../projects/target.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { findCheckout } from '../follow/checkout.ts';
import type { DeployOptions } from './deploy-options.ts';
import { deployedFromOf } from './deployed-from.ts';
import { shellOnlyOf, withVariables } from './dot-env.ts';
import { asCheckout, formerlyFollowed, formerOriginOf } from './former-origin.ts';
import { findStack, guardDeployment, type Intent } from './guard.ts';
import { type Deploying, type Replaced, type Stakes, valuesAtStake } from './values-at-stake.ts';

interface ByHand extends Intent, Deploying {
  readonly ports: ProjectPorts;
  /** The plan as a dry run prepares it. */
  readonly prepare: (ports: ProjectPorts) => Promise<StackPlan>;
}

/** How a deployment by hand differs from the stack. */
interface Contrast {
  readonly comparison: Comparison;
  /** The differences count only if values would be replaced. */
  readonly isAboutValues: boolean;
  readonly replaced: Replaced;
}

interface Findings {
  /** Absent if there is nothing to compare with. */
  readonly contrast?: Contrast;
  readonly existing: readonly Service[];
  /** Where the stack's last deployment by hand came from. */
  readonly deployedFrom: DeployedFrom | undefined;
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
  if (!supports(level, 'stacks')) return {};
  const from = project && deployedFromOf(cli, project.input.directory, project.files);
  const { contrast, existing, deployedFrom } = await compareByHand(cli, api, byHand, from);
  // A script that names the stack may replace `.env` with its shell's variables.
  const ofDotEnv = byHand.isNamed ? [] : deployedFrom?.dotEnv;
  const remembered =
    project && from && supports(level, 'stackOrigins')
      ? { deployedFrom: await withVariables(cli, from, project, ofDotEnv) }
      : {};
  if (contrast === undefined) return remembered;
  const ports = { ...byHand.ports, report: () => {} };
  await guardDeployment(
    cli,
    {
      ...byHand,
      ...contrast,
      stack: plan.name,
      showsDiff: options.showDiff === true,
      preview: async () =>
        api.call('stack.plan', await targetOf(ports, await byHand.prepare(ports), existing, options)),
    },
    options,
  );
  return existing.some(({ spec }) => byHand.spares?.(spec.name, true) === true) ? {} : remembered;
}

/** Compares the files, which come `from` this machine, with the stack's origin. */
export async function compareByHand(
  cli: CliEnv,
  api: ApiConnection,
  deploying: Deploying,
  from: DeployedFrom | undefined,
): Promise<Findings> {
  const { plan, project } = deploying;
  const level = await clusterLevel(api);
  const view = await findStack(api, plan.name);
  const existing = await api.call('service.list', { stack: plan.name });
  const specs = existing.flatMap(({ spec }) => (isOneOff(spec) ? [] : spec));
  const former = project && (await formerOriginOf(api, plan.name));
  const { source, deployedFrom = former } = view ?? {};
  const hasOrigin = (source ?? view?.deployedFrom) !== undefined;
  const followed =
    from && !hasOrigin && supports(level, 'stackOrigins')
      ? await formerlyFollowed(api, plan.name, former)
      : undefined;
  const origin = from && followed ? { ...former, ...asCheckout(followed, from) } : deployedFrom;
  const isOfStackDeploy = specs.length > 0 && specs.every((spec) => !traitsOf(spec).isDeployedByUp);
  const deployed: Side | undefined = source
    ? followedSide(source.spec)
    : project && (origin || isOfStackDeploy)
      ? { ...origin, isFollowed: false }
      : undefined;
  if (deployed === undefined || (specs.length === 0 && (source ?? former ?? followed) === undefined))
    return { existing, deployedFrom };
  const next = sideOf(cli, deploying, from, source?.spec.url ?? former?.repository);
  const services = former?.services ?? specs.map((spec) => programOf(spec));
  const compared = compareSides({ ...deployed, services }, next);
  // `stack deploy` leaves no origin, so only the services can tell another application.
  if ((source ?? origin) === undefined && compared.kind === 'same-application')
    return { existing, deployedFrom };
  const keepsValues =
    followed !== undefined || (source?.spec.project !== undefined && supports(level, 'followedProjects'));
  const stakes = await valuesAtStake(cli, api, deploying, { deployed, next, existing, former, keepsValues });
  return { existing, deployedFrom, contrast: contrastOf(compared, stakes) };
}

function contrastOf({ differences, kind }: Comparison, stakes: Stakes): Contrast {
  const shown = [...differences, ...stakes.differences];
  const { doubts, replaced, replacedByClone } = stakes;
  if (shown.length > 0) return { comparison: { kind, differences: shown }, isAboutValues: false, replaced };
  return doubts.length === 0 && replacedByClone
    ? { comparison: { kind, differences: [OTHER_DIRECTORY] }, isAboutValues: true, replaced: replacedByClone }
    : { comparison: { kind, differences: doubts.slice(0, 1) }, isAboutValues: true, replaced };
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
