/** Names what differs between two specs of a service. Of all values it shows only the image. */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { STACK_IMAGE_LABEL } from '../../../../model/objects.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import { changedMembers } from '../../../../stacks/plan/fields.ts';

/** The keys that were added (`+KEY`), removed (`-KEY`) or given another value, sorted by key. */
export function changedKeys(before: object, after: object, field?: string): string[] {
  if (deepEqual(before, after)) return [];
  return changedMembers(before, after, field)
    .sort((a, b) => (a.key < b.key ? -1 : 1))
    .map(({ key, old, next }) => (old === undefined ? `+${key}` : next === undefined ? `-${key}` : key));
}

const ROUTES_SHOWN_MAX = 5;

/** `routes +shop.example.com/ -old.example.com/`; nothing if they are the same. */
function routeChanges({ routes: before = [] }: ServiceSpec, { routes: after = [] }: ServiceSpec): string[] {
  if (deepEqual(before, after)) return [];
  const keys = changedKeys(before, after, 'routes');
  const rest = keys.length > ROUTES_SHOWN_MAX ? [`and ${keys.length - ROUTES_SHOWN_MAX} more`] : [];
  return [['routes', ...keys.slice(0, ROUTES_SHOWN_MAX), ...rest].join(' ')];
}

/** Names for the fields whose own would not be clear. */
const FIELD_NAMES: Readonly<Record<string, string>> = {
  forceUpdate: 'forced restart',
  volumeGeneration: 'anonymous volumes',
  endpoint: 'ports',
  update: 'update settings',
  rollback: 'rollback settings',
  restart: 'restart policy',
  dir: 'working directory',
  dependsOn: 'dependencies',
  stopGraceMs: 'stop grace period',
  shmSizeBytes: 'shm size',
};

function changedFields<T extends object>(before: T, after: T, skipped: readonly (keyof T)[]): string[] {
  return changedMembers(before, after)
    .map(({ key }) => key)
    .filter((field) => !skipped.includes(field as keyof T))
    .sort()
    .map((field) => FIELD_NAMES[field] ?? field.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`));
}

/** The image without its digest, or with the start of it if the other one differs in nothing else. */
function imageText(image: string, other: string): string {
  const [name = '', digest] = image.split('@');
  return digest !== undefined && name === other.split('@')[0] ? `${name}@${digest.slice(0, 19)}` : name;
}

/** What changed, apart from the replica count: `image web:2 (was web:1)`, `env +DEBUG PORT`, `mounts`. */
export function specChanges(before: ServiceSpec, after: ServiceSpec): string[] {
  const [was, now] = [before.task.container, after.task.container];
  const variables = changedKeys(was.env, now.env, 'env');
  const changes = [
    ...(was.image === now.image
      ? []
      : [`image ${imageText(now.image, was.image)} (was ${imageText(was.image, now.image)})`]),
    ...(variables.length === 0 ? [] : [`env ${variables.join(' ')}`]),
    ...changedFields(was, now, variables.length === 0 ? ['image'] : ['image', 'env']),
    ...changedFields(before.task, after.task, ['container']),
    ...changedFields(before, after, [
      'task',
      'dockerEcho',
      'labels',
      'routes',
      ...(after.mode.kind === 'replicated' ? ['mode' as const] : []),
    ]),
    ...routeChanges(before, after),
    ...(changedKeys(before.labels, after.labels).some((key) => key !== STACK_IMAGE_LABEL) ? ['labels'] : []),
  ];
  return [...new Set(changes)];
}
