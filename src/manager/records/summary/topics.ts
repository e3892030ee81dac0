/** Finds the topics that changed for one caller. Invariant: only an object that the caller may read counts. */
import { deepEqual } from '../../../base/deep-equal.ts';
import { isPermitted } from '../../../model/access/permissions.ts';
import { patternsOverlap } from '../../../model/access/quota.ts';
import { type Service, STACK_LABEL, type VolumeLocation } from '../../../model/objects.ts';
import type { Annotations } from '../../../model/spec.ts';
import { type Topic, topics } from '../../../model/summary/api.ts';
import type { CallerScope } from '../../access/caller-scope.ts';
import { mayReadStored } from '../audit/list.ts';
import type { Change } from '../../state/actions.ts';
import { routeIndex, routesOf } from '../../state/route-index.ts';
import type { Affected } from './affected.ts';

/** The kinds that a confined caller sees of others if its services use them, or may. */
const SHARED: readonly Topic[] = ['network', 'secret', 'config'];

export function changedTopics(scope: CallerScope, changes: readonly Change[], affected: Affected): Topic[] {
  const { caller, view } = scope;
  const found = new Set<Topic>();
  for (const change of changes)
    if (change.table !== 'task') for (const topic of topicsOf(scope, change)) found.add(topic);
  const concernsAll = affected.hasNodeChanged || found.has('cluster');
  for (const id of concernsAll ? view.derived(routeIndex).services : affected.readiness)
    if (hasOwnRoutes(scope, view.get('service', id))) found.add('route');
  if (!isPermitted(caller, 'secret.list')) found.delete('secret');
  if (!isPermitted(caller, 'identity.list')) found.delete('identity');
  return topics.filter((topic) => found.has(topic));
}

function topicsOf(scope: CallerScope, change: Change): readonly Topic[] {
  const { table, id, before, after } = change;
  const { caller } = scope;
  switch (table) {
    case 'cluster':
      return ['cluster'];
    case 'node':
      return [
        ...when(before?.spec.role !== after?.spec.role, 'cluster'),
        ...when(
          !scope.isScoped && !deepEqual(before?.description.volumes, after?.description.volumes),
          'volume',
        ),
      ];
    case 'quota':
    case 'grant': {
      if (caller.stacks?.some((own) => patternsOverlap(own, id)) === false) return [];
      return table === 'grant' && scope.isScoped ? ['cluster', ...SHARED] : ['cluster'];
    }
    case 'stack':
    case 'revision':
    case 'source':
    case 'attempt':
      return when(
        either(before, after, (object) => scope.sees(table, object)),
        'stack',
      );
    case 'service':
      return serviceTopics(scope, before, after);
    case 'network':
    case 'secret':
    case 'config':
      return [
        ...when(
          either(before, after, (object) => scope.sees(table, object)),
          table,
        ),
        ...when(
          either(before, after, (object) => isInOwnStack(scope, object)),
          'stack',
        ),
      ];
    case 'certificate':
      return when(
        either(before, after, ({ id: host }) => hasOwnHost(scope, host)),
        'route',
      );
    case 'volume':
      return when(
        either(before, after, (location) => isOwnVolume(scope, location)),
        'volume',
      );
    case 'managedVolume':
    case 'volumeOperation':
      return when(
        either(before, after, ({ stack }) => scope.seesStack(stack || undefined)),
        'volume',
      );
    case 'identity':
    case 'provider':
    case 'trust':
      return ['identity'];
    case 'audit':
      return when(
        after !== null && isPermitted(caller, 'audit.list') && mayReadStored(caller, after),
        'audit',
      );
    default:
      return [];
  }
}

function serviceTopics(scope: CallerScope, before: Service | null, after: Service | null): Topic[] {
  const isSame = before?.specVersion === after?.specVersion && before?.pendingDelete === after?.pendingDelete;
  if (isSame || !either(before, after, (service) => scope.owns(service))) return [];
  return [
    ...when(
      either(before, after, (service) => isInOwnStack(scope, service)),
      'stack',
    ),
    ...when(
      either(before, after, (service) => hasOwnRoutes(scope, service)),
      'route',
    ),
    ...(scope.isScoped ? SHARED : []),
  ];
}

function when(holds: boolean, topic: Topic): Topic[] {
  return holds ? [topic] : [];
}

function either<B, A>(before: B, after: A, holds: (object: NonNullable<B | A>) => boolean): boolean {
  return [before, after].some((object) => object !== null && object !== undefined && holds(object));
}

function isInOwnStack(scope: CallerScope, object: { readonly spec: Annotations }): boolean {
  return object.spec.labels[STACK_LABEL] !== undefined && scope.owns(object);
}

function hasOwnRoutes(scope: CallerScope, service: Service | undefined): boolean {
  return service !== undefined && routesOf(service).length > 0 && scope.owns(service);
}

function hasOwnHost(scope: CallerScope, host: string): boolean {
  if (!scope.isScoped) return true;
  const claims = scope.view.derived(routeIndex).onHost(host);
  return claims.some(({ serviceId }) => hasOwnRoutes(scope, scope.view.get('service', serviceId)));
}

function isOwnVolume(scope: CallerScope, { user }: VolumeLocation): boolean {
  return !scope.isScoped || scope.visible.byName('service', user?.service ?? '') !== undefined;
}
