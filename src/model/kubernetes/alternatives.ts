/** Members of a pod that exclude each other: a variable has a value or a source, and a probe has one action. */
import { isObject } from '../../base/is-object.ts';
import { listAt, type Members, valueAt } from './document.ts';

const ACTIONS = ['exec', 'httpGet', 'tcpSocket', 'grpc'];
const FORMS: ReadonlyMap<string, readonly string[]> = new Map([
  ['env', ['value', 'valueFrom']],
  ...['livenessProbe', 'readinessProbe', 'startupProbe'].map((key) => [key, ACTIONS] as const),
]);
const PARENTS: ReadonlySet<string> = new Set([
  '',
  'spec',
  'jobTemplate',
  'template',
  'containers',
  'initContainers',
]);

/**
 * Where a merge has put a new form beside the one of `before`, only the new one stays. The old one may follow
 * a change of the service, so the author of a manifest does not know that it has to go.
 */
export function withNewForms<T extends Members>(before: Members | null, merged: T): T {
  return visit(before, merged, '') as T;
}

function visit(before: unknown, merged: unknown, key: string): unknown {
  if (!PARENTS.has(key) && !FORMS.has(key)) return merged;
  if (Array.isArray(merged)) {
    const items = new Map(listAt(before).map((one) => [valueAt(one, 'name'), one]));
    return merged.map((one) => visit(items.get(valueAt(one, 'name')), one, key));
  }
  if (!isObject(before) || !isObject(merged)) return merged;
  const forms = FORMS.get(key)?.filter((form) => merged[form]) ?? [];
  const old = forms.filter((form) => before[form]);
  return Object.fromEntries(
    Object.entries(merged)
      .filter(([name]) => old.length === forms.length || !old.includes(name))
      .map(([name, value]) => [name, visit(valueAt(before, name), value, name)]),
  );
}
