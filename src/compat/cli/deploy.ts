/**
 * Deploys a stack call by call, for managers that do not store stacks yet: creates its secrets, configs and networks,
 * changes its services in batches, and prunes. It plans with the managers' own planner, but records no revision.
 */
import { escapeValue } from '../../base/control-characters.ts';
import { type ErrorCode, SwarmdError } from '../../base/errors.ts';
import type { Deployed } from '../../cli/wait/stack.ts';
import { toDefinition } from '../../stacks/compose/definition.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import type { DeployedService } from '../../model/api.ts';
import type { Service } from '../../model/objects.ts';
import type { ObjectChange } from '../../model/stack/api.ts';
import type { StackDefinition } from '../../model/stack/definition.ts';
import {
  planPrerequisites,
  planServices,
  type Prerequisites,
  type ServiceChange,
  servicesToPrune,
  undeployable,
} from '../../stacks/plan/diff.ts';
import { serviceFields } from '../../stacks/plan/fields.ts';
import { keepRetries } from '../stacks/earlier-retries.ts';
import { omitNewerSettings } from '../stacks/older-clusters.ts';
import type { IdsByName } from '../../stacks/plan/resolve.ts';
import { CONFLICT_RETRIES_MAX } from '../../presentation/conflict-retry.ts';
import { fetchIds, listConfigs } from '../../cli/connection/lookup.ts';
import type { ApiConnection, CliEnv } from '../../cli/context.ts';
import { warnOfRootProcesses, warnOfLocalVolumes } from '../../projects/spec-warnings.ts';
import { printLine, printWarnings, clusterOf } from '../../cli/output/format.ts';
import { appliedLines, dryRunLines } from '../../presentation/stack-changes.ts';
import { registryAuthFor } from '../../cli/registry-auth.ts';
import type { DeployOptions } from '../../cli/commands/stack/deploy-options.ts';
import { clusterLevel } from '../../projects/level.ts';
import { byName } from '../../cli/wait/own-deployment.ts';
import { chooseVersions, withFormerValues, type StackObject } from './file-versions.ts';

/** Size limit of one batch of service changes; a Raft entry can hold 1.5 times as much. */
const ENTRY_BYTES = 1_000_000;

const REFUSALS: ReadonlySet<ErrorCode> = new Set([
  'INVALID_ARGUMENT',
  'FAILED_PRECONDITION',
  'ALREADY_EXISTS',
  'NOT_FOUND',
  'RESOURCE_EXHAUSTED',
]);

/** Whether a deployment error guarantees that no service was changed. */
export function isRejection(error: unknown): boolean {
  return error instanceof SwarmdError && REFUSALS.has(error.code);
}

interface Job {
  readonly cli: CliEnv;
  readonly api: ApiConnection;
  readonly options: DeployOptions;
}

interface Comparison {
  readonly definition: StackDefinition;
  readonly existing: readonly Service[];
  readonly needed: Prerequisites;
  readonly pruned: readonly Service[];
  readonly superseded: readonly StackObject[];
}

/** Resolves to null in a dry run. Starts over if a concurrent deployment created one of its objects first. */
export async function deployCallByCall(
  cli: CliEnv,
  api: ApiConnection,
  plan: StackPlan,
  options: DeployOptions,
): Promise<Deployed | null> {
  const deployed = await api.call('service.list', { stack: plan.name });
  const { services, warnings, problems } = omitNewerSettings(
    plan.services,
    await clusterLevel(api),
    deployed.map(({ spec }) => spec),
  );
  if (problems.length > 0) throw undeployable(plan.name, problems);
  printWarnings(cli, warnings);
  const job = { cli, api, options };
  for (let retries = 0; ; retries++) {
    try {
      const comparison = await compare(job, toDefinition({ ...plan, services }));
      return await (options.dryRun ? preview : apply)(job, comparison);
    } catch (error) {
      // The object that exists now may be exactly what the plan needs.
      const isConflict = error instanceof SwarmdError && error.code === 'ALREADY_EXISTS';
      if (!isConflict || retries === CONFLICT_RETRIES_MAX) throw error;
    }
  }
}

/** Throws if the stack cannot be deployed. */
async function compare({ cli, api, options }: Job, requested: StackDefinition): Promise<Comparison> {
  const [services, networks, secrets, configs] = await Promise.all([
    api.call('service.list', { stack: null }),
    api.call('network.list', { stack: null }),
    api.call('secret.list', { stack: null }),
    listConfigs(api, null),
  ]);
  const all = { services, networks, secrets, configs };
  const kept = await withFormerValues(api, requested, all);
  const { plan, superseded, problems } = await chooseVersions(api, kept.definition, all);
  const needed = planPrerequisites(plan, all);
  if (needed.problems.length + problems.length > 0)
    throw undeployable(plan.name, [...needed.problems, ...problems]);
  printWarnings(cli, [...kept.warnings, ...needed.notes]);
  await warnOfRootProcesses(clusterOf(cli, api), plan.services);
  await warnOfLocalVolumes(clusterOf(cli, api), 'compose', plan.services, services);
  return {
    definition: {
      ...plan,
      services: await options.withImages(api, keepRetries(plan.services, services), services),
    },
    existing: services,
    needed,
    pruned: options.prune ? servicesToPrune(plan, services) : [],
    superseded: options.prune ? superseded : [],
  };
}

