/** The causes of the reason `Invalid`, in Kubernetes' words. */
import type { StatusCause } from './status.ts';

const SHOWN_LENGTH_MAX = 300;

/** Objects are not shown: they are long, and may hold secrets. */
function shown(value: unknown): string {
  if (typeof value === 'object' || value === undefined) return '';
  return `: ${JSON.stringify(typeof value === 'string' ? value.slice(0, SHOWN_LENGTH_MAX) : value)}`;
}

export function required(field: string, why?: string): StatusCause {
  return {
    reason: 'FieldValueRequired',
    message: `Required value${why === undefined ? '' : `: ${why}`}`,
    field,
  };
}

export function invalidValue(field: string, value: unknown, why: string): StatusCause {
  return { reason: 'FieldValueInvalid', message: `Invalid value${shown(value)}: ${why}`, field };
}

export function unsupported(field: string, value: unknown, choices: readonly string[]): StatusCause {
  const supported = choices.map((one) => `"${one}"`).join(', ');
  return {
    reason: 'FieldValueNotSupported',
    message: `Unsupported value${shown(value)}: supported values: ${supported}`,
    field,
  };
}

export function duplicate(field: string, value: unknown): StatusCause {
  return { reason: 'FieldValueDuplicate', message: `Duplicate value${shown(value)}`, field };
}

export function forbiddenField(field: string, why: string): StatusCause {
  return { reason: 'FieldValueForbidden', message: `Forbidden: ${why}`, field };
}

export function tooLong(field: string, bytesMax: number): StatusCause {
  return { reason: 'FieldValueTooLong', message: `Too long: may not be more than ${bytesMax} bytes`, field };
}
