/** Waits for a deployment: chooses the services to wait for, and how long each is monitored. */
import { escapeValue } from '../../base/control-characters.ts';
import type { Task } from '../../model/objects.ts';
import type { ServiceDependency } from '../../model/stack/dependencies.ts';
import { spares } from '../../model/status/dependency-status.ts';
import { awaitsRestart } from '../../model/status/restarts.ts';
import { hasEnded, hasFailed, isLive } from '../../model/task-state.ts';
import type { TargetOptions } from '../../projects/target.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { printError } from '../output/format.ts';
import { FailureOutput } from './failure-output.ts';
import { reportOutcomes, type ServiceOutcome, superseded } from './outcome.ts';
import { byName, type StackWrites, type SupersededCheck, supersededCheck } from './own-deployment.ts';
import { readStack, type ServiceState, stackReader } from './read.ts';
import { waitForServices } from './services.ts';

/** How long an unchanged service is monitored, so that a crash loop is noticed. */
const STEADY_MS = 5_000;

export interface Deployed extends StackWrites {
  /** Names of the services to wait for. */
  readonly services: readonly string[];
  /** Names of the services created, changed or removed. */
  readonly changed: ReadonlySet<string>;
  /** A project's tasks before the command. */
  readonly earlierTasks?: readonly Task[];
  /** The revision that the deployment made; null if it made none. */
  readonly revision: number | null;
  /** Whether a service of the stack has a route. */
  readonly hasRoutes?: boolean;
  readonly hasSharedBundles?: boolean;
  /** Whether its services may wait for objects that are not stored yet. */
  readonly mayWait?: boolean;
  /** The command has started all `services`, also those that it has not changed. */
  readonly restartsAll?: boolean;
  /** What the deployed services of a project depend on. */
  readonly dependencies?: readonly ServiceDependency[];
}

export interface StackWaitOptions extends Pick<TargetOptions, 'retry'> {
  readonly quiet: boolean;
  /** A service that is rolled back while the command waits counts as a failure. */
  readonly strict: boolean;
  readonly timeoutMs: number;
  /** Replaces the services' monitor period. */
  readonly monitorMs?: number;
}

/** Resolves to the exit code. */
export async function waitForDeployed(
  cli: CliEnv,
  api: ApiConnection,
  deployed: Deployed,
  options: StackWaitOptions,
): Promise<number> {
  if (deployed.mayWait === true && (await reportWaiting(cli, api, deployed))) return 1;
  const isSuperseded = supersededCheck(api, deployed);
  const results = await watchDeployed(cli, api, deployed, options, { isSuperseded });
  const isUp = results.every(({ outcome }) => outcome.kind === 'converged');
  const services = isUp && options.retry === true ? await unsettled(api, deployed) : [];
  const again = await watchDeployed(cli, api, { ...deployed, services }, options, { isSuperseded });
  const both = [...results, ...again];
  const all = both.length > 1 ? await recheck(cli, api, deployed, both, isSuperseded) : both;
  return reportOutcomes(
    cli,
    deployed.stack,
    options.strict ? all : warnOfOptional(cli, deployed, all),
    options.strict,
  );
}

/** Another command may have changed a service that had come up, while this one waited for the others. */
export async function recheck(
  cli: CliEnv,
  api: ApiConnection,
  { stack }: Deployed,
  results: readonly ServiceOutcome[],
  isSuperseded: SupersededCheck,
): Promise<readonly ServiceOutcome[]> {
  if (cli.interrupt.aborted || results.some(({ outcome }) => outcome.kind === 'superseded')) return results;
  const services = byName(await api.call('service.list', { stack }));
  return await Promise.all(
    results.map(async ({ ref, outcome }) => {
      const now = outcome.kind === 'converged' ? services.get(ref) : undefined;
      return { ref, outcome: now !== undefined && (await isSuperseded(now)) ? superseded(ref) : outcome };
    }),
  );
}

