/**
 * Serves the parameters of `service.logs` that merge and filter streams. The manager that received the request applies
 * them, and passes none on: an older leader would hand them to the workers, which reject what they do not know.
 */
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import { FanIn, merge } from '../../../base/fan-in.ts';
import type { ServiceLogBatch, ServiceLogsParams } from '../../../model/api.ts';
import type { LogRecord } from '../../../model/task-io.ts';
import { lineFilter, type LineFilter, NO_KEPT_LOGS } from '../../../model/log-filter.ts';

/** How much text may wait for a slow client, in characters. A record counts for more than its line. */
const WAITING = { most: 256 * 1024, record: 64 };

type ReadOne = (params: ServiceLogsParams, signal: AbortSignal) => AsyncIterable<ServiceLogBatch>;

/** `read` gets one ref at a time. A batch without a matching line is still sent, for its position. */
export async function* queryLogs(
  params: ServiceLogsParams,
  read: ReadOne,
  signal: AbortSignal,
): AsyncGenerator<ServiceLogBatch> {
  const { moreRefs, contains, untilMs, ...plain } = params;
  if (moreRefs === undefined && contains === undefined && untilMs === undefined)
    return yield* read(plain, signal);
  const refs = [...new Set([plain.ref, ...(moreRefs ?? [])])];
  const stop = new AbortController();
  const readOne = (ref: string): AsyncIterable<ServiceLogBatch> => {
    const batches = read({ ...plain, ref }, AbortSignal.any([signal, stop.signal]));
    return refs.length === 1 ? batches : unlessMissing(batches);
  };
  try {
    yield* joined(merge(refs.map(readOne)), lineFilter(params));
  } finally {
    stop.abort();
  }
}

/**
 * Filters batches, and joins those of a task that arrive while the client is busy. Some engines send each line alone,
 * and a browser takes about as long for one line as for a thousand.
 */
export async function* joined(
  source: AsyncIterable<ServiceLogBatch>,
  filter: LineFilter = (records) => [...records],
): AsyncGenerator<ServiceLogBatch> {
  const waiting = new Map<string, ServiceLogBatch>();
  const ready = new FanIn<true>();
  let size = 0;

  let isAbandoned = false;
  let release = (): void => {};
  const pump = async (): Promise<void> => {
    for await (const batch of source) {
      const wasEmpty = waiting.size === 0;
      if (batch.kind === 'lines') {
        const earlier = waiting.get(batch.taskId);
        const records = (earlier?.kind === 'lines' ? earlier.records : []) as LogRecord[];
        for (const record of filter(batch.records, batch.taskId)) {
          records.push(record);
          size += WAITING.record + record.line.length + (record.attributes?.length ?? 0);
        }
        waiting.set(batch.taskId, { ...batch, records });
      } else waiting.set('', batch);
      if (wasEmpty) void ready.offer(true);
      // No later line may overtake a notice.
      if (!isAbandoned && (batch.kind === 'notice' || size >= WAITING.most))
        await new Promise<void>((resolve) => (release = resolve));
      if (isAbandoned) return;
    }
  };

  pump().then(
    () => ready.close(),
    (error: unknown) => ready.close(error),
  );
  try {
    while ((await ready.take()) !== undefined) {
      const batches = [...waiting.values()];
      waiting.clear();
      size = 0;
      release();
      yield* batches;
    }
  } finally {
    isAbandoned = true;
    release();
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

/** Stands in for a search until all managers are upgraded. */
export async function* withoutKept(
  params: ServiceLogsParams,
  live: (params: ServiceLogsParams) => AsyncIterable<ServiceLogBatch>,
): AsyncGenerator<ServiceLogBatch> {
  if (params.stack !== undefined) throw failedPrecondition(NO_KEPT_LOGS);
  yield { kind: 'notice', taskId: '', nodeId: '', hostname: '', message: NO_KEPT_LOGS, gap: {} };
  yield* live(params);
}
