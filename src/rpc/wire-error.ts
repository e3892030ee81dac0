/** Error serialization, and errors shared within the RPC layer. */
import { AssertionError } from '../base/assert.ts';
import { isErrorCode, SwarmdError, toSwarmdError } from '../base/errors.ts';
import type { WireError } from './frame.ts';
import { errorMessageCharactersMax } from './limits.ts';
import { decodeValue, encodeValue } from './message-pack.ts';

/** Maximum encoded size of an error's details; larger ones are omitted. */
const detailBytesMax = 16 * 1024;

/** Serializes an error: code, message and, if they are small plain data, details. */
export function toWireError(error: unknown): WireError {
  const { code, message, details } = toSwarmdError(error);
  return { code, message: message.slice(0, errorMessageCharactersMax), details: plainDetails(details) };
}

function plainDetails(details: Readonly<Record<string, unknown>>): unknown {
  try {
    const bytes = encodeValue(details);
    return bytes.byteLength <= detailBytesMax && decodeValue(bytes).ok ? details : {};
  } catch {
    return {};
  }
}

/** Deserializes a peer's error. A code that this version does not know becomes INTERNAL. */
export function fromWireError(error: WireError): SwarmdError {
  const { code, details } = error;
  const message = error.message.slice(0, errorMessageCharactersMax);
  const isRecord = typeof details === 'object' && details !== null && !Array.isArray(details);
  const known = isRecord ? (details as Record<string, unknown>) : {};
  if (isErrorCode(code)) return new SwarmdError(code, message, { details: known });
  return new SwarmdError('INTERNAL', message, { details: { ...known, unknownCode: code.slice(0, 64) } });
}

/** The error for an aborted signal: its reason if that is a SwarmdError, else CANCELLED. */
export function cancelled(signal: AbortSignal, what: string): SwarmdError {
  if (signal.reason instanceof SwarmdError) return signal.reason;
  return new SwarmdError('CANCELLED', `${what} was cancelled by its caller`, { cause: signal.reason });
}

/** RESOURCE_EXHAUSTED for a message over the size limit. */
export function tooLarge(what: string, bytes: number, bytesMax: number): SwarmdError {
  return new SwarmdError(
    'RESOURCE_EXHAUSTED',
    `${what} has ${bytes} bytes, over the limit of ${bytesMax} (messageBytesMax); send it in smaller parts`,
    { details: { bytes, bytesMax, limit: 'messageBytesMax' } },
  );
}

/** RESOURCE_EXHAUSTED for a count or buffer that has reached its limit. */
export function limitReached(what: string, limit: string, max: number): SwarmdError {
  return new SwarmdError(
    'RESOURCE_EXHAUSTED',
    `${what}: the limit of ${max} (${limit}) is reached; try again later`,
    {
      details: { limit, max },
    },
  );
}

/** Rethrows a handler's failed assertion as an uncaught exception, to crash the process. Ignores other errors. */
export function escalateAssertion(error: unknown): void {
  if (!(error instanceof AssertionError)) return;
  queueMicrotask(() => {
    throw error;
  });
}
