/**
 * Follows a password from a variable into the settings of a stack. In `[login, "${TOKEN}"]`, only the variable's
 * name shows that the argument is secret, and the spec no longer has that name.
 */
import { Buffer } from 'node:buffer';
import { isObject } from '../../base/is-object.ts';
import { SEARCHED_LENGTH_MIN } from '../../model/access/value-search.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import type { FieldChange } from '../../model/stack/api.ts';
import type { PasswordField, StackDefinition } from '../../model/stack/definition.ts';
import { PASSWORD_FIELDS_MAX } from '../../model/stack/limits.ts';
import {
  changedFields,
  differences,
  isCommandField,
  isCredentialName,
  serviceFields,
  textOf,
} from './fields.ts';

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
  return isCommandField(path) || path[0] === 'data' || ['env', 'labels'].includes(path.at(-2) ?? '');
}

function keyOf({ name, path }: PasswordField): string {
  return JSON.stringify([name, path]);
}

/** The commands, variables, labels and texts of configs that have a password, and that a diff would otherwise show. */
export function passwordFieldsOf(
  { services, configs }: Pick<StackDefinition, 'services' | 'configs'>,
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
  const texts = new Set(filled.map(({ text }) => Buffer.from(text).toString('base64')));
  const ofConfigs = configs
    .filter(({ data }) => texts.has(data))
    .map(({ name }) => ({ name, path: ['data'] }));
  const ofServices = services.flatMap((spec) =>
    changedFields({}, spec)
      .filter((change) => mayHavePassword(change.path) && hasPassword(change))
      .map(({ path }) => ({ name: spec.name, path })),
  );
  return [...ofServices, ...ofConfigs];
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

/** Tests whether a change of the object `name` is of one of `fields`, or of an object that has one. */
export function passwordTest(
  fields: readonly PasswordField[],
  name: string,
): (change: FieldChange) => boolean {
  const keys = new Set(fields.filter((one) => one.name === name).map(keyOf));
  if (keys.size === 0) return () => false;
  return (change) => {
    // A config changes line by line.
    if (change.path[0] === 'data') return keys.has(keyOf({ name, path: ['data'] }));
    const objects = [change.old, change.new].filter(isObject);
    const inner = objects.flatMap((value) => differences(undefined, value, change.path));
    return [change, ...inner].some(({ path }) => keys.has(keyOf({ name, path })));
  };
}

export function withoutPasswords(
  changes: readonly FieldChange[],
  name: string,
  fields: readonly PasswordField[] = [],
): FieldChange[] {
  const hasPassword = passwordTest(fields, name);
  return changes.map((change) => (hasPassword(change) ? { path: change.path, masked: true } : change));
}

/** The changed settings of a service, as every diff shows them. `fields` are those of its stack. */
export function shownServiceFields(
  before: ServiceSpec,
  after: ServiceSpec,
  fields: readonly PasswordField[] | undefined,
): FieldChange[] {
  return withoutPasswords(serviceFields(before, after), after.name, fields);
}
