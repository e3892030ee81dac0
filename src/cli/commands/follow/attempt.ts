/** Shows an attempt at a commit while the leader works on it: the build's output, and then the rollout. */
import { sleep } from '../../../base/clock.ts';
import { escapeText, escapeValue } from '../../../base/control-characters.ts';
import type { ServiceView } from '../../../model/api.ts';
import type { AttemptProgress } from '../../../model/follow/api.ts';
import { type Attempt, isOpen } from '../../../model/follow/attempt.ts';
import { problemLines } from '../../../model/follow/source.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { sharedBundles } from '../../../model/stack/sent-files.ts';
import { nextPage } from '../../connection/long-poll.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError, printLine, printWarnings } from '../../output/format.ts';
import { reportInterruption, reportSuperseded } from '../../wait/outcome.ts';
import { POLL_MS } from '../../wait/poll.ts';
import { waitForStack } from '../stack/after-deploy.ts';
import type { DeployOptions } from '../stack/deploy-options.ts';
import { byName } from '../../wait/own-deployment.ts';

export interface WatchOptions extends DeployOptions {
  /** Show the output only if the build fails. */
  readonly quietBuild?: boolean;
}

interface Watched {
  readonly stack: string;
  readonly number: number;
  /** The stack's services before the attempt. */
  readonly existing: readonly ServiceView[];
}

export function logText({ log, isCut }: AttemptProgress): string {
  return `${isCut ? '(earlier output is not kept)\n' : ''}${escapeText(log)}`;
}

/** Resolves to the exit code. An interruption leaves the attempt running. */
export async function watchAttempt(
  cli: CliEnv,
  api: ApiConnection,
  watched: Watched,
  options: WatchOptions,
): Promise<number> {
  const { stack } = watched;
  try {
    const attempt = await showBuild(cli, api, watched, options);
    if (attempt.state === 'superseded') return reportSuperseded(cli, stack, 'commits');
    const hasFailed = attempt.state === 'failed' || attempt.state === 'rolled-back';
    if (hasFailed) reportFailure(cli, stack, attempt);
    const exitCode = hasFailed ? 1 : await awaitRollout(cli, api, watched, attempt, options);
    if (attempt.undo !== undefined)
      printLine(cli, escapeValue(`To restore the earlier data: ${attempt.undo}`));
    return exitCode;
  } catch (error) {
    if (!cli.interrupt.aborted) throw error;
    reportInterruption(cli, stack, 'commits');
    return 0;
  }
}

/** Prints the output until the commit is applied or the attempt has ended. */
async function showBuild(
  cli: CliEnv,
  api: ApiConnection,
  { stack, number }: Watched,
  options: WatchOptions,
): Promise<Attempt> {
  const isQuiet = options.quiet || options.quietBuild === true;
  const read = (offset: number): Promise<AttemptProgress> =>
    nextPage(cli, cli.interrupt, () => api.call('source.attempt', { stack, number, offset }));
  for (let page = await read(0); ; page = await read(page.offset)) {
    const { attempt } = page;
    if (!isQuiet) cli.terminal.stderr.write(logText(page));
    else if (attempt.state === 'failed') cli.terminal.stderr.write(logText(await read(0)));
    if (!isOpen(attempt) || attempt.revision !== undefined) {
      if (isQuiet && attempt.state !== 'failed') printWarnings(cli, page.valueWarnings);
      return attempt;
    }
    await sleep(cli.clock, POLL_MS, cli.interrupt);
  }
}

function reportFailure(cli: CliEnv, stack: string, { problem, state }: Attempt): void {
  const lines = problem === undefined ? [state] : problemLines(problem);
  for (const [index, line] of lines.entries()) printError(cli, `${index === 0 ? 'Error:' : ' '} ${line}`);
  printError(
    cli,
    `Stack ${stack} still follows its repository. To stop that: swarmd stack unfollow ${stack}`,
  );
}

async function awaitRollout(
  cli: CliEnv,
  api: ApiConnection,
  { stack, existing }: Watched,
  { state, changed = [], revision }: Attempt,
  options: WatchOptions,
): Promise<number> {
  const { source, atomic, revision: lastRevision } = await api.call('stack.inspect', { stack });
  // The managers' rollback is a later revision too.
  if (revision !== undefined && revision !== lastRevision && revision !== atomic?.revision)
    return reportSuperseded(cli, stack, 'commits');
  if (options.quiet || options.quietBuild === true) printWarnings(cli, source?.applied.warnings);
  if (state === 'unchanged' && !options.quiet) printLine(cli, `Nothing new to deploy to stack ${stack}`);
  const specs = (await api.call('service.list', { stack }))
    .filter(({ spec, pendingDelete }) => !pendingDelete && !isOneOff(spec))
    .map(({ spec }) => spec);
  const deployed = {
    stack,
    services: specs.map(({ name }) => name),
    changed: new Set(changed),
    before: byName(existing),
    lastRevision,
    revision: revision ?? null,
    hasRoutes: specs.some(({ routes }) => routes !== undefined),
    hasSharedBundles: specs.some(({ task }) => sharedBundles(task).size > 0),
    dependencies: specs.flatMap(({ dependsOn = [] }) => dependsOn),
  };
  const { monitorMs } = source?.spec.project ?? {};
  return await waitForStack(cli, api, deployed, {
    ...options,
    ...(monitorMs !== undefined && { monitorMs }),
    atomic: atomic?.revision === revision,
    retry: true,
  });
}
