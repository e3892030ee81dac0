/** Waits for the new images of a deployment before it is applied (ADR 176). */
import { timeLimit } from '../../../base/abort.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import type { ApiParams } from '../../../model/api.ts';
import type { StackChanges } from '../../../model/stack/api.ts';
import { changesService } from '../../../presentation/stack-changes.ts';
import { clusterSupports } from '../../../projects/level.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import type { DeployOptions } from './deploy-options.ts';

const NOTICE_MS = 2_000;

/** Throws if a node cannot get an image, or the time is up. */
export async function pullAhead(
  cli: CliEnv,
  api: ApiConnection,
  request: ApiParams<'stack.pull'>,
  plan: StackChanges,
  { timeoutMs, quiet }: DeployOptions,
): Promise<void> {
  // The update of a single service waits for its own pull, and shows the progress.
  if (plan.changes.filter(changesService).length < 2 || !(await clusterSupports(api, 'pullsAhead'))) return;
  const late = (): Error =>
    new SwarmdError(
      'TIMEOUT',
      'the nodes are still pulling the new images; nothing was changed. Try a longer --timeout',
    );
  using limit = timeLimit(cli.clock, timeoutMs, late, cli.interrupt);
  const notice = cli.clock.setTimer(NOTICE_MS, () => quiet || printError(cli, 'Pulling the new images'));
  const found = await api
    .call('stack.pull', request, { signal: limit.signal })
    // A proxy may end a long call. Any other cause will also fail the call that applies the plan.
    .catch(() => limit.signal.throwIfAborted())
    .finally(() => notice.cancel());
  if (found?.problem !== undefined)
    throw failedPrecondition(`${escapeValue(found.problem)}; nothing was changed`);
}
