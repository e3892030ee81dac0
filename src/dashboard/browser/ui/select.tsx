/** A filter with many choices. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { naturalCompare } from '../../../presentation/format.ts';

interface SelectProps {
  /** What is chosen, such as `stack`. */
  readonly noun: string;
  readonly label?: string;
  readonly options: readonly { readonly id: string; readonly name: string }[];
  /** An id; empty for all. */
  readonly value: string;
  readonly onChange: (id: string) => void;
}

/** Options that are their own ids, each once. */
export function namedOptions(names: Iterable<string>): SelectProps['options'] {
  return [...new Set(names)].filter(Boolean).map((name) => ({ id: name, name }));
}

export function Select({
  noun,
  label = `Filter by ${noun}`,
  options,
  value,
  onChange,
}: SelectProps): JSX.Element {
  // There may be a thousand, whose names change far less often than their rows.
  const items = useMemo(
    () =>
      options
        .toSorted((a, b) => naturalCompare(a.name, b.name))
        .map(({ id, name }) => (
          <option key={id} value={id}>
            {name}
          </option>
        )),
    [options.map(({ id, name }) => `${id} ${name}`).join('\n')],
  );
  return (
    <select aria-label={label} value={value} onChange={({ currentTarget }) => onChange(currentTarget.value)}>
      <option value="">All {noun}s</option>
      {value !== '' && !options.some(({ id }) => id === value) && <option value={value}>{value}</option>}
      {items}
    </select>
  );
}
