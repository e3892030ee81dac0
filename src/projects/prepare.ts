/** The steps from a loaded project to services that can be deployed. Every way of deploying takes them (ADR 157). */
import { withPrerequisites } from '../model/stack/dependencies.ts';
import { isOneOff } from '../model/stack/one-off.ts';
import { isReplacedTraefik } from '../model/stack/traefik-labels.ts';
import type { LoadStackInput, StackPlan } from '../stacks/compose/load-stack.ts';
import { heirOf } from '../stacks/plan/renames.ts';
import type { PlannedBackup } from './backup.ts';
import { prepareBinds } from './binds/prepare.ts';
import { warnOfUnshared } from './binds/unshared.ts';
import { buildImages, keepBuiltImages, missingBuilds } from './builds.ts';
import { isOn } from './find.ts';
import { type ProjectPlan, partOf } from './load.ts';
import { withoutAbsentDependencies } from './no-deps.ts';
import { type PlacedPlan, keepWithData } from './place.ts';
import type { Cluster, ProjectPorts } from './ports.ts';

export interface PrepareOptions {
  /** The full names of the services to deploy. By default, all. */
  readonly names?: readonly string[];
  /** False leaves out the services that they depend on. */
  readonly deps?: boolean;
  /** By default `all`. `missing` builds only if an image has never been built. */
  readonly builds?: 'all' | 'missing' | 'none';
  /** Changes nothing, and only warns of what would be refused. The plan may have placeholders for images. */
  readonly dryRun?: boolean;
  /** Changes nothing, but the plan can be applied. */
  readonly readOnly?: boolean;
  readonly backup?: boolean;
  /** The named services get new anonymous volumes. */
  readonly renews?: boolean;
  /** The services that have left the file are removed. */
  readonly prunes?: boolean;
  /** Services that are deployed already stay as they are. */
  readonly sparesDeployed?: boolean;
}

export interface PreparedProject {
  /** The chosen services, with their built images. */
  readonly plan: StackPlan;
  readonly whole: PlacedPlan;
  /** To be taken just before the deployment, because a restore loses what is written after it. */
  readonly backup?: PlannedBackup;
}

export async function prepareProject(
  ports: ProjectPorts,
  loaded: ProjectPlan,
  options: PrepareOptions = {},
): Promise<PreparedProject> {
  const { api } = ports;
  const {
    names = loaded.services.map(({ name }) => name),
    deps = true,
    dryRun = false,
    readOnly = false,
  } = options;
  const builds = readOnly || ports.build === undefined ? 'none' : (options.builds ?? 'all');
  const chosen = deps ? withPrerequisites(loaded.services, names) : names;
  const renewed = options.renews ? names : [];
  const whole: PlacedPlan =
    loaded.manifests === undefined
      ? await keepWithData(ports, loaded, {
          dryRun,
          readOnly,
          builds: builds === 'all',
          chosen,
          renewed,
          prunes: options.prunes === true,
          sparesDeployed: options.sparesDeployed === true,
        })
      : loaded;
  let plan = deps
    ? partOf(whole, withPrerequisites(whole.services, names))
    : await withoutAbsentDependencies(api, partOf(whole, names));
  await warnOfUnshared(ports, whole, plan);
  if (builds === 'none') plan = await keepBuiltImages(api, plan);
  else if (builds === 'all' || (await missingBuilds(api, plan)).length > 0)
    plan = await buildImages(ports, plan, dryRun);
  await prepareBinds(ports, plan, dryRun || readOnly);
  if (options.backup !== true) return { plan, whole };
  const { findUpcoming } = await import('./upcoming-data.ts');
  return { plan, whole, backup: await findUpcoming(ports, plan, whole) };
}

/** What becomes of services that are no longer in the files. `flag` is `--remove-orphans`. */
export function orphanPolicy(
  { environment }: LoadStackInput,
  flag: boolean | undefined,
): 'remove' | 'ignore' | 'warn' {
  const ignores = isOn(environment('COMPOSE_IGNORE_ORPHANS'));
  if (flag ?? (!ignores && isOn(environment('COMPOSE_REMOVE_ORPHANS')))) return 'remove';
  return ignores ? 'ignore' : 'warn';
}

/** @param plan the whole project, as {@link prepareProject} has placed it. */
export async function warnOfOrphans(cluster: Cluster, plan: StackPlan): Promise<void> {
  const known = new Set([...plan.services.map(({ name }) => name), ...plan.disabledServices]);
  const existing = await cluster.api.call('service.list', { stack: plan.name });
  const deployed = existing.map(({ spec }) => spec);
  const orphans = existing
    .filter(({ spec, launch }) => !known.has(spec.name) && launch === undefined && !isOneOff(spec))
    .filter(({ spec }) => !isReplacedTraefik(spec, plan.services) && !heirOf(spec, plan.services, deployed))
    .map(({ spec }) => spec.name);
  if (orphans.length > 0)
    cluster.report('warning', `not in your files: ${orphans.join(', ')}; --remove-orphans removes them`);
}
