/** Waits for the services of a deployed stack and, for `--atomic`, for the managers' verdict. */
import { sleep } from '../../../base/clock.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { SwarmdError } from '../../../base/errors.ts';
import type { Task } from '../../../model/objects.ts';
import type { AtomicDeployment } from '../../../model/stack/objects.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError, printLine, printQuoted } from '../../output/format.ts';
import { reportRoutes } from '../../output/routes.ts';
import { awaitsRestart } from '../../../model/status/restarts.ts';
import type { ServiceDependency } from '../../../model/stack/dependencies.ts';
import {
  POLL_MS,
  reportOutcome,
  type ServiceOutcome,
  type ServiceState,
  superseded,
  waitForServices,
} from '../../wait.ts';
import type { DeployOptions } from './deploy-options.ts';
import { withSignal } from '../../connection/host.ts';
import { FailureOutput } from '../../wait/failure-output.ts';
import { hasEnded, hasFailed, isLive } from '../../../model/task-state.ts';
import { spares } from '../../../model/status/dependency-status.ts';
import { isFrozen, requireUnpaused } from './paused.ts';
import { warnOfOtherFiles } from './other-files.ts';
import { supersededText } from '../../wait/own-change.ts';
import { byName, type StackWrites, type SupersededCheck, supersededCheck } from '../../wait/own-deployment.ts';
import { reportTaskWarnings } from './task-warnings.ts';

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

/** Waits unless the options say not to, or nothing was deployed. Resolves to the exit code. */
export async function waitForStack(
  cli: CliEnv,
  api: ApiConnection,
  deployed: Deployed | null,
  options: DeployOptions,
): Promise<number> {
  if (deployed === null) return 0;
  options.onWritten?.(deployed);
  const hasPaused = options.retry === true && (await checkPauses(api, deployed, deployed.changed));
  const exitCode = options.detach ? 0 : await waitForOutcome(cli, api, deployed, options);
  if (hasPaused && exitCode === 0 && !options.detach && !cli.interrupt.aborted)
    await checkPauses(api, deployed, new Set());
  if (deployed.hasSharedBundles === true || (!options.detach && options.retry === true))
    await reportTaskWarnings(cli, api, deployed, options.detach ? deployed.changed : undefined);
  if (deployed.hasSharedBundles === true && !cli.interrupt.aborted) {
    const services = await api.call('service.list', { stack: deployed.stack });
    const specs = services.flatMap(({ spec, pendingDelete }) => (pendingDelete ? [] : spec));
    const updated = specs.filter(({ name }) => deployed.services.includes(name));
    warnOfOtherFiles(cli, updated, specs);
  }
  if (deployed.hasRoutes === true) await reportRoutes(cli, api, { stack: deployed.stack }, options.quiet);
  return exitCode;
}

/** Throws for a paused container, unless the updates of `changing` may end it. Resolves to whether one is paused. */
async function checkPauses(
  api: ApiConnection,
  { stack, services }: Deployed,
  changing: ReadonlySet<string>,
): Promise<boolean> {
  const tasks = await api.call('task.list', { service: null, node: null, stack });
  if (!tasks.some(isFrozen)) return false;
  const ending = changing.union(new Set(restartedWith(await readStack(api, stack), changing)));
  requireUnpaused(
    stack,
    services.filter((name) => !ending.has(name)),
    tasks,
  );
  return true;
}

async function waitForOutcome(
  cli: CliEnv,
  api: ApiConnection,
  deployed: Deployed,
  options: DeployOptions,
): Promise<number> {
  const revision = options.atomic ? await watchedRevision(api, deployed) : null;
  if (revision !== null) return await waitForAtomic(cli, api, { ...deployed, revision }, options);
  if (deployed.mayWait === true && (await reportWaiting(cli, api, deployed))) return 1;
  const isSuperseded = supersededCheck(api, deployed);
  const results = await watch(cli, api, deployed, options, { isSuperseded });
  const isUp = results.every(({ outcome }) => outcome.kind === 'converged');
  const services = isUp && options.retry === true ? await unsettled(api, deployed) : [];
  const again = await watch(cli, api, { ...deployed, services }, options, { isSuperseded });
  const both = [...results, ...again];
  const all = both.length > 1 ? await recheck(cli, api, deployed, both, isSuperseded) : both;
  return report(
    cli,
    deployed.stack,
    options.strict ? all : warnOfOptional(cli, deployed, all),
    options.strict,
  );
}

