/** Keeps the values of variables from secrets and configs out of what swarmd shows (ADR 75). */

/** The label with a container's {@link Concealed} parts, as JSON. */
export const CONCEALED_LABEL = 'swarmd.concealed';

/** The parts of a container that hold such values, or copies of them. */
export interface Concealed {
  /** Names of variables. */
  readonly env: readonly string[];
  /** Indexes into the command, and into the arguments. */
  readonly command: readonly number[];
  readonly args: readonly number[];
}

/** Images and users can set the label too, so it may be anything. */
export function concealedOf(labels: Readonly<Record<string, string>> | null | undefined): Concealed | null {
  try {
    const { env, command, args } = JSON.parse(labels?.[CONCEALED_LABEL] ?? '') as Concealed;
    return [env, command, args].every(Array.isArray) ? { env, command, args } : null;
  } catch {
    return null;
  }
}
