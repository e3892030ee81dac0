/** Waits for the managers' verdict on a deployment with `--atomic`, and for their rollback. */
import { sleep } from '../../base/clock.ts';
import type { AtomicDeployment } from '../../model/stack/objects.ts';
import { withSignal } from '../connection/host.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { printError, printLine, printQuoted } from '../output/format.ts';
import { FailureOutput } from './failure-output.ts';
import { reportInterruption, reportOutcomes, reportSuperseded, type WaitOutcome } from './outcome.ts';
import { byName, supersededCheck } from './own-deployment.ts';
import { POLL_MS } from './poll.ts';
import { readStack } from './read.ts';
import { type Deployed, recheck, type StackWaitOptions, watchDeployed } from './stack.ts';

const STILL_BROKEN: ReadonlySet<WaitOutcome['kind']> = new Set([
  'paused',
  'rollback-paused',
  'timeout',
  'failing',
  'blocked',
]);

/** The revision that the managers watch. A command that changed nothing joins the watch of an interrupted one. */
export async function watchedRevision(api: ApiConnection, deployed: Deployed): Promise<number | null> {
  if (deployed.changed.size > 0) return deployed.revision;
  const { atomic } = await api.call('stack.inspect', { stack: deployed.stack });
  return atomic?.state === 'watching' ? atomic.revision : null;
}

/** Shows the services' progress, but only the managers decide whether the deployment failed. */
export async function waitForAtomic(
  cli: CliEnv,
  api: ApiConnection,
  deployed: Deployed,
  options: StackWaitOptions,
): Promise<number> {
  const { stack } = deployed;
  const decided = new AbortController();
  const interrupt = AbortSignal.any([cli.interrupt, decided.signal]);
  let verdict: AtomicDeployment | null = null;
  const isAccepted = (): boolean => verdict?.state === 'succeeded';
  const outputs = new Map(deployed.services.map((name) => [name, new FailureOutput(cli, api)]));
  const isSuperseded = supersededCheck(api, deployed);
  const progress = watchDeployed({ ...cli, interrupt }, withSignal(api, interrupt), deployed, options, {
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
      const exitCode = reportOutcomes(cli, stack, results, options.strict);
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

/** Waits for the restored services, and says whether they work. A bound file or a migration may keep them down. */
async function waitForRollback(
  cli: CliEnv,
  api: ApiConnection,
  deployed: Deployed,
  options: StackWaitOptions,
): Promise<void> {
  const { stack } = deployed;
  if (!options.quiet) printLine(cli, `Rolling back stack ${stack}`);
  const services = await api.call('service.list', { stack });
  const restored = services.filter(({ pendingDelete }) => !pendingDelete);
  const before = byName(restored);
  const results = await watchDeployed(
    cli,
    api,
    { ...deployed, services: [...before.keys()], before },
    options,
    {
      isAccepted: () => true,
    },
  );
  reportOutcomes(cli, stack, results, false);
  if (results.some(({ outcome }) => outcome.kind === 'interrupted')) return;
  const broken = results.flatMap(({ ref, outcome }) => (STILL_BROKEN.has(outcome.kind) ? ref : []));
  printError(
    cli,
    broken.length === 0
      ? `Stack ${stack} was rolled back. To check: swarmd stack history ${stack}`
      : `Stack ${stack} has its earlier settings again, but that did not repair ${broken.join(', ')}. To check: swarmd stack ps ${stack}`,
  );
}
