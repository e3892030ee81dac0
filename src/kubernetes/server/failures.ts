/** Turns swarmd's errors into Kubernetes' statuses. */
import { type ErrorCode, toSwarmdError } from '../../base/errors.ts';
import {
  alreadyExists,
  badRequest,
  conflict,
  expired,
  forbidden,
  internalError,
  invalid,
  notFound,
  StatusError,
  type Subject,
  tooLarge,
  unauthorized,
} from '../../manager/controllers/kubernetes/schema/status.ts';
import { jsonReply, type WholeReply } from './replies.ts';

/** Clients repeat a request up to ten times, which must outlast an election. */
const RETRY_SECONDS = 1;
const UNREACHABLE: readonly ErrorCode[] = ['NO_LEADER', 'UNAVAILABLE', 'CANCELLED'];

/** The status for an error that is about no particular object. */
export function statusOf(thrown: unknown): StatusError {
  if (thrown instanceof StatusError) return thrown;
  const { code, message, details } = toSwarmdError(thrown);
  const retry = { retryAfterSeconds: RETRY_SECONDS };
  if (UNREACHABLE.includes(code)) return new StatusError(503, 'ServiceUnavailable', message, retry);
  // A 401 would tell the user that the credential is bad.
  if (code === 'NOT_A_MANAGER' || details['authentication'] === 'unverifiable')
    return new StatusError(503, 'ServiceUnavailable', message);
  switch (code) {
    case 'UNAUTHENTICATED':
      return unauthorized(message);
    case 'PERMISSION_DENIED':
      return new StatusError(403, 'Forbidden', message);
    case 'NOT_FOUND':
      return new StatusError(404, 'NotFound', message);
    case 'CONFLICT':
      return details['reason'] === 'expired' ? expired(message) : new StatusError(409, 'Conflict', message);
    case 'INVALID_ARGUMENT':
    case 'FAILED_PRECONDITION':
    case 'AMBIGUOUS':
      return badRequest(message);
    case 'RESOURCE_EXHAUSTED':
      return new StatusError(429, 'TooManyRequests', message, retry);
    case 'OUTCOME_UNKNOWN':
    case 'TIMEOUT':
      return new StatusError(504, 'Timeout', message);
    default:
      return internalError(message);
  }
}

/** The status for an error of a call that changes something. */
export function writeStatusOf(thrown: unknown, subject: Subject, name: string): StatusError {
  if (thrown instanceof StatusError) return thrown;
  const { code, message, details } = toSwarmdError(thrown);
  const field = details['field'];
  switch (code) {
    case 'NOT_FOUND':
      return notFound(subject, name);
    case 'ALREADY_EXISTS':
      return alreadyExists(subject, name);
    case 'CONFLICT':
      return conflict(subject, name);
    case 'PERMISSION_DENIED':
      return forbidden(subject, name, message);
    case 'RESOURCE_EXHAUSTED':
      if (details['reason'] === 'busy') return statusOf(thrown);
      // Kubernetes too forbids what exceeds a quota.
      return details['bytes'] === undefined ? forbidden(subject, name, message) : tooLarge(message);
    // The leader may have been lost during the call. A 504 has no Retry-After, with which clients would repeat the change.
    case 'UNAVAILABLE':
    case 'CANCELLED':
      return new StatusError(504, 'Timeout', `the change may have been made: ${message}`);
    case 'INVALID_ARGUMENT':
    case 'FAILED_PRECONDITION':
    case 'PORT_IN_USE':
    case 'COMPOSE':
      return invalid(subject, name, [
        { reason: 'FieldValueInvalid', message, field: typeof field === 'string' ? field : 'spec' },
      ]);
    default:
      return statusOf(thrown);
  }
}

/** @param isWarned clients drop the message of a failed discovery, but print its warnings. */
export function failureReply({ status }: StatusError, isWarned: boolean): WholeReply {
  const { retryAfterSeconds } = status.details ?? {};
  const reply = jsonReply(status, status.code, isWarned ? [status.message] : []);
  return retryAfterSeconds === undefined ? reply : { ...reply, retryAfterSeconds };
}

export function hasReason(error: unknown, reason: string): boolean {
  return error instanceof StatusError && error.status.reason === reason;
}
