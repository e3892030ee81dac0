/** Sends samples exactly as they are written, and plays an engine that records what reaches it. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type RequestOptions } from 'node:http';
import { request as secureRequest, type RequestOptions as SecureOptions } from 'node:https';
import { text } from 'node:stream/consumers';
import { WATCH_METHOD } from '../../../src/http/wire.ts';
import type { Sample } from './samples.ts';

export interface Answer {
  readonly status: number;
  readonly text: string;
}

/** Tells a forwarded request from those that the daemon makes itself. */
const SAMPLE_HEADER = 'x-sample';

export function sendSample(
  to: RequestOptions | SecureOptions,
  { method, path, body, upgrade }: Omit<Sample, 'operation'>,
  token?: string,
): Promise<Answer> {
  const headers = {
    [SAMPLE_HEADER]: '1',
    ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
    ...(body === undefined ? {} : { 'content-type': 'application/json' }),
    ...(upgrade === undefined ? {} : { connection: 'Upgrade', upgrade }),
  };
  return new Promise((resolve, reject) => {
    const call = ('ca' in to ? secureRequest : request)({ agent: false, ...to, method, path, headers });
    call.once('upgrade', (_response, socket) => {
      socket.destroy();
      resolve({ status: 101, text: '' });
    });
    call.once('response', (response) => {
      const isEndless = path.endsWith(WATCH_METHOD) && response.statusCode === 200;
      (isEndless ? firstLine(response) : text(response)).then(
        (all) => resolve({ status: response.statusCode ?? 0, text: all }),
        reject,
      );
    });
    call.on('error', reject);
    call.end(body === undefined ? undefined : JSON.stringify(body));
  });
}

/** Closes the response. */
async function firstLine(response: IncomingMessage): Promise<string> {
  let read = '';
  for await (const chunk of response.setEncoding('utf8')) {
    read += chunk;
    if (read.includes('\n')) break;
  }
  return read;
}

/** In everything that the engine tells of its host. */
export const HOST_MARK = 'marked-host';

export interface RecordingEngine {
  /** The samples that reached it. */
  readonly received: IncomingMessage[];
  close(): void;
}

const engineAnswers: Readonly<Record<string, unknown>> = {
  '/_ping': 'OK',
  '/version': { Version: '28.0.0', ApiVersion: '1.50' },
  '/info': { Name: 'vm', HttpProxy: `http://user:${HOST_MARK}@proxy`, DockerRootDir: `/${HOST_MARK}` },
  '/networks': [{ Name: HOST_MARK, Scope: 'local' }],
  '/networks/host': { Name: 'host', Containers: { c: { Name: HOST_MARK } } },
  '/events': { Type: 'container', Actor: { Attributes: { name: HOST_MARK } } },
};

/** Without `describesHost` it knows no path, so that a real daemon starts no runtime on it. */
export async function startRecordingEngine(
  socketPath: string,
  describesHost: boolean,
): Promise<RecordingEngine> {
  const received: IncomingMessage[] = [];
  const server = createServer((from, to) => {
    if (SAMPLE_HEADER in from.headers) received.push(from);
    const path = (from.url ?? '').replace(/^\/v[\d.]+|\?.*/g, '');
    const answer = describesHost ? engineAnswers[path] : undefined;
    from.resume().once('end', () => {
      to.writeHead(answer === undefined ? 503 : 200, { 'content-type': 'application/json' });
      to.end(`${JSON.stringify(answer ?? { message: 'not served' })}\n`);
    });
  });
  server.on('upgrade', (from, socket) => {
    received.push(from);
    socket.on('error', () => socket.destroy());
    socket.end('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n');
  });
  await once(server.listen(socketPath), 'listening');
  const close = (): void => {
    server.close();
    server.closeAllConnections();
  };
  return { received, close };
}