/** Another command may have changed a service that had come up, while this one waited for the others. */
async function recheck(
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

/** The revision that the managers watch. A command that changed nothing joins the watch of an interrupted one. */
async function watchedRevision(api: ApiConnection, deployed: Deployed): Promise<number | null> {
  if (deployed.changed.size > 0) return deployed.revision;
  const { atomic } = await api.call('stack.inspect', { stack: deployed.stack });
  return atomic?.state === 'watching' ? atomic.revision : null;
}

interface Watchers {
  readonly isAccepted?: () => boolean;
  readonly isSuperseded?: SupersededCheck;
  readonly outputs?: ReadonlyMap<string, FailureOutput>;
}

function watch(
  cli: CliEnv,
  api: ApiConnection,
  { stack, services, changed, before, dependencies = [], restartsAll = false }: Deployed,
  { quiet, strict, timeoutMs, retry, monitorMs = STEADY_MS }: DeployOptions,
  { isAccepted, isSuperseded, outputs }: Watchers,
): Promise<readonly ServiceOutcome[]> {
  const read = stackReader(api, stack);
  return waitForServices(cli, api, services, (name) => {
    const watchMaxMs = changed.has(name) ? Infinity : Math.min(STEADY_MS, monitorMs);
    const provenAfterMs = retry === true && !changed.has(name) ? STEADY_MS : undefined;
    const output = outputs?.get(name) ?? new FailureOutput(cli, api);
    return {
      quiet,
      strict,
      watchMaxMs,
      provenAfterMs,
      announcesStart: retry === true && changed.has(name),
      output,
      timeoutMs,
      isAccepted,
      isSuperseded,
      before: before.get(name)?.updateStatus,
      isUntouched: !restartsAll && !changed.has(name),
      isHealthAwaited: dependencies.some((one) => one.service === name && one.condition === 'healthy'),
      read,
    };
  });
}

async function readStack(api: ApiConnection, stack: string): Promise<Map<string, ServiceState>> {
  const services = await api.call('service.list', { stack });
  const [tasks, nodes] = await Promise.all([
    api.call('task.list', { service: null, node: null, stack }),
    api.call('node.list', {}),
  ]);
  const byService = Map.groupBy(tasks, ({ serviceId }) => serviceId);
  const present = services.filter(({ pendingDelete }) => !pendingDelete);
  return new Map(
    present.map((service) => [service.spec.name, { service, tasks: byService.get(service.id) ?? [], nodes }]),
  );
}

/** Reads the whole stack once for all services that poll at the same time, so that large stacks cost no more calls. */
function stackReader(api: ApiConnection, stack: string): (name: string) => Promise<ServiceState> {
  let inFlight: ReturnType<typeof readStack> | null = null;
  return async (name) => {
    inFlight ??= readStack(api, stack).finally(() => {
      inFlight = null;
    });
    const state = (await inFlight).get(name);
    if (state === undefined) throw new SwarmdError('NOT_FOUND', `service ${name} is not in stack ${stack}`);
    return state;
  };
}

function report(cli: CliEnv, stack: string, results: readonly ServiceOutcome[], strict: boolean): number {
  const ended = results.filter(({ outcome }) => outcome.kind !== 'interrupted');
  if (ended.length < results.length) reportInterruption(cli, stack);
  const blocked = ended.filter(({ outcome }) => outcome.kind === 'blocked').map(({ ref }) => ref);
  const causes = ended.filter(({ outcome }) => outcome.kind !== 'blocked');
  const exitCodes = causes.map(({ ref, outcome }) => reportOutcome(cli, outcome, strict, ref));
  if (blocked.length === 0) return Math.max(0, ...exitCodes);
  printError(cli, `Error: these services still wait for their dependencies: ${blocked.join(', ')}`);
  return 1;
}

function reportInterruption(cli: CliEnv, stack: string): void {
  printError(cli, `The deployment continues in the background. To follow it: swarmd stack ps ${stack}`);
}

/** Shows the services' progress, but only the managers decide whether the deployment failed. */
async function waitForAtomic(
  cli: CliEnv,
  api: ApiConnection,
  deployed: Deployed,
  options: DeployOptions,
): Promise<number> {
  const { stack } = deployed;
  const decided = new AbortController();
  const interrupt = AbortSignal.any([cli.interrupt, decided.signal]);
  let verdict: AtomicDeployment | null = null;
  const isAccepted = (): boolean => verdict?.state === 'succeeded';
  const outputs = new Map(deployed.services.map((name) => [name, new FailureOutput(cli, api)]));
  const isSuperseded = supersededCheck(api, deployed);
  const progress = watch({ ...cli, interrupt }, withSignal(api, interrupt), deployed, options, {
    isAccepted,
    // Until the managers have accepted the deployment, a change may be their rollback.
    isSuperseded: async (now) => (await isSuperseded(now)) && isAccepted(),
    outputs,
  });
  const progressEnded = Promise.allSettled([progress]);
  try {
    verdict = await verdictOf(cli, api, deployed, outputs);
    if (verdict?.state === 'succeeded') {
      // The managers watch neither unchanged services, nor any after its monitor time.
      const results = await recheck(cli, api, deployed, await progress, isSuperseded);
      const exitCode = report(cli, stack, results, options.strict);
      if (exitCode !== 0 && results.every(({ outcome }) => outcome.kind !== 'superseded'))
        printError(cli, `Stack ${stack} was not rolled back: the services that changed had come up.`);
      return exitCode;
    }
  } catch (error) {
    if (!cli.interrupt.aborted) throw error;
    reportInterruption(cli, stack);
    return 0;
  } finally {
    decided.abort();
    await progressEnded;
  }
  if (verdict === null) return reportSuperseded(cli, stack, 'history');
  printError(cli, `Error: ${verdict.message}`);
  const lines = await Promise.all(outputs.values().map((output) => output.lines()));
  for (const line of lines.flat()) printQuoted(cli, line);
  if (verdict.state === 'rollback-failed')
    printError(cli, `Stack ${stack} could not be rolled back. To check: swarmd stack ps ${stack}`);
  else await waitForRollback(cli, api, deployed, options);
  return 1;
}

/** Says that a later deployment has replaced this one, and which list shows that. Returns the exit code. */
export function reportSuperseded(cli: CliEnv, stack: string, list: 'history' | 'commits'): number {
  printError(cli, `Error: ${supersededText(`stack ${stack}`)}; see swarmd stack ${list} ${stack}`);
  return 1;
}

/** Polls until the managers have decided. Null: a later deployment ended their watch. */
async function verdictOf(
  { clock, interrupt: signal }: CliEnv,
  api: ApiConnection,
  { stack, revision }: Deployed,
  outputs: ReadonlyMap<string, FailureOutput>,
): Promise<AtomicDeployment | null> {
  for (;;) {
    const { atomic } = await api.call('stack.inspect', { stack });
    if (atomic?.revision !== revision) return null;
    if (atomic.state !== 'watching') return atomic;
    for (const [name, { service, tasks }] of await readStack(api, stack)) {
      outputs.get(name)?.observe(service, tasks);
      outputs.get(name)?.keep();
    }
    await sleep(clock, POLL_MS, signal);
  }
}

/** Waits for the restored services, so that the command ends with the stack as it was. */
async function waitForRollback(
  cli: CliEnv,
  api: ApiConnection,
  deployed: Deployed,
  options: DeployOptions,
): Promise<void> {
  const { stack } = deployed;
  if (!options.quiet) printLine(cli, `Rolling back stack ${stack}`);
  const services = await api.call('service.list', { stack });
  const restored = services.filter(({ pendingDelete }) => !pendingDelete);
  const before = byName(restored);
  const results = await watch(cli, api, { ...deployed, services: [...before.keys()], before }, options, {
    isAccepted: () => true,
  });
  report(cli, stack, results, false);
  printError(cli, `Stack ${stack} was rolled back. To check: swarmd stack history ${stack}`);
}
