/**
 * Follows a password from a variable into the settings of a service. In `[login, "${TOKEN}"]`, only the variable's
 * name shows that the argument is secret, and the spec no longer has that name.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { SEARCHED_LENGTH_MIN } from '../../model/access/value-search.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import type { FieldChange } from '../../model/stack/api.ts';
import type { PasswordField } from '../../model/stack/definition.ts';
import { PASSWORD_FIELDS_MAX } from '../../model/stack/limits.ts';
import { changedFields, isCommandField, isCredentialName, textOf } from './fields.ts';

/** A value of the files after interpolation, and a password in it. */
export interface FilledPassword {
  readonly text: string;
  readonly password: string;
}

/** `AUTH_ENABLED=true` has a telling name, and no password. */
export function isPassword(name: string, value: string): boolean {
  return isCredentialName(name) && value.length >= SEARCHED_LENGTH_MIN && !/^(?:true|false)$/i.test(value);
}

/** The commands, variables and labels that have a password, and that a diff would otherwise show. */
export function passwordFieldsOf(
  services: readonly ServiceSpec[],
  filled: readonly FilledPassword[],
): PasswordField[] {
  if (filled.length === 0) return [];
  const hasPassword = ({ path, new: value }: FieldChange): boolean => {
    const own = textOf(value);
    const sources = filled.filter(({ password }) => own.includes(password));
    // A command has been split into words, which removed its quotes.
    if (isCommandField(path)) return sources.length > 0;
    return ['env', 'labels'].includes(path.at(-2) ?? '') && sources.some(({ text }) => text.endsWith(own));
  };
  return services.flatMap((spec) =>
    changedFields({}, spec)
      .filter(hasPassword)
      .map(({ path }) => ({ service: spec.name, path })),
  );
}

/** What a stack remembers after a deployment. A rollback or a diff may still show what a setting had before. */
export function passwordFieldsAfter(
  earlier: readonly PasswordField[] = [],
  deployed: readonly PasswordField[] = [],
): readonly PasswordField[] {
  const added = deployed
    .slice(0, PASSWORD_FIELDS_MAX)
    .filter((one) => !earlier.some((other) => deepEqual(one, other)));
  return [...added, ...earlier].slice(0, PASSWORD_FIELDS_MAX);
}

/** Whether the setting at `path` is one of `fields`, or contains one. */
export function isPasswordField(
  fields: readonly PasswordField[],
  service: string,
  path: readonly string[],
): boolean {
  return fields.some((one) => one.service === service && path.every((part, at) => part === one.path[at]));
}

export function withoutPasswords(
  changes: readonly FieldChange[],
  service: string,
  fields: readonly PasswordField[] = [],
): FieldChange[] {
  return changes.map((change) =>
    isPasswordField(fields, service, change.path) ? { path: change.path, masked: true } : change,
  );
}
