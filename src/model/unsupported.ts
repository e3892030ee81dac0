/** Errors with which an older daemon rejects a request that only a newer version understands. */
import { SwarmdError } from '../base/errors.ts';

const parts = ['method', 'parameter', 'field'] as const;

/** The part of a request that a daemon does not know. Errors carry it as `details.unsupported`. */
export type UnsupportedPart = (typeof parts)[number];

/** Version 0.1.0 sends no `details.unsupported`, only these texts. */
const textsOfFirstRelease: Readonly<Record<UnsupportedPart, RegExp>> = {
  method: /^there is no API method /,
  parameter: / has no parameter /,
  field: /: unknown field; /,
};

export function unknownMethodError(method: string): SwarmdError {
  return new SwarmdError('NOT_FOUND', `there is no API method ${method}`, {
    details: { unsupported: 'method' },
  });
}

/** The part of the request that the sender of `error` does not know, or null for any other error. */
export function unsupportedPart(error: unknown): UnsupportedPart | null {
  if (!(error instanceof SwarmdError)) return null;
  return (
    parts.find((part) => part === error.details['unsupported']) ??
    parts.find((part) => textsOfFirstRelease[part].test(error.message)) ??
    null
  );
}

/** Whether only an upgrade helps. An unknown field may instead be a mistake in a spec. */
export function isTooOld(error: unknown): boolean {
  const part = unsupportedPart(error);
  return part === 'method' || part === 'parameter';
}
