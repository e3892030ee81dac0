/** The values of a package's form, and the command that sets them. */
import type { Package } from '../../../../../stacks/compose/package/package.ts';
import type { Base } from '../editor/draft.ts';

export type Values = Readonly<Record<string, string>>;

export interface PackageDraft {
  readonly from: Package;
  readonly name: string;
  /** The options that are set; the others have their default. */
  readonly values: Values;
  /** The values of the installed package; null for a new installation. */
  readonly installed: Values | null;
  readonly base: Base | null;
}

export function secretsOf({ from, values }: PackageDraft): string[] {
  return Object.keys(values).filter((name) => from.options.get(name)?.type === 'secret');
}

/** Without the values of secret options. */
export function storedPackageDraft(draft: PackageDraft): unknown {
  const secrets = secretsOf(draft);
  const values = Object.fromEntries(Object.entries(draft.values).filter(([name]) => !secrets.includes(name)));
  return { ...draft, values, from: { ...draft.from, options: [...draft.from.options] } };
}

export function restoredPackageDraft(stored: unknown): PackageDraft {
  const draft = stored as PackageDraft;
  return { ...draft, from: { ...draft.from, options: new Map(draft.from.options) } };
}

/** A secret option is named without its value, which the command takes from its environment. */
export function packageCommand(draft: PackageDraft): string[] {
  const { from, name, values, installed } = draft;
  const secrets = secretsOf(draft);
  return [
    ...(installed === null ? ['package', 'install', from.file, name] : ['package', 'upgrade', name]),
    ...Object.entries(values)
      .filter(([option, value]) => installed?.[option] !== value)
      .flatMap(([option, value]) => ['--set', secrets.includes(option) ? option : `${option}=${value}`]),
    ...Object.keys(installed ?? {}).flatMap((option) =>
      Object.hasOwn(values, option) ? [] : ['--unset', option],
    ),
  ];
}
