/** Failures as Kubernetes' API reports them. Clients branch on `reason`, `code` and the causes. */

export interface StatusCause {
  /** Such as `FieldValueRequired`. */
  readonly reason: string;
  readonly message: string;
  readonly field?: string;
}

export interface StatusDetails {
  readonly name?: string;
  readonly group?: string;
  /** The plural, except with the reason `Invalid`. */
  readonly kind?: string;
  readonly uid?: string;
  readonly causes?: readonly StatusCause[];
  readonly retryAfterSeconds?: number;
}

export interface Status {
  readonly kind: 'Status';
  readonly apiVersion: 'v1';
  readonly metadata: Readonly<Record<string, never>>;
  readonly status: 'Failure';
  readonly message: string;
  readonly reason: string;
  readonly details?: StatusDetails;
  readonly code: number;
}

export class StatusError extends Error {
  readonly status: Status;

  constructor(code: number, reason: string, message: string, details?: StatusDetails) {
    super(message);
    this.name = 'StatusError';
    this.status = {
      kind: 'Status',
      apiVersion: 'v1',
      metadata: {},
      status: 'Failure',
      message,
      reason,
      ...(details !== undefined && { details }),
      code,
    };
  }
}

/** What a message needs of a resource. */
export interface Subject {
  readonly kind: string;
  readonly group: string;
  readonly plural: string;
}

const CAUSES_MAX = 100;

function qualified(name: string, group: string): string {
  return group === '' ? name : `${name}.${group}`;
}

function titleOf({ plural, group }: Subject, name: string): string {
  return name === '' ? qualified(plural, group) : `${qualified(plural, group)} ${JSON.stringify(name)}`;
}

function detailsOf({ plural, group }: Subject, name: string): StatusDetails {
  return { ...(name !== '' && { name }), ...(group !== '' && { group }), kind: plural };
}

export function badRequest(message: string): StatusError {
  return new StatusError(400, 'BadRequest', message);
}

export function unauthorized(message: string): StatusError {
  return new StatusError(401, 'Unauthorized', message);
}

/** @param name '' for the whole collection. */
export function forbidden(subject: Subject, name: string, why: string): StatusError {
  const message = `${titleOf(subject, name)} is forbidden: ${why}`;
  return new StatusError(403, 'Forbidden', message, detailsOf(subject, name));
}

export function notFound(subject: Subject, name: string): StatusError {
  return new StatusError(404, 'NotFound', `${titleOf(subject, name)} not found`, detailsOf(subject, name));
}

export function pathNotFound(message = 'the server could not find the requested resource'): StatusError {
  return new StatusError(404, 'NotFound', message, {});
}

export function methodNotAllowed(
  message = 'the server does not allow this method on the requested resource',
): StatusError {
  return new StatusError(405, 'MethodNotAllowed', message, {});
}

export function notAcceptable(message: string): StatusError {
  return new StatusError(406, 'NotAcceptable', message);
}

export function alreadyExists(subject: Subject, name: string): StatusError {
  const message = `${titleOf(subject, name)} already exists`;
  return new StatusError(409, 'AlreadyExists', message, detailsOf(subject, name));
}

export function conflict(
  subject: Subject,
  name: string,
  why = 'the object has been modified; please apply your changes to the latest version and try again',
): StatusError {
  const message = `Operation cannot be fulfilled on ${titleOf(subject, name)}: ${why}`;
  return new StatusError(409, 'Conflict', message, detailsOf(subject, name));
}

/** A watch or list from a version that is not kept. */
export function expired(message: string): StatusError {
  return new StatusError(410, 'Expired', message);
}

export function tooLarge(why: string): StatusError {
  return new StatusError(413, 'RequestEntityTooLarge', `Request entity too large: ${why}`);
}

export function unsupportedMediaType(accepted: readonly string[]): StatusError {
  const message = `the body of the request was in an unknown format - accepted media types include: ${accepted.join(', ')}`;
  return new StatusError(415, 'UnsupportedMediaType', message);
}

/** kubectl prints the causes of this reason, and not its message. */
export function invalid({ kind, group }: Subject, name: string, all: readonly StatusCause[]): StatusError {
  const causes = all.slice(0, CAUSES_MAX);
  const texts = causes.map(({ field, message }) => (field === undefined ? message : `${field}: ${message}`));
  const why = texts.length === 1 ? texts.join('') : `[${texts.join(', ')}]`;
  const message = `${qualified(kind, group)} ${JSON.stringify(name)} is invalid: ${why}`;
  const details = { ...(name !== '' && { name }), ...(group !== '' && { group }), kind, causes };
  return new StatusError(422, 'Invalid', message, details);
}

export function internalError(why: string): StatusError {
  return new StatusError(500, 'InternalError', `Internal error occurred: ${why}`);
}

export function serviceUnavailable(message: string): StatusError {
  return new StatusError(503, 'ServiceUnavailable', message);
}
