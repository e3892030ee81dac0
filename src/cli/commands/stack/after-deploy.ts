/** What a command does after it has deployed a stack: it waits, and reports what it has found. */
import type { ApiConnection, CliEnv } from '../../context.ts';
import { reportRoutes } from '../../output/routes.ts';
import { waitForAtomic, watchedRevision } from '../../wait/atomic.ts';
import { readStack } from '../../wait/read.ts';
import { type Deployed, restartedWith, waitForDeployed } from '../../wait/stack.ts';
import type { DeployOptions } from './deploy-options.ts';
import { warnOfOtherFiles } from './other-files.ts';
import { isFrozen, requireUnpaused } from './paused.ts';
import { reportTaskWarnings } from './task-warnings.ts';
import { throughOutages } from '../../wait/outages.ts';

/** Waits unless the options say not to, or nothing was deployed. Resolves to the exit code. */
export async function waitForStack(
  cli: CliEnv,
  connection: ApiConnection,
  deployed: Deployed | null,
  options: DeployOptions,
): Promise<number> {
  // The managers keep the time of an atomic deployment, and their rollback follows it.
  const api = throughOutages(cli, connection, options.atomic ? null : options.timeoutMs);
  if (deployed === null) return 0;
  options.onWritten?.(deployed);
  const hasPaused = options.retry === true && (await checkPauses(api, deployed, deployed.changed));
  const revision = options.atomic && !options.detach ? await watchedRevision(api, deployed) : null;
  let exitCode = 0;
  if (revision !== null) exitCode = await waitForAtomic(cli, api, { ...deployed, revision }, options);
  else if (!options.detach) exitCode = await waitForDeployed(cli, api, deployed, options);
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
