/** Errors in the format of the Docker API: a status and `{"message": ...}`, with the texts that clients match on. */
import { type ErrorCode, SwarmdError } from '../../base/errors.ts';
import { isAuthenticationError } from '../../model/access/token.ts';

/** An error response of the Docker API. */
export class DockerError extends Error {
  override readonly name = 'DockerError';
  readonly status: number;

  constructor(status: number, message: string, options: { readonly cause?: unknown } = {}) {
    super(message, options);
    this.status = status;
  }
}

/** Docker's managers respond over gRPC, and the gRPC code appears in the message. */
type GrpcCode =
  | 'InvalidArgument'
  | 'NotFound'
  | 'AlreadyExists'
  | 'FailedPrecondition'
  | 'Unimplemented'
  | 'ResourceExhausted'
  | 'PermissionDenied'
  | 'Unavailable'
  | 'Unknown';

/** Docker's mapping of gRPC codes to HTTP statuses. */
const statusOfGrpc: Readonly<Record<GrpcCode, number>> = {
  InvalidArgument: 400,
  NotFound: 404,
  AlreadyExists: 409,
  FailedPrecondition: 400,
  Unimplemented: 501,
  ResourceExhausted: 503,
  PermissionDenied: 403,
  Unavailable: 503,
  Unknown: 500,
};

/** An error formatted as if it came from a Docker manager. */
export function managerError(code: GrpcCode, message: string): DockerError {
  return new DockerError(statusOfGrpc[code], `rpc error: code = ${code} desc = ${message}`);
}

/** Docker's message on a worker. */
export const NOT_A_MANAGER =
  "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.";
/** Docker's message on a node that is not in a cluster. */
export const NO_SWARM =
  'This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.';

/** Docker's message on a locked manager. */
export const SWARM_LOCKED =
  'Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.';

function notManaging({ isMember, isLocked }: Readonly<Record<string, unknown>>): string {
  if (isLocked === true) return SWARM_LOCKED;
  return isMember === false ? NO_SWARM : NOT_A_MANAGER;
}

const grpcOfCode: Partial<Record<ErrorCode, GrpcCode>> = {
  INVALID_ARGUMENT: 'InvalidArgument',
  COMPOSE: 'InvalidArgument',
  ALREADY_EXISTS: 'AlreadyExists',
  FAILED_PRECONDITION: 'FailedPrecondition',
  RESOURCE_EXHAUSTED: 'InvalidArgument',
  PERMISSION_DENIED: 'PermissionDenied',
  UNAUTHENTICATED: 'PermissionDenied',
};

/** Converts an error of swarmd's own API to Docker's status and wording. */
export function toDockerError(error: unknown): DockerError {
  if (error instanceof DockerError) return error;
  if (isAuthenticationError(error)) return new DockerError(401, error.message);
  if (!(error instanceof SwarmdError)) {
    return new DockerError(500, error instanceof Error ? error.message : String(error), { cause: error });
  }
  const { code, message, details } = error;
  const { kind, ref } = details;
  switch (code) {
    case 'NOT_FOUND':
      return typeof kind === 'string' && typeof ref === 'string'
        ? new DockerError(404, `${kind} ${ref} not found`)
        : managerError('NotFound', message);
    case 'AMBIGUOUS':
      return new DockerError(400, message.replace(/;.*$/, ''));
    case 'CONFLICT':
      return managerError('Unknown', 'update out of sequence');
    case 'NOT_A_MANAGER':
      return new DockerError(503, notManaging(details));
    case 'NO_LEADER':
    case 'UNAVAILABLE':
    case 'TIMEOUT':
    case 'OUTCOME_UNKNOWN':
    case 'CANCELLED':
    case 'LOCKED':
      return new DockerError(503, message);
    default: {
      const grpc = grpcOfCode[code];
      return grpc === undefined
        ? new DockerError(500, message, { cause: error })
        : managerError(grpc, message);
    }
  }
}
