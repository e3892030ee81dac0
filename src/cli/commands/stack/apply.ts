/** Deploys a stack: creates its secrets, configs and networks, creates and updates its services, and prunes. */
import { type ErrorCode, SwarmdError } from '../../../base/errors.ts';
import type { DeployedService } from '../../../model/api.ts';
import type { Service, UpdateStatus } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import {
  planPrerequisites,
  planServices,
  type Prerequisites,
  type ServiceChange,
  servicesToPrune,
  undeployable,
} from '../../../stack/diff.ts';
import { serviceFields } from '../../../stack/fields.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';
import { toDefinition } from '../../../compose/definition.ts';
import { keyOf } from '../../../compose/field-names.ts';
import type { StackPlan } from '../../../compose/load-stack.ts';
import type { IdsByName } from '../../../stack/resolve.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { chooseVersions, type StackObject, type VersionedPlan } from './file-versions.ts';
import { CONFLICT_RETRIES_MAX } from '../../connection/conflict-retry.ts';
import { fetchIds, listConfigs } from '../../connection/lookup.ts';
import { printError, printLine } from '../../output/format.ts';
import { warnOfRootProcesses } from '../../flags/process.ts';
import { registryAuthFor } from '../../registry-auth.ts';
import { warnOfLocalVolumes } from '../../output/volume-warning.ts';

/** Size limit of one batch of service changes; a Raft entry can hold 1.5 times as much. */
const ENTRY_BYTES = 1_000_000;

export interface DeployOptions {
  readonly prune: boolean;
  readonly quiet: boolean;
  readonly withRegistryAuth: boolean;
  /** Resolves the images of `services`, given the services that exist. */
  readonly withImages: (
    services: readonly ServiceSpec[],
    existing: readonly Service[],
  ) => Promise<readonly ServiceSpec[]>;
}

export interface Deployed {
  /** Names of the services created or changed. */
  readonly changed: ReadonlySet<string>;
  /** Each service's update status before this deployment, by name. */
  readonly before: ReadonlyMap<string, UpdateStatus | undefined>;
}

/** Deploys the plan, and starts over if a concurrent deployment created one of its objects first. */
export async function deployStack(...job: Parameters<typeof deployOnce>): Promise<Deployed> {
  for (let retries = 0; ; retries++) {
    try {
      return await deployOnce(...job);
    } catch (error) {
      // The object that exists now may be exactly what the plan needs.
      const isConflict = error instanceof SwarmdError && error.code === 'ALREADY_EXISTS';
      if (!isConflict || retries === CONFLICT_RETRIES_MAX) throw error;
    }
  }
}

async function deployOnce(
  cli: CliEnv,
  api: ApiConnection,
  requested: StackPlan,
  options: DeployOptions,
): Promise<Deployed> {
  const report: Report = (line) => {
    if (!options.quiet) printLine(cli, line);
  };
  const { plan, services, needed, superseded } = await compare(cli, api, requested);
  const created: StackObject[] = [];
  try {
    await createPrerequisites(cli, api, needed, report, created);
    const changed = await deployServices(cli, api, plan, services, options, report);
    if (options.prune) await removeUnused(cli, api, superseded, report);
    const before = new Map(services.map(({ spec, updateStatus }) => [spec.name, updateStatus]));
    return { changed: new Set(changed), before };
  } catch (error) {
    // Secrets and configs are immutable, so leftovers would block the next attempt.
    if (isRejection(error)) await removeUnused(cli, api, created, report);
    throw error;
  }
}

/** Prints what deploying the plan would create, update and remove; changes nothing. */
export async function previewStack(
  cli: CliEnv,
  api: ApiConnection,
  requested: StackPlan,
  { prune, withImages }: DeployOptions,
): Promise<void> {
  const { plan, services, needed, superseded } = await compare(cli, api, requested);
  const named = { ...plan, services: await withImages(plan.services, services) };
  const { changes, problems } = planServices(
    named,
    services,
    withPlaceholderIds(await fetchIds(cli, api), needed),
  );
  throwIfProblems(plan, problems);
  const created = (['secrets', 'configs', 'networks'] as const).flatMap((kinds) =>
    needed[kinds].map(({ name }) => `Would create ${kinds.slice(0, -1)} ${name}`),
  );
  const removed = prune ? servicesToPrune(plan, services) : [];
  for (const line of [
    ...created,
    ...removed.map(({ spec }) => `Would remove service ${spec.name}`),
    ...changes.map(previewLine),
    ...(prune ? superseded : []).map(({ kind, name }) => `Would remove ${kind} ${name}`),
    'nothing was changed',
  ])
    printLine(cli, line);
}

function previewLine(change: ServiceChange): string {
  const { name } = change.spec;
  if (change.kind === 'unchanged') return `Service ${name} is up to date`;
  if (change.kind === 'create') return `Would create service ${name}`;
  const keys = serviceFields(change.existing.spec, change.spec).map(({ path }) => keyOf(path.join('.')));
  return `Would update service ${name}: ${[...new Set(keys)].toSorted().join(', ')}`;
}

/** Adds a placeholder id for each object that has yet to be created. */
function withPlaceholderIds(ids: IdsByName, needed: Prerequisites): IdsByName {
  const add = <Id extends string>(
    known: ReadonlyMap<string, Id>,
    specs: readonly { readonly name: string }[],
  ): ReadonlyMap<string, Id> => new Map([...known, ...specs.map(({ name }) => [name, 'new' as Id] as const)]);
  return {
    networks: add(ids.networks, needed.networks),
    secrets: add(ids.secrets, needed.secrets),
    configs: add(ids.configs, needed.configs),
  };
}

