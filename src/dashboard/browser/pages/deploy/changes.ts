/** Compares two revisions of a stack. */
import type { FieldChange, ObjectChange, StackView } from '../../../../model/stack/api.ts';
import type { StackDefinition } from '../../../../model/stack/definition.ts';
import { shownServiceFields } from '../../../../stacks/plan/password-fields.ts';

/** Networks, secrets and configs never change: another content has another name. */
export function changesBetween(
  before: StackDefinition | null,
  after: StackDefinition,
  { passwordFields }: Pick<StackView, 'passwordFields'>,
): ObjectChange[] {
  const changes: ObjectChange[] = [];
  for (const kind of ['service', 'network', 'secret', 'config'] as const) {
    const own = (one: StackDefinition | null): Set<string> =>
      new Set(one?.[`${kind}s`].map(({ name }) => name));
    // An export declares the stack's secrets as external, which neither removes nor creates them.
    const known = (one: StackDefinition | null): Set<string> =>
      own(one).union(new Set(kind === 'service' ? [] : one?.external[`${kind}s`]));
    for (const name of own(after).difference(known(before)))
      changes.push({ kind, name, action: 'create', fields: [] });
    for (const name of own(before).difference(known(after)))
      changes.push({ kind, name, action: 'remove', fields: [] });
  }
  const services = new Map(before?.services.map((spec) => [spec.name, spec]));
  for (const spec of after.services) {
    const fields = shownServiceFields(services.get(spec.name) ?? spec, spec, passwordFields);
    if (fields.length > 0) changes.push({ kind: 'service', name: spec.name, action: 'update', fields });
  }
  return changes;
}

/** Whether the field holds the value of an environment variable. */
export function isVariable({ path, old, new: next }: FieldChange): boolean {
  const holdsVariables = (value: unknown): boolean =>
    typeof value === 'object' &&
    value !== null &&
    ('env' in value || Object.values(value).some(holdsVariables));
  return path.includes('env') || holdsVariables([old, next]);
}
