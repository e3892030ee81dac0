/** The fields of a package's options, wherever the package came from. */
import type { JSX } from 'preact';
import { type PackageOption, rangeOf } from '../../../../../stacks/compose/package/package.ts';
import { Field } from '../../../ui/form.tsx';
import type { Values } from './options.ts';

interface OptionFieldsProps {
  readonly options: ReadonlyMap<string, PackageOption>;
  readonly values: Values;
  /** Its secrets then have a value already. */
  readonly isInstalled: boolean;
  readonly onChange: (values: Values) => void;
}

export function OptionFields({ options, values, isInstalled, onChange }: OptionFieldsProps): JSX.Element {
  const field = ([name, option]: readonly [string, PackageOption]): JSX.Element => {
    const { type, description, min, max, generate } = option;
    const secretFallback = isInstalled ? 'unchanged' : generate === true ? 'generated' : undefined;
    const fallback = type === 'secret' ? secretFallback : option.default;
    const choices = type === 'boolean' ? ['true', 'false'] : option.choices;
    const value = Object.hasOwn(values, name) ? (values[name] ?? '') : '';
    const control = {
      value: type === 'boolean' ? value.toLowerCase() : value,
      required: fallback === undefined,
      onInput({ currentTarget }: { readonly currentTarget: { readonly value: string } }): void {
        const { [name]: _, ...others } = values;
        onChange(currentTarget.value === '' ? others : { ...values, [name]: currentTarget.value });
      },
    };
    const hint = [description, type === 'integer' ? rangeOf(option) : '', control.required ? 'required' : '']
      .filter(Boolean)
      .join(' · ');
    return (
      <Field key={name} label={name} hint={hint || undefined}>
        {choices !== undefined ? (
          <select {...control}>
            <option value="">{fallback === undefined ? 'Choose…' : `Default (${fallback})`}</option>
            {choices.map((choice) => (
              <option key={choice} value={choice}>
                {choice}
              </option>
            ))}
          </select>
        ) : type === 'integer' ? (
          <input {...control} type="number" min={min} max={max} placeholder={fallback} />
        ) : type === 'secret' ? (
          <input {...control} type="password" autocomplete="new-password" placeholder={fallback} />
        ) : (
          <input {...control} autocomplete="off" placeholder={fallback} />
        )}
      </Field>
    );
  };
  return <>{Array.from(options, field)}</>;
}
