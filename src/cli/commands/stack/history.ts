/** `stack history` and `stack rollback`. */
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import type { LastWorking, StackChanges, StackTarget } from '../../../model/stack/api.ts';
import { releases } from '../../../model/stack/releases.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { columnsOf, printError, printLine, printList } from '../../output/format.ts';
import { waitForStack } from './after-deploy.ts';
import { deployOptionsOf, PLAN_FLAG, withApplyFlags } from './deploy-options.ts';
import { applyTarget } from './deployment.ts';
import { requireStacks } from '../../../projects/level.ts';
import { humanDuration } from '../../../presentation/format.ts';

const COLUMNS = columnsOf('Revision', 'Deployed', 'Cause', 'Services', 'Note');

export function registerStackHistory(parent: SwarmdCommand, run: Run): void {
  const history = parent
    .sub('history', 'list the revisions of a stack')
    .argument('<stack>', 'name')
    .value('--format <format>', 'table, json or a template')
    .flag('-q, --quiet', 'print only the numbers');
  withConnectionFlags(history).run(run, ([stack = ''], self) => listHistory(run.cli, self, stack));
  const back = parent
    .sub('rollback', 'deploy an earlier revision of a stack again')
    .argument('<stack>', 'name')
    .value('--to <revision>', 'revision number (default: the previous one that worked)')
    .value(...PLAN_FLAG);
  withApplyFlags(back).run(run, ([stack = ''], self) => rollback(run.cli, self, stack));
}

function listHistory(cli: CliEnv, command: SwarmdCommand, stack: string): Promise<number> {
  return withApi(command, cli, async (api) => {
    await requireStacks(api, 'stack history');
    const revisions = await api.call('stack.history', { stack });
    const rows = revisions.map(({ number, at, cause, services, note, isForRun, package: from }) => ({
      Revision: String(number),
      Deployed: `${humanDuration(cli.clock.nowMs() - at)} ago`,
      CreatedAt: new Date(at).toISOString(),
      Cause: isForRun ? 'run' : cause,
      Services: String(services),
      Note: note === '' && from !== undefined ? `package ${from.name} ${from.version}` : note,
    }));
    printList(cli, rows, COLUMNS, command.opts(), 'Revision');
    if (rows.length === 0) printError(cli, noRevisions(stack));
    return 0;
  });
}

function noRevisions(stack: string): string {
  return `stack ${stack} has no revisions yet; its next deployment records what runs now as the first`;
}

/** The value of `--to`. Throws UsageError. */
export function parseRevision(command: SwarmdCommand, text: string): number {
  if (/^[1-9]\d{0,14}$/.test(text)) return Number(text);
  throw new UsageError(
    `invalid value "${text}" for --to: must be the number of a revision`,
    fullName(command),
  );
}

export function revisionTarget(stack: string, revision: number): StackTarget {
  return { stack, definition: null, revision, prune: true };
}

/** A check of a plan that refuses it unless the stack is still at `revision`. */
export function requireRevision(revision: number, history: string): (plan: StackChanges) => void {
  return (plan) => {
    if (plan.revision !== revision)
      throw new SwarmdError(
        'CONFLICT',
        `${plan.stack} was modified concurrently; see swarmd ${history} ${plan.stack}`,
      );
  };
}

/** After the rollback of an atomic deployment, the previous revision is the one that failed. */
export async function rejectFailedRevision(
  api: ApiConnection,
  stack: string,
  revision?: number,
  option = '--to',
): Promise<void> {
  const { atomic } = await api.call('stack.inspect', { stack });
  if (atomic?.state !== 'rolled-back' || atomic.revision !== revision) return;
  throw new SwarmdError(
    'FAILED_PRECONDITION',
    `revision ${revision} of stack ${stack} failed and is already rolled back; name a revision with ${option}`,
  );
}

/** The revision to return to, if the previous one has failed. Throws if that would undo other changes. */
export function skipFailed(
  cli: CliEnv,
  working: LastWorking | undefined,
  option = '--to',
): number | undefined {
  if (working === undefined) return undefined;
  const { revision, services, hasOtherChanges } = working;
  const problem = `the update of ${services.join(', ')} to the previous revision did not succeed`;
  if (hasOtherChanges)
    throw failedPrecondition(
      `${problem}, and a return to revision ${revision} would undo other changes too; run "swarmd service rollback ${services[0]}", or name a revision with ${option}`,
    );
  printError(cli, `Returning to revision ${revision}, since ${problem}`);
  return revision;
}

function rollback(cli: CliEnv, command: SwarmdCommand, stack: string): Promise<number> {
  const { to } = command.opts<{ to?: string }>();
  const requested = to === undefined ? undefined : parseRevision(command, to);
  const options = deployOptionsOf(cli, command);
  return withApi(command, cli, async (api) => {
    await requireStacks(api, 'stack rollback');
    const history = await api.call('stack.history', { stack });
    const numbers = releases(history).map(({ number }) => number);
    const current = history.at(-1)?.number;
    if (current === undefined) throw new SwarmdError('NOT_FOUND', noRevisions(stack));
    if (requested === undefined) await rejectFailedRevision(api, stack, numbers.at(-2));
    const revision = requested ?? skipFailed(cli, history.at(-1)?.lastWorking) ?? numbers.at(-2);
    if (history.some(({ number, isForRun }) => number === revision && isForRun))
      throw failedPrecondition(
        `revision ${revision} of stack ${stack} was made by "compose run", and may lack services; choose another one from "swarmd stack history ${stack}"`,
      );
    if (revision === undefined || !numbers.includes(revision))
      throw new SwarmdError(
        'NOT_FOUND',
        `stack ${stack} has no revision ${revision ?? 'to go back to'}; it has ${numbers.join(', ') || 'only those of "compose run"'}`,
      );
    const [{ definition }, existing] = await Promise.all([
      api.call('stack.revision', { stack, revision }),
      api.call('service.list', { stack }),
    ]);
    // After another deployment, "the previous one" would mean another revision.
    const check = requested === undefined ? { check: requireRevision(current, 'stack history') } : {};
    const services = { services: definition.services, existing };
    const deployed = await applyTarget(cli, api, revisionTarget(stack, revision), services, {
      ...options,
      ...check,
    });
    if (deployed !== null && deployed.revision !== null && !options.quiet)
      printLine(cli, `Revision ${deployed.revision} of stack ${stack} restores revision ${revision}`);
    return await waitForStack(cli, api, deployed, options);
  });
}
