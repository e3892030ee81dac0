/** Form controls. */
import type { ComponentChildren, JSX } from 'preact';

interface FieldProps {
  readonly label: string;
  readonly hint?: ComponentChildren;
  /** One input, select or textarea. */
  readonly children: ComponentChildren;
}

export function Field({ label, hint, children }: FieldProps): JSX.Element {
  return (
    <div class="field">
      <label>
        <span>{label}</span>
        {children}
      </label>
      {hint !== undefined && <small class="soft">{hint}</small>}
    </div>
  );
}

interface ChoiceProps<T> {
  readonly label: string;
  readonly options: readonly (readonly [value: T, title: string])[];
  readonly value: string;
  readonly onChange: (value: T) => void;
}

/** A row of buttons, of which one is pressed. */
export function Choice<T extends string>({ label, options, value, onChange }: ChoiceProps<T>): JSX.Element {
  return (
    <div class="choice" role="group" aria-label={label}>
      {options.map(([option, title]) => (
        <button key={option} type="button" aria-pressed={option === value} onClick={() => onChange(option)}>
          {title}
        </button>
      ))}
    </div>
  );
}

interface CheckProps {
  readonly label: string;
  readonly value: boolean;
  readonly onChange: (value: boolean) => void;
  readonly isDisabled?: boolean;
  readonly children: ComponentChildren;
}

export function Check({ label, value, onChange, isDisabled = false, children }: CheckProps): JSX.Element {
  return (
    <label class="deploy-check">
      <input type="checkbox" checked={value} disabled={isDisabled} onChange={() => onChange(!value)} />
      <span class="name">{label}</span>
      <small class="soft">{children}</small>
    </label>
  );
}
