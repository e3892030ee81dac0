/**
 * The dashboard's HTTP server.
 * It listens on 127.0.0.1 only, guard.ts checks every request first, and the content security policy lets the browser
 * load only the dashboard's own files.
 */
import { randomBytes } from 'node:crypto';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { Clock } from '../../base/clock.ts';
import { SwarmdError, toSwarmdError } from '../../base/errors.ts';
import { statusOfCode } from '../../http/wire.ts';
import type { ApiClient } from '../../model/api.ts';
import { applyAction, planAction } from '../shared/actions.ts';
import { readAction } from './action-request.ts';
import { PageData } from './page-data.ts';
import { readAsset } from './assets.ts';
import { DATA_PREFIX, checkRequest, ACTION_PREFIX } from './guard.ts';
import { logLines } from './logs.ts';
import type { Plan } from '../views.ts';

const HEADERS = {
  'Content-Security-Policy': [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ].join('; '),
  'Cache-Control': 'no-store',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Referrer-Policy': 'no-referrer',
  'X-Content-Type-Options': 'nosniff',
} as const;

/** Limit on the length of a request body. */
const BODY_CHARACTERS = 4_096;

export interface DashboardOptions {
  /** 0 picks a free port. */
  readonly port: number;
  readonly api: ApiClient;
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
  const server = createServer(
    (request, response) => void respond(request, response, pages, { ...options, token }),
  );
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
      server.closeAllConnections();
      await closed;
    },
  };
}

type Options = DashboardOptions & { readonly token: string };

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
  try {
    const { method = '', headers, url = '' } = request;
    const [path = ''] = url.split('?');
    const rejection = checkRequest({ method, path, headers }, options.token);
    if (rejection !== null) {
      sendJson(rejection.status, { message: rejection.message });
      return;
    }
    if (!path.startsWith(DATA_PREFIX)) {
      const asset = readAsset(path);
      if (asset === null) sendJson(404, { message: `The dashboard has no ${path}.` });
      else send(200, asset.type, asset.body);
      return;
    }
    const signal = AbortSignal.any([gone.signal, options.signal]);
    const [, service] = /^\/api\/logs\/([0-9a-z]+)$/.exec(path) ?? [];
    if (service !== undefined) {
      response.writeHead(200, { ...HEADERS, 'Content-Type': 'application/x-ndjson' }).flushHeaders();
      await pipeline(Readable.from(logLines(options.api, service, signal)), response);
      return;
    }
    const result = path.startsWith(ACTION_PREFIX)
      ? await handleAction(path, await readBody(request), options.api, signal)
      : await pages.page(path, new URLSearchParams(url.slice(path.length)).get('seen'), signal);
    if (result === null) response.writeHead(204, HEADERS).end();
    else sendJson(200, result);
  } catch (error) {
    // A response that has begun cannot be turned into an error.
    if (response.headersSent) response.destroy();
    else {
      const { code, message } = toSwarmdError(error);
      sendJson(statusOfCode[code], { message });
    }
  }
}

/** Previews or applies an action. */
async function handleAction(
  path: string,
  body: string,
  api: ApiClient,
  signal: AbortSignal,
): Promise<Plan | null> {
  const action = readAction(body);
  if (path === `${ACTION_PREFIX}plan`) return await planAction(api, action, signal);
  if (path !== `${ACTION_PREFIX}apply`) throw new SwarmdError('NOT_FOUND', `the dashboard has no ${path}`);
  await applyAction(api, action, signal);
  return null;
}

async function readBody(request: IncomingMessage): Promise<string> {
  let text = '';
  for await (const chunk of request.setEncoding('utf8')) {
    text += chunk as string;
    if (text.length > BODY_CHARACTERS) throw new SwarmdError('INVALID_ARGUMENT', 'request body too long');
  }
  return text;
}
