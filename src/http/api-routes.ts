/**
 * The routes of swarmd's own API, `POST /swarmd/v1/METHOD` with the parameters as a JSON object, and `/metrics`. Every
 * error response has a code and a message.
 */
import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { invalidArgument, SwarmdError, toSwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { Caller } from '../model/access/caller.ts';
import type { InfoView, ServiceLogBatch, ServiceLogsParams, SnapshotInPieces } from '../model/api.ts';
import { type FrameworkEvent, SUBSCRIBE_METHOD } from '../model/frameworks/api.ts';
import { METRICS_TYPE } from '../model/metrics-text.ts';
import type { WatchMessage } from '../model/summary/api.ts';
import { readServiceLogsParams } from '../model/validation/task-io-schema.ts';
import { METHOD_ROUTE, UNKNOWN_ROUTE } from './access/operations.ts';
import type { OpenChannel } from './channel-server.ts';
import { jsonOnce } from './json-once.ts';
import { openApi } from './openapi.ts';
import {
  API_PREFIX,
  type ErrorBody,
  LOGS_METHOD,
  SNAPSHOT_METHOD,
  statusOfCode,
  requestBytesMax,
  STACK_METHODS,
  successStatus,
  WATCH_METHOD,
} from './wire.ts';

/** The daemon's implementation of the API. */
export interface ApiEndpoint {
  call(method: string, params: unknown, signal: AbortSignal, caller: Caller): Promise<unknown>;
  serviceLogs(params: ServiceLogsParams, signal: AbortSignal, caller: Caller): AsyncIterable<ServiceLogBatch>;
  /** `params` have not been validated. */
  watch(params: unknown, signal: AbortSignal, caller: Caller): AsyncIterable<WatchMessage>;
  /** `params` have not been validated. */
  subscribe(params: unknown, signal: AbortSignal, caller: Caller): AsyncIterable<FrameworkEvent>;
  /** The metrics in the Prometheus text format. */
  metrics(caller: Caller): Promise<Buffer>;
  readonly openChannel: OpenChannel;
}

interface ApiRoutesOptions {
  readonly endpoint: ApiEndpoint;
  readonly log: Logger;
  signalOf(reply: FastifyReply): AbortSignal;
  callerOf(request: IncomingMessage): Caller;
}

/** Adds the routes. `app` must be their own fastify scope, because this sets its error handler. */
export function addApiRoutes(
  app: FastifyInstance,
  { endpoint, log, signalOf, callerOf }: ApiRoutesOptions,
): void {
  const call = (method: string, request: FastifyRequest, reply: FastifyReply): Promise<unknown> =>
    endpoint.call(method, request.body ?? {}, signalOf(reply), callerOf(request.raw));
  app.setErrorHandler((error, _request, reply) => sendError(reply, error, log));
  app.get(`${API_PREFIX}/openapi.json`, async (request, reply) => {
    const { version } = (await call('info', request, reply)) as InfoView;
    return reply.send(openApi(version));
  });
  app.get('/metrics', async (request, reply) =>
    reply.type(METRICS_TYPE).send(await endpoint.metrics(callerOf(request.raw))),
  );
  app.post(`${API_PREFIX}/${LOGS_METHOD}`, (request, reply) =>
    sendLogs(endpoint, request, reply, signalOf(reply), callerOf(request.raw)),
  );
  for (const [method, open] of [
    [WATCH_METHOD, 'watch'],
    [SUBSCRIBE_METHOD, 'subscribe'],
  ] as const)
    app.post(`${API_PREFIX}/${method}`, (request, reply) => {
      const signal = signalOf(reply);
      return sendStream(endpoint[open](request.body ?? {}, signal, callerOf(request.raw)), reply, signal);
    });
  app.post(`${API_PREFIX}/${SNAPSHOT_METHOD}`, async (request, reply) => {
    const taken = await call(SNAPSHOT_METHOD, request, reply);
    return reply.type('application/json').send(Readable.from(snapshotText(taken as SnapshotInPieces)));
  });
  const serve = async (
    method: string,
    request: FastifyRequest,
    reply: FastifyReply,
  ): Promise<FastifyReply> => {
    const result = await call(method, request, reply);
    return reply
      .status(successStatus(method))
      .type('application/json')
      .send(JSON.stringify(result ?? null));
  };
  for (const method of STACK_METHODS)
    app.post(`${API_PREFIX}/${method}`, { bodyLimit: requestBytesMax(method) }, (request, reply) =>
      serve(method, request, reply),
    );
  app.post<{ Params: { method: string } }>(METHOD_ROUTE, (request, reply) =>
    serve(request.params.method, request, reply),
  );
  app.all(UNKNOWN_ROUTE, (request) => {
    throw new SwarmdError('NOT_FOUND', `there is no ${request.method} ${request.url} in this API`);
  });
}

/** Streams the snapshot as JSON with its state in base64, yielding to the event loop between chunks. */
async function* snapshotText({ state, ...others }: SnapshotInPieces): AsyncGenerator<string, undefined> {
  yield `${JSON.stringify(others).slice(0, -1)},"state":"`;
  let rest: Uint8Array = new Uint8Array();
  for (const piece of state) {
    const bytes = Buffer.concat([rest, piece]);
    // Encode whole groups of three bytes, so that there is no padding between chunks.
    const whole = bytes.length - (bytes.length % 3);
    yield bytes.toString('base64', 0, whole);
    rest = bytes.subarray(whole);
    await setImmediate();
  }
  yield `${Buffer.from(rest).toString('base64')}"}`;
}

async function sendStream(
  source: AsyncIterable<unknown>,
  reply: FastifyReply,
  signal: AbortSignal,
): Promise<FastifyReply> {
  const messages = source[Symbol.asyncIterator]();
  // A stream that cannot start fails with an error status.
  const first = await messages.next();
  const stream = Readable.from(jsonLines(Promise.resolve(first), messages, signal));
  // A generator that has not started skips its `finally`, as when the client has already left.
  stream.once('close', () => void messages.return?.());
  return reply.type('application/x-ndjson').send(stream);
}

async function sendLogs(
  endpoint: ApiEndpoint,
  request: FastifyRequest,
  reply: FastifyReply,
  signal: AbortSignal,
  caller: Caller,
): Promise<FastifyReply> {
  const records = endpoint.serviceLogs(parseLogsParams(request.body), signal, caller)[Symbol.asyncIterator]();
  // Start before sending headers, so that an unknown name gives an error status instead of a broken stream.
  const first = records.next();
  // Avoid an unhandled rejection if the client disconnects before `first` is awaited.
  first.catch(() => {});
  await Promise.race([first, setImmediate()]);
  return reply.type('application/x-ndjson').send(Readable.from(jsonLines(first, records, signal)));
}

function sendError(reply: FastifyReply, error: unknown, log: Logger): FastifyReply {
  const fault = fromFastify(error);
  if (fault.code === 'INTERNAL') log.error('request failed', { error: fault.message, stack: fault.stack });
  return reply
    .status(statusOfCode[fault.code])
    .type('application/json')
    .send(JSON.stringify(errorBody(fault)));
}

/** Yields one JSON object per line. An error becomes the last line. */
async function* jsonLines<T>(
  first: Promise<IteratorResult<T>>,
  records: AsyncIterator<T>,
  signal: AbortSignal,
): AsyncGenerator<string> {
  try {
    let step = await first;
    while (step.done !== true) {
      yield `${jsonOnce(step.value)}\n`;
      step = await records.next();
    }
    signal.throwIfAborted();
  } catch (error) {
    const reason = signal.aborted ? signal.reason : error;
    yield `${JSON.stringify({ error: errorBody(toSwarmdError(reason)) })}\n`;
  } finally {
    // Close the source even if the client disconnected.
    await records.return?.();
  }
}

function errorBody(error: SwarmdError): ErrorBody {
  return { code: error.code, message: error.message, details: error.details };
}

/** Maps fastify's own 4xx errors (invalid JSON, body too large) to client errors. */
function fromFastify(error: unknown): SwarmdError {
  if (error instanceof SwarmdError) return error;
  const status = (error as { statusCode?: number } | null)?.statusCode ?? 500;
  if (status === 413) return toSwarmdError(error, 'RESOURCE_EXHAUSTED');
  return toSwarmdError(error, status >= 400 && status < 500 ? 'INVALID_ARGUMENT' : 'INTERNAL');
}

export function parseLogsParams(body: unknown): ServiceLogsParams {
  const params = readServiceLogsParams(body);
  if (params.ok) return params.value;
  throw invalidArgument(`service.logs: ${params.reason}`);
}
