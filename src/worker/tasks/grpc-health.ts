/**
 * A client of the gRPC health checking protocol (`grpc.health.v1.Health/Check`), over HTTP/2 without TLS. The request and
 * the response have one field each, so they are encoded here.
 */
import { connect, type IncomingHttpHeaders } from 'node:http2';
import { isIPv6 } from 'node:net';
import type { TaskAddress } from '../types.ts';

/** A message's prefix: a compression flag and its length. */
const PREFIX_BYTES = 5;
const RESPONSE_BYTES_MAX = 4_096;
const STATUS_NAMES = ['UNKNOWN', 'SERVING', 'NOT_SERVING', 'SERVICE_UNKNOWN'];
const CALL_FAILURES: Readonly<Record<string, string>> = {
  5: 'the server does not know this service',
  12: 'the server does not implement grpc.health.v1.Health',
};

/** Returns why `service` is not serving, or '' if it is. */
export function checkGrpcHealth(
  { host, port }: TaskAddress,
  service: string,
  signal: AbortSignal,
): Promise<string> {
  signal.throwIfAborted();
  return new Promise((resolve) => {
    const session = connect(`http://${isIPv6(host) ? `[${host}]` : host}:${port}`);
    const finish = (failure: string): void => {
      resolve(failure);
      session.destroy();
    };
    signal.addEventListener('abort', () => session.destroy(), { once: true });
    session.on('error', (error: Error) => finish(error.message));
    const call = session.request({
      ':method': 'POST',
      ':path': '/grpc.health.v1.Health/Check',
      'content-type': 'application/grpc',
      te: 'trailers',
      'user-agent': 'swarmd-probe',
    });
    // A call that fails at once has its status among the headers.
    const fields: IncomingHttpHeaders = {};
    let body = Buffer.alloc(0);
    call.on('response', (headers) => Object.assign(fields, headers));
    call.on('trailers', (trailers) => Object.assign(fields, trailers));
    call.on('data', (chunk: Buffer) => {
      body = Buffer.concat([body, chunk]);
      if (body.length > RESPONSE_BYTES_MAX) finish('the response is too large for a health check');
    });
    call.on('error', (error: Error) => finish((error.cause instanceof Error ? error.cause : error).message));
    call.on('close', () => finish(failureOf(fields, body)));
    call.end(request(service));
  });
}

function request(service: string): Buffer {
  const name = Buffer.from(service);
  const message =
    name.length === 0 ? name : Buffer.concat([Buffer.from([0x0a, ...varint(name.length)]), name]);
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

function varint(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...varint(value >>> 7)];
}

function failureOf(fields: IncomingHttpHeaders, body: Buffer): string {
  const code = fields['grpc-status'];
  if (typeof code !== 'string' || !/^\d{1,2}$/.test(code)) return 'the response is not gRPC';
  if (code !== '0') return CALL_FAILURES[code] ?? `the call failed with gRPC status ${code}`;
  // Field 1, a varint. Protobuf omits it if it is 0.
  const status = body[PREFIX_BYTES] === 0x08 ? (body[PREFIX_BYTES + 1] ?? 0) : 0;
  return status === 1 ? '' : `answered ${STATUS_NAMES[status] ?? status}`;
}
