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
