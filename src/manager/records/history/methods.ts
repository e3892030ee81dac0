/** The API's use of the history: a past state in place of the present one, and the difference of two states. */
import { failedPrecondition, invalidArgument } from '../../../base/errors.ts';
import { includesRole } from '../../../model/access/caller.ts';
import type { ApiParams } from '../../../model/api.ts';
import type { ClusterDifference } from '../../../model/history/past.ts';
import { callerAt, tenureTest } from '../../state/tenures.ts';
import type { NodeApiContext } from '../../calls/context.ts';
import type { Store } from '../../state/store.ts';
import { differenceOf } from './difference.ts';
import type { History } from './history.ts';

export interface HistoryContext extends NodeApiContext {
  /** This manager's past states. Absent in the simulator. */
  readonly history?: Pick<History, 'viewAt'> | undefined;
}

/** The latest time that a Date can hold. */
const TIME_MS_MAX = 8.64e15;

async function viewAt({ history }: HistoryContext, atMs: number, signal: AbortSignal): Promise<Store> {
  if (Math.abs(atMs) > TIME_MS_MAX)
    throw invalidArgument(`${atMs} is not a time in milliseconds since the epoch`);
  if (history === undefined) throw failedPrecondition('this manager keeps no history');
  return await history.viewAt(atMs, signal);
}

/** The context in which a read answers for a past time. The caller has those of its present stacks that it had then. */
export async function contextAt(
  context: HistoryContext,
  atMs: number,
  signal: AbortSignal,
): Promise<HistoryContext> {
  const caller = callerAt(context.view, context.caller, atMs);
  return { ...context, caller, view: await viewAt(context, atMs, signal), nowMs: () => atMs, isPast: true };
}

export async function diffHistory(
  context: HistoryContext,
  { sinceMs, untilMs, stack }: ApiParams<'history.diff'>,
  signal: AbortSignal,
): Promise<ClusterDifference> {
  if (untilMs !== undefined && untilMs < sinceMs)
    throw invalidArgument('the end of the period is before its beginning');
  const { caller } = context;
  const before = await viewAt(context, sinceMs, signal);
  const after = untilMs === undefined ? context.view : await viewAt(context, untilMs, signal);
  const hadStack = tenureTest(context.view, caller);
  const difference = differenceOf(before, after, {
    hasNodes: stack === null,
    hasValues: includesRole(caller.role, 'deployer'),
    hasStack: (name) => hadStack(name, untilMs ?? Infinity) && (stack === null || name === stack),
    hasRemovals: (name) => hadStack(name, sinceMs),
  });
  return { sinceMs, untilMs: untilMs ?? context.nowMs(), ...difference };
}
