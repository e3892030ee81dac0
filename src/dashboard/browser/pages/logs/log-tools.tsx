/** The controls above a log. They keep their values in the address. */
import type { ComponentChildren, JSX } from 'preact';
import { LOG_SEARCH_LENGTH_MAX } from '../../../../model/log-filter.ts';
import { setParameters } from '../../app/location.ts';
import { inputText } from '../../ui/format.ts';
import { LOG_RANGES, type LogChoices } from './log-choices.ts';

interface SelectProps {
  readonly label: string;
  readonly parameter: string;
  readonly value: string;
  /** The first is the default. */
  readonly options: readonly (readonly [value: string, title: string, ...unknown[]])[];
}

function Select({ label, parameter, value, options }: SelectProps): JSX.Element {
  const choose = (next: string): void =>
    setParameters({ [parameter]: next === options[0]?.[0] ? null : next });
  return (
    <select aria-label={label} value={value} onChange={({ currentTarget }) => choose(currentTarget.value)}>
      {options.map(([option, title]) => (
        <option key={option} value={option}>
          {title}
        </option>
      ))}
    </select>
  );
}

function TimeInput(props: {
  readonly label: string;
  readonly parameter: string;
  readonly ms: number | null;
}): JSX.Element {
  const { label, parameter, ms } = props;
  return (
    <label class="row soft">
      {label}
      <input
        type="datetime-local"
        step={1}
        min="1971-01-01T00:00"
        max="2999-01-01T00:00"
        value={ms === null ? '' : inputText(ms)}
        onChange={({ currentTarget: { value, validity } }) => {
          // A year is too early until its last digit is typed.
          if (validity.valid) setParameters({ [parameter]: value === '' ? null : new Date(value).getTime() });
        }}
      />
    </label>
  );
}

interface LogToolsProps {
  readonly choices: LogChoices;
  readonly containers: readonly string[];
  readonly children: ComponentChildren;
}

export function LogTools({ choices, containers, children }: LogToolsProps): JSX.Element {
  const { search, range, fromMs, toMs, stream, container } = choices;
  const names = [...new Set([...containers, container])].filter(Boolean);
  return (
    <div class="log-tools row">
      <input
        type="search"
        aria-label="Search the logs"
        placeholder="Search the logs"
        maxLength={LOG_SEARCH_LENGTH_MAX}
        value={search}
        onInput={({ currentTarget }) => setParameters({ 'logs.search': currentTarget.value })}
      />
      <Select label="Time range" parameter="logs.range" value={range} options={LOG_RANGES} />
      {range === 'custom' && <TimeInput label="From" parameter="logs.from" ms={fromMs} />}
      {range === 'custom' && <TimeInput label="To" parameter="logs.to" ms={toMs} />}
      <Select
        label="Stream"
        parameter="logs.stream"
        value={stream}
        options={[
          ['', 'Both streams'],
          ['stdout', 'stdout'],
          ['stderr', 'stderr'],
        ]}
      />
      {names.length > 0 && (
        <Select
          label="Container"
          parameter="logs.container"
          value={container}
          options={[['', 'Main container'], ...names.map((name) => [name, name] as const)]}
        />
      )}
      <span class="spacer" />
      <div class="log-buttons">{children}</div>
    </div>
  );
}
