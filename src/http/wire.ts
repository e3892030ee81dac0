/** The HTTP encoding of swarmd's own API, shared by server and client. */
import type { ErrorCode } from '../base/errors.ts';
import { findContract, operationsWith } from '../model/access/permissions.ts';
import { STACK_REQUEST_BYTES_MAX } from '../model/stack/limits.ts';

/** Every method is `POST /swarmd/v1/<method>` with its parameters as a JSON object. */
export const API_PREFIX = '/swarmd/v1';
/** Streams newline-delimited JSON, ending with an `{"error": ...}` line on failure. */
export const LOGS_METHOD = 'service.logs';
/** Its response is streamed. */
export const SNAPSHOT_METHOD = 'cluster.snapshot';

/** The status of a successful call. A framework's calls get 202, because their results come on its stream. */
export function successStatus(method: string): 200 | 202 {
  return findContract(method)?.isDeferred === true ? 202 : 200;
}

/** The largest request body: the biggest config in base64, with headroom. */
export const REQUEST_BYTES_MAX = 8 * 1024 * 1024;

/** The methods that carry a whole stack, and so have a higher limit. */
export const STACK_METHODS: readonly string[] = operationsWith('carriesStack');

export function requestBytesMax(method: string): number {
  return STACK_METHODS.includes(method) ? STACK_REQUEST_BYTES_MAX : REQUEST_BYTES_MAX;
}

/** The error for a larger request, on both server and client. */
export function tooLargeMessage(limit: number): string {
  return `the request is larger than ${limit} bytes (${limit / 2 ** 20} MiB), the limit of the API; send less at once`;
}

export interface ErrorBody {
  readonly code: ErrorCode;
  readonly message: string;
  readonly details: Readonly<Record<string, unknown>>;
}

/** HTTP status of each error code. */
export const statusOfCode: Readonly<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  COMPOSE: 400,
  UNAUTHENTICATED: 401,
  PERMISSION_DENIED: 403,
  NOT_FOUND: 404,
  AMBIGUOUS: 400,
  ALREADY_EXISTS: 409,
  CONFLICT: 409,
  FAILED_PRECONDITION: 412,
  RESOURCE_EXHAUSTED: 429,
  CANCELLED: 499,
  NOT_A_MANAGER: 503,
  NO_LEADER: 503,
  UNAVAILABLE: 503,
  LOCKED: 503,
  PORT_IN_USE: 503,
  OUTCOME_UNKNOWN: 504,
  TIMEOUT: 504,
  CORRUPT: 500,
  RUNTIME: 500,
  INTERNAL: 500,
};

/** Streams the changes of the cluster's summary, in the same form as {@link LOGS_METHOD}. */
export const WATCH_METHOD = 'cluster.watch';

/**
 * Browsers open the streaming methods as WebSockets, because they allow only six HTTP connections to a host for all
 * their tabs. Every message is JSON text. The client's first has the parameters. The server ends with
 * `{"error": ...}` on failure, and closes with 1000 otherwise.
 */
export const STREAM_PROTOCOL = 'swarmd.v1';
/** A browser cannot set headers on a WebSocket, so it offers its token as a second subprotocol with this prefix. */
export const TOKEN_PROTOCOL_PREFIX = 'bearer.';
/** The client's reply to the messages that it has processed. A browser's WebSocket has no other back-pressure. */
export const STREAM_ACK = '"ack"';
/** The messages that one reply stands for. Reading a reply costs the server about as much as sending a message. */
export const STREAM_ACK_MESSAGES = 8;
/** The most messages that the server sends ahead of these replies. */
export const STREAM_WINDOW = 16;

export function streamProtocols(token: string): string[] {
  return token === '' ? [STREAM_PROTOCOL] : [STREAM_PROTOCOL, `${TOKEN_PROTOCOL_PREFIX}${token}`];
}
