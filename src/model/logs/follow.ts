/** Follows logs after a search (ADR 186). */
import { hasCode } from '../../base/errors.ts';
import type { ServiceLogBatch, ServiceLogsParams } from '../api.ts';

export type ReadLogs<Params = ServiceLogsParams> = (params: Params) => AsyncIterable<ServiceLogBatch>;

/** Whether a request is a search. A tail of 0 asks for no past line, so it needs none unless it names a stack. */
export function needsSearch({ kept, tail, stack }: ServiceLogsParams): boolean {
  return kept === true && (tail !== 0 || stack !== undefined);
}

/** Yields what a search has found. With `follow`, it then goes on from where each present task's log has ended. */
export async function* thenFollowed<Params extends Omit<ServiceLogsParams, 'ref'>>(
  found: AsyncIterable<ServiceLogBatch>,
  params: Params,
  live: ReadLogs<Params>,
): AsyncGenerator<ServiceLogBatch> {
  const after: Record<string, string> = {};
  for await (const batch of found) {
    // A search gives the position only with a task's last batch.
    if (batch.kind === 'lines' && batch.position !== '') after[batch.taskId] = batch.position;
    yield batch;
  }
  if (!params.follow) return;
  try {
    yield* live({ ...params, tail: null, after });
  } catch (error) {
    // A removed service has nothing to follow.
    if (!hasCode(error, 'NOT_FOUND')) throw error;
  }
}
