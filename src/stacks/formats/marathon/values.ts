/** Conversions that the readers of apps and pods share. */
import type { Field } from '../field.ts';

/** The member `key`, unless it is absent or the empty text, as it often is in exported definitions. */
export function filled(owner: Field | undefined, key: string): Field | undefined {
  const field = owner?.get(key);
  return field?.node.kind === 'scalar' && field.text() === '' ? undefined : field;
}

/** The number `key`, which may not be negative. */
export function amount(owner: Field | undefined, key: string, fallback: number): number {
  const field = owner?.get(key);
  if (field === undefined) return fallback;
  const value = field.number();
  if (value < 0) throw field.error(`must be 0 or more, but is ${value}`);
  return value;
}

/** The number of seconds `key`, in milliseconds. */
export function durationMs(owner: Field | undefined, key: string, fallbackSeconds: number): number {
  return Math.round(amount(owner, key, fallbackSeconds) * 1000);
}

/** Text that reaches the task as it is, although swarmd expands templates in it. */
export function literal(text: string): string {
  return text.replaceAll('{{', '{{"{{"}}');
}

export function shellCommand(script: string): string[] {
  return ['/bin/sh', '-c', script];
}
