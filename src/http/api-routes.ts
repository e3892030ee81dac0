/**
 * swarmd's own API under /swarmd/v1: `POST /swarmd/v1/METHOD` with the parameters as a JSON object. Beside it, the metrics.
 *
 * Invariant: a request body is bounded; an error always has a code and a message.
 */
import { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { SwarmdError, toSwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { InfoView, ServiceLogBatch, ServiceLogsParams, SnapshotInPieces } from '../model/api.ts';
import { METRICS_TYPE } from '../model/metrics-text.ts';
import { readServiceLogsParams } from '../model/validation/task-io-schema.ts';
import type { OpenChannel } from './channel-server.ts';
import { openApi } from './openapi.ts';
import {
  API_PREFIX,
  type ErrorBody,
  LOGS_METHOD,
  SNAPSHOT_METHOD,
  statusOfCode,
  tooLargeMessage,
} from './wire.ts';

/** What the server serves: the node's end of the API. */
export interface ApiEndpoint {
  call(method: string, params: unknown, signal: AbortSignal): Promise<unknown>;
  serviceLogs(params: ServiceLogsParams, signal: AbortSignal): AsyncIterable<ServiceLogBatch>;
  /** In Prometheus' text format. */
  metrics(): Promise<Buffer>;
  readonly openChannel: OpenChannel;
}

interface OwnRoutesOptions {
  readonly endpoint: ApiEndpoint;
  readonly log: Logger;
  signalOf(reply: FastifyReply): AbortSignal;
}

/** Adds the routes. The instance must be the routes' own. */
export function addApiRoutes(app: FastifyInstance, { endpoint, log, signalOf }: OwnRoutesOptions): void {
  app.setErrorHandler((error, _request, reply) => sendError(reply, error, log));
  app.get(`${API_PREFIX}/openapi.json`, async (_request, reply) => {
    const { version } = (await endpoint.call('info', {}, signalOf(reply))) as InfoView;
    return reply.send(openApi(version));
  });
  app.get('/metrics', async (_request, reply) => reply.type(METRICS_TYPE).send(await endpoint.metrics()));
  app.post(`${API_PREFIX}/${LOGS_METHOD}`, (request, reply) =>
    sendLogs(endpoint, request, reply, signalOf(reply)),
  );
  app.post(`${API_PREFIX}/${SNAPSHOT_METHOD}`, async (request, reply) => {
    const taken = await endpoint.call(SNAPSHOT_METHOD, request.body ?? {}, signalOf(reply));
    return reply.type('application/json').send(Readable.from(snapshotText(taken as SnapshotInPieces)));
  });
  app.post<{ Params: { method: string } }>(`${API_PREFIX}/:method`, async (request, reply) => {
    const result = await endpoint.call(request.params.method, request.body ?? {}, signalOf(reply));
    return reply.type('application/json').send(JSON.stringify(result ?? null));
  });
  app.all(`${API_PREFIX}/*`, (request) => {
    throw new SwarmdError('NOT_FOUND', `there is no ${request.method} ${request.url} in this API`);
  });
}

/** The snapshot as JSON, its state in base64, in pieces between which other work is done. */
async function* snapshotText({ state, ...others }: SnapshotInPieces): AsyncGenerator<string, undefined> {
  yield `${JSON.stringify(others).slice(0, -1)},"state":"`;
  let rest: Uint8Array = new Uint8Array();
  for (const piece of state) {
    const bytes = Buffer.concat([rest, piece]);
    // Three bytes are four characters.
    const whole = bytes.length - (bytes.length % 3);
    yield bytes.toString('base64', 0, whole);
    rest = bytes.subarray(whole);
    await setImmediate();
  }
  yield `${Buffer.from(rest).toString('base64')}"}`;
}

async function sendLogs(
  endpoint: ApiEndpoint,
  request: FastifyRequest,
  reply: FastifyReply,
  signal: AbortSignal,
): Promise<FastifyReply> {
  const records = endpoint.serviceLogs(parseLogsParams(request.body), signal)[Symbol.asyncIterator]();
  // A wrong name fails the first step at once: then it is an error status, not a broken stream.
  const first = records.next();
  // The client may go before anybody looks at this step: then its failure is nobody's.
  first.catch(() => {});
  await Promise.race([first, setImmediate()]);
  return reply.type('application/x-ndjson').send(Readable.from(logLines(first, records, signal)));
}

function sendError(reply: FastifyReply, error: unknown, log: Logger): FastifyReply {
  const fault = fromFastify(error);
  if (fault.code === 'INTERNAL') log.error('request failed', { error: fault.message, stack: fault.stack });
  return reply
    .status(statusOfCode[fault.code])
    .type('application/json')
    .send(JSON.stringify(errorBody(fault)));
}

/** One JSON batch a line; what breaks it off becomes the last line, unless nobody is there to read it. */
async function* logLines(
  first: Promise<IteratorResult<ServiceLogBatch>>,
  records: AsyncIterator<ServiceLogBatch>,
  signal: AbortSignal,
): AsyncGenerator<string> {
  try {
    let step = await first;
    while (step.done !== true) {
      yield `${JSON.stringify(step.value)}\n`;
      step = await records.next();
    }
    signal.throwIfAborted();
  } catch (error) {
    const reason = signal.aborted ? signal.reason : error;
    yield `${JSON.stringify({ error: errorBody(toSwarmdError(reason)) })}\n`;
  } finally {
    // A reader that went away leaves the source open.
    await records.return?.();
  }
}

function errorBody(error: SwarmdError): ErrorBody {
  return { code: error.code, message: error.message, details: error.details };
}

/** Fastify's own refusals (bad JSON, body too large) are the caller's errors. */
function fromFastify(error: unknown): SwarmdError {
  if (error instanceof SwarmdError) return error;
  const status = (error as { statusCode?: number } | null)?.statusCode ?? 500;
  if (status === 413) return new SwarmdError('RESOURCE_EXHAUSTED', tooLargeMessage);
  return toSwarmdError(error, status >= 400 && status < 500 ? 'INVALID_ARGUMENT' : 'INTERNAL');
}

function parseLogsParams(body: unknown): ServiceLogsParams {
  const params = readServiceLogsParams(body);
  if (params.ok) return params.value;
  throw new SwarmdError('INVALID_ARGUMENT', `service.logs: ${params.reason}`);
}
