/** Reads the files of `--options`, and keeps the installed values that 0.1.0 read differently from them (ADR 49). */
import { ok, refuse, type Result } from '../../../base/result.ts';
import { keptWarning } from '../../../compat/stacks/former-values.ts';
import { parseEnvFile } from '../env-file.ts';
import { formerAssignments } from '../../../compat/compose/variables.ts';
import type { Lookup } from '../substitute.ts';
import type { VariablesFile } from '../variables.ts';
import type { OptionValues } from './package.ts';

/** For each option that 0.1.0 read differently: that value, and where it is written. */
export type FormerOptions = ReadonlyMap<string, { readonly value: string; readonly origin: string }>;

export interface GivenOptions {
  readonly values: OptionValues;
  readonly former: FormerOptions;
  readonly warnings: readonly string[];
}

/** The options of the files in order, and `set` over them. */
export function readOptionFiles(
  files: readonly VariablesFile[],
  set: OptionValues,
  environment: Lookup,
): Result<GivenOptions> {
  const values = new Map<string, string>();
  const former = new Map<string, { value: string; origin: string }>();
  const warnings: string[] = [];
  for (const { file, content } of files) {
    const read = parseEnvFile(content, 'compose-or-raw', environment, (name) => values.get(name));
    if (!read.ok) return refuse(`${file}: ${read.reason}`);
    for (const { name, value } of read.value.assignments) {
      values.set(name, value);
      former.delete(name);
    }
    for (const { name, value, line } of formerAssignments(content, environment))
      former.set(name, { value, origin: `${file}:${line}` });
    warnings.push(...read.value.notes.map((note) => `${file}: ${note}`));
  }
  for (const [name, { value }] of former)
    if (set.has(name) || value === (values.get(name) ?? value)) former.delete(name);
  return ok({ values: new Map([...values, ...set]), former, warnings });
}

/** Keeps each installed value that is the former reading. Secret options are compared by the planner instead. */
export function keepFormerOptions(given: GivenOptions, stack: string, installed: OptionValues): GivenOptions {
  const kept = [...given.former].filter(([name, { value }]) => installed.get(name) === value);
  return {
    ...given,
    values: new Map([...given.values, ...kept.map(([name, { value }]) => [name, value] as const)]),
    warnings: [
      ...given.warnings,
      ...kept.map(([name, { origin }]) =>
        keptWarning(origin, stack, `option ${name}`, `upgrade once with --set ${name}=VALUE`),
      ),
    ],
  };
}
