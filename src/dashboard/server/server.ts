/**
 * The dashboard's HTTP server.
 * It listens on 127.0.0.1 only, guard.ts checks every request first, and the content security policy lets the browser
 * load only the dashboard's own files.
 */
import { randomBytes } from 'node:crypto';
import { createServer, type IncomingMessage, type ServerResponse, STATUS_CODES } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { type Clock, systemClock } from '../../base/clock.ts';
import { invalidArgument, SwarmdError, toSwarmdError } from '../../base/errors.ts';
import { authorizationOf, streamMethodOf } from '../../http/streams/handshake.ts';
import { StreamServer, type Upgrade } from '../../http/streams/server.ts';
import { compressResult, GZIP_HEADERS } from '../../http/web/compression.ts';
import { WebFiles } from '../../http/web/files.ts';
import { securityHeaders } from '../../http/web/policy.ts';
import { type ErrorBody, requestBytesMax, statusOfCode, tooLargeMessage } from '../../http/wire.ts';
import { loadDashboardBundle } from '../../system/dashboard-bundle.ts';
import type { WatchingClient } from '../../model/api.ts';
import { handleAction } from '../../compat/dashboard/action-request.ts';
import { PageData } from '../../compat/dashboard/page-data.ts';
import { forwardCall, forwardedStreams } from './forwarding.ts';
import { ACTION_PREFIX, CALL_PREFIX, checkRequest, checkStream, DATA_PREFIX } from './guard.ts';
import { logLines } from '../../compat/dashboard/logs.ts';

const HEADERS = securityHeaders();

/** Limit on the body of a request to `/api/action/`. */
const ACTION_BYTES_MAX = 4_096;

export interface DashboardOptions {
  /** 0 picks a free port. */
  readonly port: number;
  readonly api: WatchingClient;
  readonly clock: Clock;
  /** Aborts all responses. */
  readonly signal: AbortSignal;
}

export interface Dashboard {
  /** The URL to open, including the token. */
  readonly address: string;
  close(): Promise<void>;
}

/** Starts the server. Throws PORT_IN_USE if it cannot listen. */
export async function serveDashboard(options: DashboardOptions): Promise<Dashboard> {
  const pages = new PageData(options.api, options.clock, options.signal);
  const token = randomBytes(24).toString('hex');
  const served = { ...options, token, files: new WebFiles(loadDashboardBundle, 'command') };
  const streams = new StreamServer(systemClock());
  const server = createServer(
    { shouldUpgradeCallback: (request) => streamMethodOf(request) !== null },
    (request, response) => void respond(request, response, pages, served),
  );
  server.on('upgrade', (request, client, head) => openStream({ request, client, head }, streams, served));
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause: NodeJS.ErrnoException) => {
      const message = `the dashboard cannot listen on port ${options.port}: ${cause.message}; choose another with --port`;
      reject(new SwarmdError('PORT_IN_USE', message, { cause }));
    });
    server.listen(options.port, '127.0.0.1', resolve);
  });
  const { port } = server.address() as AddressInfo;
  return {
    // Browsers never send the fragment.
    address: `http://127.0.0.1:${port}/#token=${token}`,
    close: async () => {
      const closed = new Promise((resolve) => server.close(resolve));
      streams.close(stopped());
      server.closeAllConnections();
      await closed;
    },
  };
}

type Options = DashboardOptions & { readonly token: string; readonly files: WebFiles };

function stopped(): SwarmdError {
  return new SwarmdError('UNAVAILABLE', '"swarmd dashboard" has stopped');
}

