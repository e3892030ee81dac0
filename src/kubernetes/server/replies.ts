/** What a route answers, and how that is sent. */
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { acceptsGzip, compress, GZIP_HEADERS } from '../../http/web/compression.ts';

export interface WholeReply {
  readonly status: number;
  readonly contentType: string;
  readonly body: string | Buffer;
  readonly warnings?: readonly string[];
  readonly retryAfterSeconds?: number;
}

export interface StreamReply {
  readonly contentType: string;
  readonly chunks: AsyncIterable<string | Buffer>;
}

/** `serve` takes over the connection, and resolves when it is done with it. */
export interface UpgradeReply {
  serve(): Promise<void>;
}

export type Reply = WholeReply | StreamReply | UpgradeReply;

export interface List {
  readonly kind: string;
  readonly items?: readonly unknown[];
  readonly rows?: readonly unknown[];
}

export const JSON_TYPE = 'application/json';
/** That of Kubernetes. */
const GZIP_BYTES_MIN = 128 * 1024;
/** The pods of a workload share their template, so the text of a list can be far larger than the state. */
export const WHOLE_LENGTH_MAX = 32 * 1024 * 1024;
const WARNINGS_MAX = 30;
const WARNING_LENGTH_MAX = 600;
/** How long a client may leave a stream unread. */
const STALL_MS = 10 * 60_000;
const COMMON_HEADERS = { 'Cache-Control': 'no-cache, private', 'X-Content-Type-Options': 'nosniff' } as const;

export function jsonReply(value: unknown, status = 200, warnings: readonly string[] = []): WholeReply {
  return { status, contentType: JSON_TYPE, body: `${JSON.stringify(value)}\n`, warnings };
}

/** The JSON text of a list or table, an item at a time. */
function* piecesOf({ items, rows, ...head }: List): Generator<string> {
  yield `${JSON.stringify(head).slice(0, -1)},"${rows === undefined ? 'items' : 'rows'}":[`;
  for (const [i, item] of (rows ?? items ?? []).entries()) yield (i === 0 ? '' : ',') + JSON.stringify(item);
  yield ']}';
}

/** A long list is encoded only as fast as the client reads it. */
export function listReply(list: List, warnings: readonly string[] = []): WholeReply | StreamReply {
  const pieces = piecesOf(list);
  let body = '';
  while (body.length <= WHOLE_LENGTH_MAX) {
    const next = pieces.next();
    if (next.done === true) return { status: 200, contentType: JSON_TYPE, body, warnings };
    body += next.value;
  }
  async function* chunks(): AsyncGenerator<string> {
    yield body;
    yield* pieces;
  }
  return { contentType: JSON_TYPE, chunks: chunks() };
}

export function textReply(body: string): WholeReply {
  return { status: 200, contentType: 'text/plain; charset=utf-8', body };
}

/** The values of `Warning` headers. Clients drop one that has a control character, and read it as UTF-8. */
export function warningHeaders(warnings: readonly string[]): string[] {
  const distinct = [...new Set(warnings)];
  const more = distinct.splice(WARNINGS_MAX).length;
  return [...distinct, ...(more === 0 ? [] : [`and ${more} more warnings`])].map((warning) => {
    const line = warning.replaceAll(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]+/gu, ' ');
    const short = line.length > WARNING_LENGTH_MAX ? `${line.slice(0, WARNING_LENGTH_MAX)}...` : line;
    return `299 - "${Buffer.from(short.replaceAll(/["\\]/g, '\\$&')).toString('latin1')}"`;
  });
}

export async function sendWhole(response: ServerResponse, reply: WholeReply): Promise<void> {
  const { status, contentType, warnings = [], retryAfterSeconds } = reply;
  const isCompressed = reply.body.length >= GZIP_BYTES_MIN && acceptsGzip(response.req.headers);
  // With a string as the body, Node would encode the headers as UTF-8 once more.
  const body = isCompressed ? await compress(reply.body, { level: 1 }) : Buffer.from(reply.body);
  response
    .writeHead(status, {
      ...COMMON_HEADERS,
      'Content-Type': contentType,
      'Content-Length': body.length,
      Warning: warningHeaders(warnings),
      ...(isCompressed && GZIP_HEADERS),
      ...(retryAfterSeconds !== undefined && { 'Retry-After': retryAfterSeconds }),
    })
    .end(body);
}

/** Takes the next chunk only once the client has read the last. Rejects if the stream did not reach its end. */
export async function sendStream(
  response: ServerResponse,
  reply: StreamReply,
  signal: AbortSignal,
): Promise<void> {
  response.writeHead(200, { ...COMMON_HEADERS, 'Content-Type': reply.contentType }).flushHeaders();
  for await (const chunk of reply.chunks) {
    if (response.write(chunk)) continue;
    using _limit = setTimeout(() => response.destroy(), STALL_MS);
    await once(response, 'drain', { signal });
  }
  response.end();
}
