/** Reads the request that opens a WebSocket stream. */
import type { IncomingMessage } from 'node:http';
import { CHANNEL_METHOD } from '../socket-channel.ts';
import { API_PREFIX, LOGS_METHOD, TOKEN_PROTOCOL_PREFIX, WATCH_METHOD } from '../wire.ts';

const STREAM_METHODS = [WATCH_METHOD, LOGS_METHOD, CHANNEL_METHOD] as const;
export type StreamMethod = (typeof STREAM_METHODS)[number];

type Request = Pick<IncomingMessage, 'url' | 'headers'>;

/** The method that a request opens as a WebSocket; null for any other request. */
export function streamMethodOf({ url, headers }: Request): StreamMethod | null {
  if (headers.upgrade?.toLowerCase() !== 'websocket') return null;
  return STREAM_METHODS.find((method) => url === `${API_PREFIX}/${method}`) ?? null;
}

/** The Authorization header, or its equivalent for a token that is offered as a subprotocol. */
export function authorizationOf({ headers }: Request): string | undefined {
  const offer = headers['sec-websocket-protocol']
    ?.split(',')
    .map((protocol) => protocol.trim())
    .find((protocol) => protocol.startsWith(TOKEN_PROTOCOL_PREFIX));
  if (headers.authorization !== undefined || offer === undefined) return headers.authorization;
  return `Bearer ${offer.slice(TOKEN_PROTOCOL_PREFIX.length)}`;
}
