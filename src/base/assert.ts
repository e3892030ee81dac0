/** Assertions for invariants. A failed assertion is a bug: it must crash the process and never be caught. */

export class AssertionError extends Error {
  override readonly name = 'AssertionError';
}

/** Throws when `condition` is false. `message` names the broken invariant. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/** Returns `value`, or throws when it is null or undefined. */
export function assertDefined<T>(value: T | null | undefined, message: string): T {
  if (value === undefined || value === null) throw new AssertionError(message);
  return value;
}

/** Exhaustiveness check for a switch: compiles only when every case is handled. */
export function assertNever(value: never): never {
  throw new AssertionError(`unexpected value ${JSON.stringify(value)}`);
}
