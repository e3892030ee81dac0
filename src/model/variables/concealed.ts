/** Keeps the values of variables from secrets and configs out of what swarmd shows (ADR 75). */

/** The label with a container's {@link Concealed} parts, as JSON. */
export const CONCEALED_LABEL = 'swarmd.concealed';

/** Stands for a concealed value. */
export const CONCEALED = '<hidden by swarmd>';

/** Shorter values are not searched for: they occur in any text, and the gaps would give them away. */
const SEARCHED_LENGTH_MIN = 4;

/** The parts of a container that hold such values, or copies of them. */
export interface Concealed {
  /** Names of variables. */
  readonly env: readonly string[];
  /** Indexes into the command, and into the arguments. */
  readonly command: readonly number[];
  readonly args: readonly number[];
}

/** Replaces the values in a message: whole, by lines, and as programs quote them. */
export function withoutValues(text: string, values: readonly string[]): string {
  const forms = values
    .flatMap((value) => [
      value,
      JSON.stringify(value).slice(1, -1),
      ...value.split('\n').map((line) => line.trim()),
    ])
    .filter((form) => form.length >= SEARCHED_LENGTH_MIN && text.includes(form));
  if (forms.length === 0) return text;
  const longestFirst = [...new Set(forms)].toSorted((a, b) => b.length - a.length);
  return text.replace(new RegExp(longestFirst.map(RegExp.escape).join('|'), 'g'), CONCEALED);
}