function openStream(upgrade: Upgrade, streams: StreamServer, { token, api }: Options): void {
  const { request, client } = upgrade;
  client.on('error', () => client.destroy());
  const method = streamMethodOf(request);
  const rejection = checkStream({ ...request.headers, authorization: authorizationOf(request) }, token);
  if (rejection?.code === 'UNAUTHENTICATED')
    streams.refuse(upgrade, new SwarmdError(rejection.code, rejection.message));
  else if (rejection !== null || method === null) {
    const status = rejection?.status ?? 404;
    client.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\n\r\n`, () =>
      client.destroy(),
    );
  } else streams.serve(upgrade, { method, caller: '', source: forwardedStreams(api) });
}

async function sendResult(request: IncomingMessage, response: ServerResponse, json: string): Promise<void> {
  const compressed = await compressResult(request.headers, json);
  const encoding = compressed === null ? {} : GZIP_HEADERS;
  response
    .writeHead(200, { ...HEADERS, ...encoding, 'Content-Type': 'application/json' })
    .end(compressed ?? json);
}

async function respond(
  request: IncomingMessage,
  response: ServerResponse,
  pages: PageData,
  options: Options,
): Promise<void> {
  const gone = new AbortController();
  response.once('close', () => gone.abort());
  const send = (status: number, type: string, body: string): void => {
    response.writeHead(status, { ...HEADERS, 'Content-Type': type }).end(body);
  };
  const sendJson = (status: number, value: unknown): void =>
    send(status, 'application/json', JSON.stringify(value));
  const { method = '', headers, url = '' } = request;
  const [path = ''] = url.split('?');
  const isCall = path.startsWith(CALL_PREFIX);
  const sendError = (status: number, { code, message, details = {} }: Partial<ErrorBody>): void =>
    sendJson(status, isCall ? { code, message, details } : { message });
  try {
    const rejection = checkRequest({ method, path, headers }, options.token);
    if (rejection !== null) {
      sendError(rejection.status, rejection);
      return;
    }
    const signal = AbortSignal.any([gone.signal, options.signal]);
    if (isCall) {
      const name = path.slice(CALL_PREFIX.length);
      const result = await forwardCall(options.api, name, await readParams(request, name), signal);
      await sendResult(request, response, JSON.stringify(result ?? null));
      return;
    }
    if (!path.startsWith(DATA_PREFIX)) {
      await options.files.serve(request, response);
      return;
    }
    const [, service] = /^\/api\/logs\/([0-9a-z]+)$/.exec(path) ?? [];
    if (service !== undefined) {
      response.writeHead(200, { ...HEADERS, 'Content-Type': 'application/x-ndjson' }).flushHeaders();
      await pipeline(Readable.from(logLines(options.api, service, signal)), response);
      return;
    }
    const result = path.startsWith(ACTION_PREFIX)
      ? await handleAction(path, await readActionBody(request), options.api, signal)
      : await pages.page(path, new URLSearchParams(url.slice(path.length)).get('seen'), signal);
    if (result === null) response.writeHead(204, HEADERS).end();
    else sendJson(200, result);
  } catch (error) {
    // A response that has begun cannot be turned into an error.
    if (response.headersSent) response.destroy();
    else {
      const failure = toSwarmdError(error);
      sendError(statusOfCode[failure.code], failure);
    }
  }
}

/** Reads the whole body even if it is too long, so that the client gets the error instead of a reset. */
async function readBody(request: IncomingMessage, limit: number, tooLong: SwarmdError): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes <= limit) chunks.push(chunk);
  }
  if (bytes > limit) throw tooLong;
  return Buffer.concat(chunks).toString('utf8');
}

function readActionBody(request: IncomingMessage): Promise<string> {
  return readBody(request, ACTION_BYTES_MAX, invalidArgument('request body too long'));
}

async function readParams(request: IncomingMessage, method: string): Promise<unknown> {
  const limit = requestBytesMax(method);
  const text = await readBody(request, limit, new SwarmdError('RESOURCE_EXHAUSTED', tooLargeMessage(limit)));
  try {
    return text === '' ? {} : JSON.parse(text);
  } catch (cause) {
    throw new SwarmdError('INVALID_ARGUMENT', 'the body of the request is not JSON', { cause });
  }
}
