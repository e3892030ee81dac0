/**
 * Serves the parameters of `service.logs` that merge and filter streams. The manager that received the request applies
 * them, and passes none on: an older leader would hand them to the workers, which reject what they do not know.
 */
import { SwarmdError } from '../base/errors.ts';
import { merge } from '../base/fan-in.ts';
import type { ServiceLogBatch, ServiceLogsParams } from '../model/api.ts';
import { logMatcher } from '../model/workload/log-filter.ts';

type ReadLogs = (params: ServiceLogsParams, signal: AbortSignal) => AsyncIterable<ServiceLogBatch>;

/** `read` gets one ref at a time. A batch without a matching line is still sent, for its position. */
export async function* queryLogs(
  params: ServiceLogsParams,
  read: ReadLogs,
  signal: AbortSignal,
): AsyncGenerator<ServiceLogBatch> {
  const { moreRefs = [], contains, untilMs, ...plain } = params;
  if (moreRefs.length === 0 && contains === undefined && untilMs === undefined)
    return yield* read(plain, signal);
  const refs = [...new Set([plain.ref, ...moreRefs])];
  const stop = new AbortController();
  const readOne = (ref: string): AsyncIterable<ServiceLogBatch> => {
    const batches = read({ ...plain, ref }, AbortSignal.any([signal, stop.signal]));
    return refs.length === 1 ? batches : unlessMissing(batches);
  };
  const matches = logMatcher(params);
  try {
    for await (const batch of merge(refs.map(readOne)))
      yield batch.kind === 'lines' ? { ...batch, records: batch.records.filter(matches) } : batch;
  } finally {
    stop.abort();
  }
}

/** A service that has just been removed must not end the logs of the others. */
async function* unlessMissing(batches: AsyncIterable<ServiceLogBatch>): AsyncGenerator<ServiceLogBatch> {
  try {
    yield* batches;
  } catch (error) {
    if (!(error instanceof SwarmdError) || error.code !== 'NOT_FOUND') throw error;
    yield { kind: 'notice', taskId: '', nodeId: '', hostname: '', message: error.message };
  }
}
