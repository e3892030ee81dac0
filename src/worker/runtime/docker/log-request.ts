/** Requests the log of a container from the engine. */
import type { Readable } from 'node:stream';
import type Dockerode from 'dockerode';
import type { Clock } from '../../../base/clock.ts';
import type { LogBatch, LogRequest } from '../../../model/task-io.ts';
import type { DockerEngine } from './engine.ts';
import { engineError } from './errors.ts';
import { gathered, logBatches, parsePosition, sinceOf } from './logs.ts';
import { attributeReader } from './log-attributes.ts';

export async function* containerLogs(
  engine: DockerEngine,
  clock: Clock,
  container: Dockerode.ContainerInspectInfo,
  request: LogRequest,
  signal: AbortSignal,
): AsyncIterable<LogBatch> {
  const { Id: id, Config: config } = container;
  const attributes = request.details === true ? attributeReader(container) : undefined;
  const after = request.after === undefined ? null : parsePosition(request.after);
  const tail = after === null && request.tail !== null ? String(request.tail) : 'all';
  const sinceMs = request.sinceMs === null ? null : (request.sinceMs / 1_000).toFixed(3);
  const since = after === null ? sinceMs : sinceOf(after);
  const streams = request.streams ?? ['stdout', 'stderr'];
  const inner = new AbortController();
  const onAbort = (): void => inner.abort(signal.reason);
  signal.addEventListener('abort', onAbort, { once: true });
  try {
    const stream = await engine.stream(`read the logs of task ${request.taskId}`, inner.signal, {
      method: 'GET',
      path: `/containers/${id}/logs`,
      query: {
        stdout: streams.includes('stdout'),
        stderr: streams.includes('stderr'),
        timestamps: true,
        follow: request.follow,
        tail,
        ...(attributes && { details: true }),
        ...(since === null ? {} : { since }),
      },
    });
    yield* logBatches(gathered(stream as Readable, clock, signal), config.Tty, after, attributes);
  } catch (error) {
    if (!signal.aborted) throw engineError(error, engine.host, 'the logs broke off');
  } finally {
    signal.removeEventListener('abort', onAbort);
    inner.abort();
  }
}
