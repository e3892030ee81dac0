/**
 * Follows a password from a variable into the settings of a service. In `[login, "${TOKEN}"]`, only the variable's
 * name shows that the argument is secret, and the spec no longer has that name.
 */
import { isObject } from '../../base/is-object.ts';
import { SEARCHED_LENGTH_MIN } from '../../model/access/value-search.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import type { FieldChange } from '../../model/stack/api.ts';
import type { PasswordField } from '../../model/stack/definition.ts';
import { PASSWORD_FIELDS_MAX } from '../../model/stack/limits.ts';
import { changedFields, differences, isCommandField, isCredentialName, textOf } from './fields.ts';

/** A value of the files after interpolation, and a password in it. */
export interface FilledPassword {
  readonly text: string;
  readonly password: string;
}

/** `AUTH_ENABLED=true` has a telling name, and no password. */
export function isPassword(name: string, value: string): boolean {
  return isCredentialName(name) && value.length >= SEARCHED_LENGTH_MIN && !/^(?:true|false)$/i.test(value);
}

function mayHavePassword(path: readonly string[]): boolean {
  return isCommandField(path) || ['env', 'labels'].includes(path.at(-2) ?? '');
}

function keyOf({ service, path }: PasswordField): string {
  return JSON.stringify([service, path]);
}

/** The commands, variables and labels that have a password, and that a diff would otherwise show. */
export function passwordFieldsOf(
  services: readonly ServiceSpec[],
  filled: readonly FilledPassword[],
): PasswordField[] {
  if (filled.length === 0) return [];
  const uses = [...Map.groupBy(filled, ({ password }) => password)];
  const hasPassword = ({ path, new: value }: FieldChange): boolean => {
    const own = textOf(value);
    return uses.some(
      ([password, sources]) =>
        // A command has been split into words, which removed its quotes.
        own.includes(password) && (isCommandField(path) || sources.some(({ text }) => text.endsWith(own))),
    );
  };
  return services.flatMap((spec) =>
    changedFields({}, spec)
      .filter((change) => mayHavePassword(change.path) && hasPassword(change))
      .map(({ path }) => ({ service: spec.name, path })),
  );
}

/**
 * What a stack remembers after a deployment. A rollback or a diff may still show what a setting had before.
 * A client cannot keep any other setting, such as an image, out of the audit log by listing it.
 */
export function passwordFieldsAfter(
  earlier: readonly PasswordField[] = [],
  deployed: readonly PasswordField[] = [],
): readonly PasswordField[] {
  const known = new Set(earlier.map(keyOf));
  const added = deployed.filter((one) => mayHavePassword(one.path) && !known.has(keyOf(one)));
  return [...added, ...earlier].slice(0, PASSWORD_FIELDS_MAX);
}

/** Tests whether a change of the service is of one of `fields`, or of an object that has one. */
export function passwordTest(
  fields: readonly PasswordField[],
  service: string,
): (change: FieldChange) => boolean {
  const keys = new Set(fields.filter((one) => one.service === service).map(keyOf));
  if (keys.size === 0) return () => false;
  return (change) => {
    const objects = [change.old, change.new].filter(isObject);
    const inner = objects.flatMap((value) => differences(undefined, value, change.path));
    return [change, ...inner].some(({ path }) => keys.has(keyOf({ service, path })));
  };
}

export function withoutPasswords(
  changes: readonly FieldChange[],
  service: string,
  fields: readonly PasswordField[] = [],
): FieldChange[] {
  const hasPassword = passwordTest(fields, service);
  return changes.map((change) => (hasPassword(change) ? { path: change.path, masked: true } : change));
}
