/**
 * A service's spec as fields that change independently, such as `task.container.env.MODE`.
 * Invariants:
 * - Whatever is not known here is one field, so a new setting needs no entry.
 * - A path has no value that is hidden from viewers.
 */
import { hash } from 'node:crypto';
import { isObject } from '../../../../base/is-object.ts';
import { listAt, membersAt, valueAt } from '../../../../model/kubernetes/document.ts';
import type { FieldDigests } from '../../../../model/kubernetes/objects.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import { normalForm } from '../../../../stacks/plan/equivalent.ts';
import { mapServiceFiles } from '../../../../stacks/plan/resolve.ts';

/** The objects whose members are fields. '' is the spec itself, or one of a pod's containers. */
const OBJECTS: ReadonlySet<string> = new Set([
  ...['', 'labels', 'mode', 'update', 'rollback', 'rollout', 'identity', 'schedule', 'job', 'endpoint'],
  ...['task', 'resources', 'limits', 'reservations', 'restart', 'placement', 'container'],
  ...['probes', 'hooks', 'privileges', 'dns', 'sysctls', 'liveDirectories', 'keptSources'],
]);
/** Those whose keys a user chooses. */
const MAPS: ReadonlySet<string> = new Set(['labels', 'sysctls', 'liveDirectories', 'keptSources']);
const CONTAINERS: ReadonlySet<string> = new Set(['initContainers', 'sidecars']);
const LEAF = '.';

type KeyOf = (item: unknown) => string;

function by(...paths: readonly string[]): KeyOf {
  return (item) => paths.flatMap((path) => (valueAt(item, ...path.split('.')) as string) ?? []).join('/');
}

/** The lists whose items are fields, with what identifies an item. */
const LISTS: ReadonlyMap<string, KeyOf> = new Map(
  Object.entries<KeyOf>({
    env: (line) => String(line).split('=', 1)[0] ?? '',
    'constraints groups capabilityAdd capabilityDrop': String,
    'initContainers sidecars ulimits': by('name'),
    'mounts networks': by('target'),
    'secrets configs': by('directory', 'file.name'),
    ports: by('targetPort', 'protocol', 'publishMode'),
    volumePolicies: by('source'),
  }).flatMap(([names, keyOf]) => names.split(' ').map((name) => [name, keyOf] as const)),
);

/** Every deployment has its own rules for these. */
const EXEMPT: ReadonlySet<string> = new Set(['name', 'dockerEcho', 'mode.replicas', 'task.forceUpdate']);

/** Null for a field. Items with the same key are one part. */
function partsOf(value: unknown, name: string): ReadonlyMap<string, unknown> | null {
  const keyOf = LISTS.get(name);
  if (keyOf === undefined) return OBJECTS.has(name) ? new Map(Object.entries(membersAt(value))) : null;
  const items = listAt(value);
  return CONTAINERS.has(name) ? new Map(items.map((one) => [keyOf(one), one])) : Map.groupBy(items, keyOf);
}

function partName(name: string, key: string): string {
  if (CONTAINERS.has(name)) return '';
  return LISTS.has(name) || MAPS.has(name) ? LEAF : key;
}

const below = (path: string, key: string): string => (path === '' ? key : `${path}.${key}`);

export function fieldDigest(value: unknown): string {
  const sorted = (_key: string, one: unknown): unknown =>
    isObject(one) ? Object.fromEntries(Object.entries(one).sort(([a], [b]) => (a < b ? -1 : 1))) : one;
  return hash('sha256', JSON.stringify(value, sorted), 'base64url').slice(0, 12);
}

/** Of a spec with names. A secret or config counts by its content, because its versions have other names. */
export function fieldsOf(
  spec: ServiceSpec,
  contentOf: (kind: 'secret' | 'config', name: string) => string | undefined,
): FieldDigests {
  const fields: Record<string, string> = {};
  const visit = (value: unknown, name: string, path: string): void => {
    if (value === undefined || value === false || EXEMPT.has(path)) return;
    const parts = partsOf(value, name);
    if (parts === null) fields[path] = fieldDigest(value);
    else for (const [key, part] of parts) visit(part, partName(name, key), below(path, key));
  };
  const filled = mapServiceFiles(spec, (kind, { name }) => ({ id: '', name: contentOf(kind, name) ?? name }));
  visit(normalForm(filled), '', '');
  return fields;
}

export function differingPaths(a: FieldDigests, b: FieldDigests): string[] {
  return Object.keys({ ...a, ...b })
    .filter((path) => a[path] !== b[path])
    .sort();
}

/** With '' for a field that is absent. */
export function digestsAt(fields: FieldDigests, paths: readonly string[]): FieldDigests | undefined {
  return paths.length === 0 ? undefined : Object.fromEntries(paths.map((path) => [path, fields[path] ?? '']));
}

/** `fields`, with what `source` has or lacks at these paths. */
export function withDigests(
  fields: FieldDigests,
  source: FieldDigests,
  paths: readonly string[],
): FieldDigests {
  const result = { ...fields };
  for (const path of paths) {
    const digest = source[path];
    if (digest === undefined) delete result[path];
    else result[path] = digest;
  }
  return result;
}

/** `spec`, with what `running` has or lacks at these paths. */
export function withFields(spec: ServiceSpec, running: ServiceSpec, paths: readonly string[]): ServiceSpec {
  const kept = new Set(paths);
  const merge = (own: unknown, other: unknown, name: string, path: string): unknown => {
    const [owns, others] = [partsOf(own, name), partsOf(other, name)];
    if (owns === null || others === null) return kept.has(path) ? other : own;
    const parts = new Map<string, unknown>();
    for (const key of new Set([...owns.keys(), ...others.keys()])) {
      const part = merge(owns.get(key), others.get(key), partName(name, key), below(path, key));
      // A container that one side has removed takes the other side's changes with it.
      if ((CONTAINERS.has(name) ? valueAt(part, 'name') : part) !== undefined) parts.set(key, part);
    }
    if (parts.size === 0 && others.size === 0) return owns.size === 0 ? (other ?? own) : other;
    if (parts.size === 0 && owns.size === 0) return own;
    if (!LISTS.has(name)) return Object.fromEntries(parts);
    // Docker's client sorts lists, and another order would replace the tasks.
    const hasSameItems = parts.size === others.size && others.keys().every((key) => parts.has(key));
    return [...(hasSameItems && !CONTAINERS.has(name) ? others : parts).keys()].flatMap((key) =>
      parts.get(key),
    );
  };
  return merge(spec, running, '', '') as ServiceSpec;
}