function serviceChanges({ definition, existing }: Comparison, ids: IdsByName): readonly ServiceChange[] {
  const { changes, problems } = planServices(definition, existing, ids);
  if (problems.length > 0) throw undeployable(definition.name, problems);
  return changes;
}

function changeOf(kind: ObjectChange['kind'], action: ObjectChange['action'], name: string): ObjectChange {
  return { kind, action, name, fields: [] };
}

function serviceChangeOf(change: ServiceChange): ObjectChange {
  const { spec } = change;
  if (change.kind !== 'update')
    return changeOf('service', change.kind === 'create' ? 'create' : 'keep', spec.name);
  const { id, spec: before } = change.existing;
  return { ...changeOf('service', 'update', spec.name), id, fields: serviceFields(before, spec) };
}

async function preview({ cli, api }: Job, comparison: Comparison): Promise<null> {
  const { needed, pruned, superseded } = comparison;
  const known = await fetchIds(api);
  const withNew = <Id>(ids: ReadonlyMap<string, Id>, specs: readonly { name: string }[]): Map<string, Id> =>
    new Map([...ids, ...specs.map(({ name }) => [name, 'new' as Id] as const)]);
  const ids = {
    networks: withNew(known.networks, needed.networks),
    secrets: withNew(known.secrets, needed.secrets),
    configs: withNew(known.configs, needed.configs),
  };
  const lines = dryRunLines([
    ...(['secret', 'config', 'network'] as const).flatMap((kind) =>
      needed[`${kind}s`].map(({ name }) => changeOf(kind, 'create', name)),
    ),
    ...pruned.map(({ spec }) => changeOf('service', 'remove', spec.name)),
    ...serviceChanges(comparison, ids).map(serviceChangeOf),
    ...superseded.map(({ kind, name }) => changeOf(kind, 'remove', name)),
  ]);
  for (const line of lines) printLine(cli, escapeValue(line));
  return null;
}

function report({ cli, options }: Job, changes: readonly ObjectChange[]): void {
  if (!options.quiet) for (const line of appliedLines(changes)) printLine(cli, escapeValue(line));
}

async function apply(job: Job, comparison: Comparison): Promise<Deployed> {
  const { api } = job;
  const { definition, existing, needed, pruned, superseded } = comparison;
  const created: StackObject[] = [];
  const add = (kind: StackObject['kind'], { id, spec }: { id: string; spec: { name: string } }): void => {
    created.push({ kind, id, name: spec.name });
    report(job, [changeOf(kind, 'create', spec.name)]);
  };
  try {
    for (const spec of needed.secrets) add('secret', await api.call('secret.create', { spec }));
    for (const spec of needed.configs) add('config', await api.call('config.create', { spec }));
    for (const spec of needed.networks) add('network', await api.call('network.create', { spec }));
    const changes = serviceChanges(comparison, await fetchIds(api));
    for (const [i, batch] of inBatches(changes).entries())
      await deployBatch(job, batch, i === 0 ? pruned : []);
    await removeUnused(job, superseded);
    return {
      stack: definition.name,
      services: changes.map(({ spec }) => spec.name),
      changed: new Set(changes.flatMap(({ kind, spec }) => (kind === 'unchanged' ? [] : spec.name))),
      before: byName(existing),
      revision: null,
    };
  } catch (error) {
    // Secrets and configs are immutable, so leftovers would block the next attempt.
    if (isRejection(error)) await removeUnused(job, created);
    throw error;
  }
}

/** Splits the changes into batches that each fit into one Raft entry. */
function inBatches(changes: readonly ServiceChange[]): ServiceChange[][] {
  const batches: ServiceChange[][] = [[]];
  let left = ENTRY_BYTES;
  for (const change of changes) {
    // Doubled, because a service also stores its previous spec.
    const bytes = change.kind === 'unchanged' ? 0 : 2 * JSON.stringify(change.spec).length;
    if (bytes > left && left < ENTRY_BYTES) {
      batches.push([]);
      left = ENTRY_BYTES;
    }
    batches.at(-1)?.push(change);
    left -= bytes;
  }
  return batches;
}

async function deployBatch(
  job: Job,
  batch: readonly ServiceChange[],
  pruned: readonly Service[],
): Promise<void> {
  const { cli, api, options } = job;
  const services = batch.flatMap((change): DeployedService[] => {
    if (change.kind === 'unchanged') return [];
    const { spec } = change;
    const credentials = options.withRegistryAuth ? registryAuthFor(cli, spec.task.container.image) : {};
    return [
      { spec, specVersion: change.kind === 'create' ? null : change.existing.specVersion, ...credentials },
    ];
  });
  const remove = pruned.map(({ id }) => id);
  if (services.length + remove.length > 0) await api.call('service.deploy', { services, remove });
  report(job, [
    ...pruned.map(({ spec }) => changeOf('service', 'remove', spec.name)),
    ...batch.map(serviceChangeOf),
  ]);
}

/** Removes objects on a best-effort basis; those in use stay. */
async function removeUnused(job: Job, objects: readonly StackObject[]): Promise<void> {
  for (const { kind, id, name } of objects) {
    try {
      await job.api.call(`${kind}.remove`, { ref: id }, { signal: job.cli.interrupt });
      report(job, [changeOf(kind, 'remove', name)]);
    } catch (error) {
      if (!(error instanceof SwarmdError)) throw error;
    }
  }
}
