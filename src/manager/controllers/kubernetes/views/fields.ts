/** Reads members of documents. One that is absent, or of another type, counts as empty. */
import { membersAt, valueAt } from '../../../../model/kubernetes/document.ts';

export function textAt(value: unknown, ...keys: readonly string[]): string {
  const found = valueAt(value, ...keys);
  return found === undefined || typeof found === 'object' ? '' : String(found as string | number | boolean);
}

export function numberAt(value: unknown, ...keys: readonly string[]): number | undefined {
  const found = valueAt(value, ...keys);
  return typeof found === 'number' ? found : undefined;
}

export function labelsAt(value: unknown, ...keys: readonly string[]): Readonly<Record<string, string>> {
  return membersAt(value, ...keys) as Readonly<Record<string, string>>;
}

/** Kubernetes leaves out empty lists and maps. */
export function unlessEmpty<T extends object>(value: T): T | undefined {
  return Object.keys(value).length === 0 ? undefined : value;
}
