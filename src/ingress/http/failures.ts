/** The responses for requests that no task could answer, and their form for gRPC clients. */
import { pages, textPage } from '../routing/pages.ts';
import type { Page } from '../routing/types.ts';

export const failures = {
  invalid: textPage(400, 'The request cannot be forwarded.\n'),
  slowBody: textPage(408, 'The request body did not arrive in time.\n'),
  tooLarge: pages.tooLarge,
  broken: textPage(502, 'The service did not send a valid response.\n'),
  unreachable: textPage(502, 'The service does not accept connections.\n'),
  noTask: textPage(503, 'The service has no ready task.\n', ['retry-after', '5']),
  busy: textPage(503, 'Too many requests are waiting.\n', ['retry-after', '1']),
  timeout: textPage(504, 'The service did not respond in time.\n'),
} as const;

const UNKNOWN = 2;
const GRPC_CODES: Readonly<Record<number, number>> = {
  400: 13, // INTERNAL
  401: 16, // UNAUTHENTICATED
  403: 7, // PERMISSION_DENIED
  404: 12, // UNIMPLEMENTED
  408: 4, // DEADLINE_EXCEEDED
  413: 8, // RESOURCE_EXHAUSTED
  429: 14, // UNAVAILABLE
  502: 14,
  503: 14,
  504: 4,
};

/** gRPC-Web is not gRPC: it needs neither HTTP/2 nor trailers. */
export function isGrpcType(contentType: string | undefined): boolean {
  return contentType?.startsWith('application/grpc') === true && !contentType.startsWith('-web', 16);
}

/** The fields that end a gRPC call with the error of `page`. */
export function grpcStatusOf({ status, headers, body }: Page): string[] {
  const isText = headers[headers.indexOf('content-type') + 1]?.startsWith('text/plain') === true;
  const message = isText ? Buffer.from(body).toString().trim() : `The router answered with status ${status}.`;
  return ['grpc-status', String(GRPC_CODES[status] ?? UNKNOWN), 'grpc-message', message];
}
