/**
 * Rejects oversized and denied requests in a way that lets every client read the error.
 *
 * Closing a connection while the client is still writing gives it EPIPE or a reset instead of the response. So the
 * response is sent at once, and the rest of the request is drained before the connection closes.
 */
import { STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';
import type { FastifyInstance } from 'fastify';
import { type SwarmdError, systemErrorCode } from '../base/errors.ts';
import { statusOfCode, tooLargeMessage } from './wire.ts';

/** Largest request line and headers, bytes. Some clients repeat the body in the query of their requests. */
export const HEADER_BYTES_MAX = 1024 * 1024;
/** How long the rest of a rejected request is drained. */
const DISCARD_MS = 60_000;

/** Applies to every route that is added afterwards. Each API still formats the error in its own way. */
export function rejectLargeBodies(app: FastifyInstance): void {
  const rejected = new WeakSet<object>();
  app.addHook('onError', (request, _reply, error, done) => {
    if (error.code === 'FST_ERR_CTP_BODY_TOO_LARGE') {
      error.message = tooLargeMessage(request.routeOptions.bodyLimit);
      rejected.add(request);
    }
    const isDenied = error.code === 'PERMISSION_DENIED' || error.code === 'UNAUTHENTICATED';
    if (isDenied && !request.raw.complete) rejected.add(request);
    done();
  });
  app.addHook('onSend', (request, reply, payload, done) => {
    if (rejected.has(request)) {
      const { socket } = request.raw;
      // With "close", Node would end the connection right after the response.
      void reply.header('connection', 'keep-alive');
      const cancel = limitDiscarding(socket);
      const wantsClose = !reply.raw.shouldKeepAlive;
      request.raw.resume().once('end', () => {
        cancel();
        if (wantsClose) socket.end();
      });
    }
    done(null, payload);
  });
}

/** Responds to a request that could not be parsed. Node calls this again for each further chunk of it. */
export function rejectMalformed(error: Error, socket: Duplex): void {
  if (socket.writableEnded) return;
  const code = systemErrorCode(error);
  if (!socket.writable || code === 'ECONNRESET') {
    socket.destroy();
    return;
  }
  const [status, message] =
    code === 'HPE_HEADER_OVERFLOW'
      ? [431, `the request's URL and headers are larger than the limit of ${HEADER_BYTES_MAX} bytes`]
      : [code === 'ERR_HTTP_REQUEST_TIMEOUT' ? 408 : 400, `invalid request: ${error.message}`];
  endWith(socket, status, JSON.stringify({ code: 'INVALID_ARGUMENT', message, details: {} }));
}

/** Responds to an upgrade request with an error that the clients of both APIs can read. */
export function refuseUpgrade(socket: Duplex, { code, message, details }: SwarmdError): void {
  socket.on('error', () => socket.destroy()).resume();
  if (socket.writable) endWith(socket, statusOfCode[code], JSON.stringify({ code, message, details }));
}

function endWith(socket: Duplex, status: number, body: string): void {
  const headers = `Content-Type: application/json\r\nContent-Length: ${Buffer.byteLength(body)}\r\nConnection: close`;
  socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${headers}\r\n\r\n${body}`);
  limitDiscarding(socket);
}

/** Destroys the connection unless it closes in time or the returned function is called. */
function limitDiscarding(socket: Duplex): () => void {
  const timer = setTimeout(() => socket.destroy(), DISCARD_MS).unref();
  const cancel = (): void => {
    clearTimeout(timer);
    socket.off('close', cancel);
  };
  socket.once('close', cancel);
  return cancel;
}
