/** A container's log as plain text. */
import { hasCode, SwarmdError } from '../../base/errors.ts';
import type { ServiceLogBatch, ServiceLogsParams } from '../../model/api.ts';
import type { LogRecord } from '../../model/task-io.ts';
import { accept, type Handshake, send, type Subprotocols } from './upgrade.ts';

export interface LogOptions {
  /** Its `ref` is the id of a task. */
  readonly params: ServiceLogsParams;
  readonly hasTimestamps: boolean;
  readonly limitBytes: number;
  readonly signal: AbortSignal;
  readonly read: (params: ServiceLogsParams, signal: AbortSignal) => AsyncIterable<ServiceLogBatch>;
  /** Resolves when the container has exited. */
  readonly exited: (signal: AbortSignal) => Promise<void>;
}

const CRLF = Buffer.from('\r\n');
const NEWLINE = Buffer.from('\n');

const BASE64_PROTOCOL = 'base64.binary.k8s.io';
export const LOG_PROTOCOLS: Subprotocols = { websocket: ['binary.k8s.io', BASE64_PROTOCOL], 'spdy/3.1': [] };

/** Sends the log over WebSocket, as consoles in a browser read it. */
export async function serveLog(handshake: Handshake, chunks: AsyncIterable<Buffer>): Promise<void> {
  const stream = (await accept(handshake)).resume();
  for await (const chunk of chunks)
    await send(stream, handshake.subprotocol === BASE64_PROTOCOL ? chunk.toString('base64') : chunk);
  stream.end();
}

/** With nanoseconds: clients cut the line after a prefix of this width. */
function timestampOf(atMs: number): string {
  const nanos = String(Math.floor((atMs % 1) * 1e6)).padStart(6, '0');
  return `${new Date(atMs).toISOString().slice(0, -1)}${nanos}Z `;
}

export async function* logText(options: LogOptions): AsyncGenerator<Buffer, undefined> {
  let left = options.limitBytes;
  /** The streams whose last line is not complete. */
  const open = new Set<string>();
  const partsOf = ({ stream, atMs, line, bytes, partial, crlf }: LogRecord): Buffer[] => {
    const startsLine = !open.delete(stream);
    if (partial === true) open.add(stream);
    return [
      ...(options.hasTimestamps && startsLine ? [Buffer.from(timestampOf(atMs))] : []),
      bytes === undefined ? Buffer.from(line) : Buffer.from(bytes, 'base64'),
      ...(partial === true ? [] : [crlf ? CRLF : NEWLINE]),
    ];
  };
  for await (const records of recordsOf(options)) {
    const text = Buffer.concat(records.flatMap(partsOf));
    if (text.length > 0) yield text.subarray(0, left);
    left -= text.length;
    if (left <= 0) return;
  }
}

/** swarmd follows a task for ever, and Kubernetes until the container exits. Then the rest is read once. */
async function* recordsOf({
  params,
  signal,
  read,
  exited,
}: LogOptions): AsyncGenerator<readonly LogRecord[]> {
  const after: Record<string, string> = {};
  const startMs = Date.now();
  /** Whether the node could not be read, and has sent no line since. */
  let isCutOff = false;
  if (params.follow) {
    const stop = new AbortController();
    const either = AbortSignal.any([signal, stop.signal]);
    const outcome = exited(either).then(
      () => null,
      (error: unknown) => ({ error }),
    );
    void outcome.then(() => stop.abort());
    try {
      for await (const batch of read(params, either)) {
        isCutOff = isAboutNode(batch);
        if (batch.kind !== 'lines') continue;
        after[batch.taskId] = batch.position;
        yield batch.records;
      }
    } catch (error) {
      if (!either.aborted) throw error;
    } finally {
      stop.abort();
    }
    signal.throwIfAborted();
    const failure = await outcome;
    if (failure !== null) throw failure.error;
  }
  // A follower that asked for no old lines has no position until it gets a new one.
  const newOnly = params.follow && params.tail === 0 && { tail: null, sinceMs: startMs };
  try {
    for await (const batch of read({ ...params, ...newOnly, follow: false, after }, signal)) {
      if (batch.kind === 'lines') yield batch.records;
      else if (!params.follow || isAboutNode(batch)) throw new SwarmdError('RUNTIME', batch.message);
    }
  } catch (error) {
    // The log of a pod that is deleted goes with it. Any other end must not look like that of the log.
    if (!params.follow || isCutOff || !hasCode(error, 'NOT_FOUND')) throw error;
  }
  signal.throwIfAborted();
}

function isAboutNode({ kind, taskId }: ServiceLogBatch): boolean {
  return kind === 'notice' && taskId === '';
}