/** The failure of a dependency that no service requires is only a warning. Returns the other results. */
function warnOfOptional(
  cli: CliEnv,
  { stack, dependencies = [] }: Deployed,
  results: readonly ServiceOutcome[],
): ServiceOutcome[] {
  const uses = Map.groupBy(dependencies, ({ service }) => service);
  return results.filter(({ ref, outcome }) => {
    const isOptional = uses.get(ref)?.every(({ required }) => !required) === true;
    if (!isOptional || (outcome.kind !== 'failing' && outcome.kind !== 'paused')) return true;
    const key = ref.slice(stack.length + 1);
    printError(cli, escapeValue(`warning: optional dependency "${key}" failed to start: ${outcome.message}`));
    return false;
  });
}

/** Resolves to whether a service lacks an object, which only another deployment can bring. */
async function reportWaiting(
  cli: CliEnv,
  api: ApiConnection,
  { stack, services }: Deployed,
): Promise<boolean> {
  const waiting = (await api.call('service.list', { stack })).filter(
    ({ spec, pendingDelete }) =>
      !pendingDelete && spec.task.waitsFor !== undefined && services.includes(spec.name),
  );
  for (const { spec } of waiting)
    printError(
      cli,
      escapeValue(`Error: service ${spec.name} ${spec.task.waitsFor}, and starts once that is deployed`),
    );
  return waiting.length > 0;
}

/** What is left to wait for once the deployed services have come up. */
async function unsettled(api: ApiConnection, { stack, services, changed }: Deployed): Promise<string[]> {
  const states = await readStack(api, stack);
  const followers = restartedWith(states, changed).filter((name) => !services.includes(name));
  return [...failedMeanwhile(states, services), ...followers];
}

/** The active services that `restart: true` in `depends_on` restarts after `changed`, also indirectly. */
export function restartedWith(
  states: ReadonlyMap<string, ServiceState>,
  changed: ReadonlySet<string>,
): string[] {
  const names = new Set(changed);
  const isSpared = (name: string): boolean =>
    changed.values().some((one) => spares(states.get(one)?.service, name));
  for (const cause of names)
    for (const [name, { service, tasks }] of states)
      if (
        service.spec.dependsOn?.some((one) => one.restart && one.service === cause) &&
        tasks.some(isLive) &&
        !isSpared(name)
      )
        names.add(name);
  return [...names.difference(changed)];
}

/** The services that had come up, and lost a task while the command waited for the others. */
function failedMeanwhile(states: ReadonlyMap<string, ServiceState>, services: readonly string[]): string[] {
  return services.filter((name) => {
    const { service, tasks = [] } = states.get(name) ?? {};
    if (service?.spec.schedule !== undefined) return false;
    const { running = 0, desired = 0 } = service?.taskCounts ?? {};
    const last = tasks
      .filter(hasEnded)
      .toSorted((a, b) => a.meta.createdAt - b.meta.createdAt)
      .at(-1);
    const isRestarting = tasks.some(({ status }) => awaitsRestart(status));
    return running < desired && (isRestarting || (last !== undefined && hasFailed(last)));
  });
}

interface Watchers {
  readonly isAccepted?: () => boolean;
  readonly isSuperseded?: SupersededCheck;
  readonly outputs?: ReadonlyMap<string, FailureOutput>;
}

export function watchDeployed(
  cli: CliEnv,
  api: ApiConnection,
  { stack, services, changed, before, dependencies = [], restartsAll = false }: Deployed,
  { quiet, timeoutMs, retry, monitorMs = STEADY_MS }: StackWaitOptions,
  { isAccepted, isSuperseded, outputs }: Watchers,
): Promise<readonly ServiceOutcome[]> {
  const read = stackReader(api, stack);
  return waitForServices(cli, api, services, (name) => {
    const watchMaxMs = changed.has(name) ? Infinity : Math.min(STEADY_MS, monitorMs);
    const provenAfterMs = retry === true && !changed.has(name) ? STEADY_MS : undefined;
    const output = outputs?.get(name) ?? new FailureOutput(cli, api);
    return {
      quiet,
      watchMaxMs,
      provenAfterMs,
      announcesStart: retry === true && changed.has(name),
      output,
      timeoutMs,
      isAccepted,
      isSuperseded,
      before: before.get(name)?.updateStatus,
      versionBefore: before.get(name)?.specVersion,
      isUntouched: !restartsAll && !changed.has(name),
      isHealthAwaited: dependencies.some((one) => one.service === name && one.condition === 'healthy'),
      read,
    };
  });
}