/**
 * Compares the plan with the cluster: the existing services and the objects to create. Throws if it cannot be deployed.
 */
async function compare(
  cli: CliEnv,
  api: ApiConnection,
  requested: StackPlan,
): Promise<
  Omit<VersionedPlan, 'problems'> & { readonly services: readonly Service[]; readonly needed: Prerequisites }
> {
  const call = { signal: cli.interrupt };
  const [services, networks, secrets, configs] = await Promise.all([
    api.call('service.list', { stack: null }, call),
    api.call('network.list', { stack: null }, call),
    api.call('secret.list', { stack: null }, call),
    listConfigs(api, null, cli.interrupt),
  ]);
  const existing = { services, networks, secrets, configs };
  const { plan, superseded, problems } = await chooseVersions(
    api,
    toDefinition(requested),
    existing,
    cli.interrupt,
  );
  const needed = planPrerequisites(plan, existing);
  throwIfProblems(plan, [...needed.problems, ...problems]);
  for (const note of needed.notes) printError(cli, `warning: ${note}`);
  await warnOfRootProcesses(cli, api, plan.services);
  warnOfLocalVolumes(cli, 'compose', plan.services, services);
  return { plan, superseded, services, needed };
}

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

type Report = (line: string) => void;

/** Creates the secrets, configs and networks that the services need, and appends each to `created`. */
async function createPrerequisites(
  cli: CliEnv,
  api: ApiConnection,
  needed: Prerequisites,
  report: Report,
  created: StackObject[],
): Promise<void> {
  const call = { signal: cli.interrupt };
  const add = async (
    kind: StackObject['kind'],
    name: string,
    work: () => Promise<{ id: string }>,
  ): Promise<void> => {
    created.push({ kind, name, id: (await work()).id });
    report(`Creating ${kind} ${name}`);
  };
  for (const spec of needed.secrets)
    await add('secret', spec.name, () => api.call('secret.create', { spec }, call));
  for (const spec of needed.configs)
    await add('config', spec.name, () => api.call('config.create', { spec }, call));
  for (const spec of needed.networks)
    await add('network', spec.name, () => api.call('network.create', { spec }, call));
}

/** Removes objects on a best-effort basis; those in use stay. */
async function removeUnused(
  cli: CliEnv,
  api: ApiConnection,
  objects: readonly StackObject[],
  report: Report,
): Promise<void> {
  for (const { kind, id, name } of objects) {
    try {
      await api.call(`${kind}.remove`, { ref: id }, { signal: cli.interrupt });
      report(`Removing ${kind} ${name}`);
    } catch (error) {
      if (!(error instanceof SwarmdError)) throw error;
    }
  }
}

/**
 * Creates, updates and prunes services in atomic batches, and prints each batch after it is accepted. Returns the names
 * of the services created or updated.
 */
async function deployServices(
  cli: CliEnv,
  api: ApiConnection,
  plan: StackDefinition,
  services: readonly Service[],
  options: DeployOptions,
  report: Report,
): Promise<readonly string[]> {
  const call = { signal: cli.interrupt };
  const named = { ...plan, services: await options.withImages(plan.services, services) };
  const { changes, problems } = planServices(named, services, await fetchIds(cli, api));
  throwIfProblems(plan, problems);
  const removed = options.prune ? servicesToPrune(plan, services) : [];
  const steps = changes.map((change) => stepOf(cli, change, options.withRegistryAuth));
  for (const [i, batch] of inBatches(steps).entries()) {
    const leaving = i === 0 ? removed : [];
    const requests = batch.flatMap(({ request }) => request ?? []);
    const remove = leaving.map(({ id }) => id);
    if (requests.length + remove.length > 0)
      await api.call('service.deploy', { services: requests, remove }, call);
    for (const { spec } of leaving) report(`Removing service ${spec.name}`);
    for (const { line } of batch) report(line);
  }
  return steps.flatMap(({ request }) => request?.spec.name ?? []);
}

/** The request for one service, null if it is up to date, and the line to print. */
interface Step {
  readonly request: DeployedService | null;
  readonly line: string;
}

function stepOf(cli: CliEnv, change: ServiceChange, withRegistryAuth: boolean): Step {
  const { spec } = change;
  if (change.kind === 'unchanged') return { request: null, line: `Service ${spec.name} is up to date` };
  const credentials = withRegistryAuth ? registryAuthFor(cli, spec.task.container.image) : {};
  if (change.kind === 'create')
    return { request: { spec, specVersion: null, ...credentials }, line: `Creating service ${spec.name}` };
  const { id, specVersion } = change.existing;
  return {
    request: { spec, specVersion, ...credentials },
    line: `Updating service ${spec.name} (id: ${id})`,
  };
}

/** Splits the steps into batches that each fit into one Raft entry. */
function inBatches(steps: readonly Step[]): Step[][] {
  const batches: Step[][] = [[]];
  let left = ENTRY_BYTES;
  for (const step of steps) {
    // Doubled, because a service also stores its previous spec.
    const bytes = step.request === null ? 0 : 2 * JSON.stringify(step.request).length;
    if (bytes > left && left < ENTRY_BYTES) {
      batches.push([]);
      left = ENTRY_BYTES;
    }
    batches.at(-1)?.push(step);
    left -= bytes;
  }
  return batches;
}

function throwIfProblems(plan: StackDefinition, problems: readonly string[]): void {
  if (problems.length > 0) throw undeployable(plan.name, problems);
}
