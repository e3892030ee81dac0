/** The browser's client of `/swarmd/v1`: calls by POST, streams by WebSocket. All failures are SwarmdErrors. */
import { isErrorCode, SwarmdError } from '../../../base/errors.ts';
import {
  API_PREFIX,
  type ErrorBody,
  STREAM_ACK,
  STREAM_ACK_MESSAGES,
  streamProtocols,
} from '../../../http/wire.ts';
import type { ApiMethod, ApiParams, ApiResult } from '../../../model/api.ts';
import { endSession, storedToken } from './session.ts';

function unreachable(): SwarmdError {
  return new SwarmdError('UNAVAILABLE', `cannot reach ${location.host}`);
}

/** Converts the body of an error. A refused token ends the session, unless it was replaced meanwhile. */
function errorOf({ code, message, details }: ErrorBody, token: string): SwarmdError {
  if (code === 'UNAUTHENTICATED' && token === storedToken()) endSession(message);
  return new SwarmdError(isErrorCode(code) ? code : 'INTERNAL', message, { details: { ...details } });
}

export async function call<M extends ApiMethod>(
  method: M,
  params: ApiParams<M>,
  { signal, token = storedToken() }: { readonly signal?: AbortSignal; readonly token?: string } = {},
): Promise<ApiResult<M>> {
  const headers = {
    'content-type': 'application/json',
    ...(token === '' ? {} : { authorization: `Bearer ${token}` }),
  };
  const request = { method: 'POST', headers, body: JSON.stringify(params), signal: signal ?? null };
  let response: Response;
  let body: unknown;
  try {
    response = await fetch(`${API_PREFIX}/${method}`, request);
    body = await response.json();
  } catch {
    // A proxy's error page is not JSON, and means the same.
    throw signal?.aborted === true ? new SwarmdError('CANCELLED', 'cancelled') : unreachable();
  }
  if (response.ok) return body as ApiResult<M>;
  throw errorOf(body as ErrorBody, token);
}

export interface Stream<T> extends AsyncIterable<T> {
  send(message: unknown): void;
}

/** Opens a streaming method. Iterate it once: it ends with the stream or the signal, and throws the stream's error. */
export function openStream<T>(method: string, params: unknown, signal: AbortSignal): Stream<T> {
  const token = storedToken();
  const socket = new WebSocket(`${API_PREFIX}/${method}`, streamProtocols(token));
  const unsent = [JSON.stringify(params)];
  const received: string[] = [];
  let closed: CloseEvent | null = null;
  let wake = (): void => {};
  const send = (text: string): void => {
    if (socket.readyState === WebSocket.CONNECTING) unsent.push(text);
    else if (socket.readyState === WebSocket.OPEN) socket.send(text);
  };
  const close = (): void => {
    socket.close();
    wake();
  };
  socket.addEventListener('open', () => unsent.splice(0).forEach(send));
  socket.addEventListener('message', ({ data }) => {
    received.push(data as string);
    wake();
  });
  socket.addEventListener('close', (event) => {
    closed = event;
    wake();
  });
  signal.addEventListener('abort', close);

  async function* messages(): AsyncGenerator<T> {
    let processed = 0;
    try {
      while (!signal.aborted) {
        const text = received.shift();
        if (text !== undefined) {
          const message = JSON.parse(text) as T & { readonly error?: ErrorBody };
          if (message.error !== undefined) throw errorOf(message.error, token);
          yield message as Awaited<T>;
          if (++processed % STREAM_ACK_MESSAGES === 0) send(STREAM_ACK);
        } else if (closed === null) await new Promise<void>((resolve) => (wake = resolve));
        else if (closed.code === 1000) return;
        else throw unreachable();
      }
    } finally {
      signal.removeEventListener('abort', close);
      close();
    }
  }
  return { send: (message) => send(JSON.stringify(message)), [Symbol.asyncIterator]: messages };
}
