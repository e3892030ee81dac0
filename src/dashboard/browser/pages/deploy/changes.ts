/** Compares two revisions of a stack. */
import type { FieldChange, ObjectChange } from '../../../../model/stack/api.ts';
import type { StackDefinition } from '../../../../model/stack/definition.ts';
import { serviceFields } from '../../../../stack/fields.ts';

/** Networks, secrets and configs never change: another content has another name. */
export function changesBetween(before: StackDefinition | null, after: StackDefinition): ObjectChange[] {
  const changes: ObjectChange[] = [];
  for (const kind of ['service', 'network', 'secret', 'config'] as const) {
    const [old, next] = [before, after].map((one) => new Set(one?.[`${kind}s`].map(({ name }) => name))) as [
      Set<string>,
      Set<string>,
    ];
    for (const name of next.difference(old)) changes.push({ kind, name, action: 'create', fields: [] });
    for (const name of old.difference(next)) changes.push({ kind, name, action: 'remove', fields: [] });
  }
  const services = new Map(before?.services.map((spec) => [spec.name, spec]));
  for (const spec of after.services) {
    const fields = serviceFields(services.get(spec.name) ?? spec, spec);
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
