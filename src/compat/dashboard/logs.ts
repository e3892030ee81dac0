/** Streams a service's logs to the browser as newline-delimited JSON. */
import { stripVTControlCharacters } from 'node:util';
import { toSwarmdError } from '../../base/errors.ts';
import type { LogPiece } from './views.ts';
import type { ApiClient, ServiceLogBatch } from '../../model/api.ts';

/** Initial lines per task. */
const TAIL = 100;

/** Follows a service's logs from their tail until `signal` aborts. An error is sent as the last line. */
export async function* logLines(api: ApiClient, ref: string, signal: AbortSignal): AsyncGenerator<string> {
  const params = { ref, follow: true, tail: TAIL, sinceMs: null };
  try {
    for await (const batch of api.serviceLogs(params, { signal })) yield lineOf(pieceOf(batch));
  } catch (error) {
    if (!signal.aborted) yield lineOf(notice(toSwarmdError(error).message));
  }
}

function lineOf(piece: LogPiece): string {
  return `${JSON.stringify(piece)}\n`;
}

function notice(text: string): LogPiece {
  return { from: '', lines: [{ atMs: 0, isError: true, text }] };
}

/** Converts a log batch for the browser. */
function pieceOf(batch: ServiceLogBatch): LogPiece {
  if (batch.kind === 'notice') {
    const from = batch.hostname === '' ? '' : ` (on ${batch.hostname})`;
    return notice(`${batch.message}${from}`);
  }
  return {
    from: `${batch.serviceName}.${batch.slot > 0 ? batch.slot : batch.hostname}`,
    lines: batch.records.map(({ atMs, stream, line }) => ({
      atMs,
      isError: stream === 'stderr',
      text: stripVTControlCharacters(line),
    })),
  };
}
