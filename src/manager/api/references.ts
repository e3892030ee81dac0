/** The API method `reference.list`. It counts the same uses as the removal of these objects does. */
import { type Authority, isInScope } from '../../model/access/caller.ts';
import { configIdsOf, neededSecretIdsOf } from '../../model/file-references.ts';
import { type Service, STACK_LABEL } from '../../model/objects.ts';
import { routeFileIds } from '../../model/routes/files.ts';
import type { Annotations } from '../../model/spec.ts';
import { taskSpecsInUse } from '../../model/status/dependency-status.ts';
import type { ReferenceKind, References } from '../../model/resource-api.ts';
import type { StateView } from '../state/view.ts';

/** The files of routes are of both kinds. */
function idsUsedBy(service: Service, kind: ReferenceKind): readonly string[] {
  const tasks = taskSpecsInUse(service);
  if (kind === 'network') return tasks.flatMap(({ networks }) => networks.map(({ target }) => target));
  return [
    ...tasks.flatMap(kind === 'secret' ? neededSecretIdsOf : configIdsOf),
    ...routeFileIds(service.spec),
  ];
}

/** The ids of the networks of deployed stacks, and of those that an earlier spec or revision names. */
function keptNetworks(view: StateView): string[] {
  const external = new Set([...view.all('revision')].flatMap((one) => one.external.networks));
  const ofStacks = [...view.all('network')].filter(
    ({ spec }) => external.has(spec.name) || view.get('stack', spec.labels[STACK_LABEL] ?? '') !== undefined,
  );
  const previous = [...view.all('service')].flatMap((one) =>
    one.pendingDelete ? [] : (one.previousSpec?.task.networks ?? []),
  );
  return [...ofStacks.map(({ id }) => id), ...previous.map(({ target }) => target)];
}

export function listReferences(
  view: StateView,
  caller: Authority,
  kind: ReferenceKind,
  withRollbacks = false,
): References[] {
  const isOwn = ({ spec }: { readonly spec: Annotations }): boolean =>
    isInScope(caller, spec.labels[STACK_LABEL]);
  const users = new Map<string, Set<string>>();
  const others = new Set<string>(withRollbacks ? keptNetworks(view) : []);
  for (const service of view.all('service')) {
    if (service.pendingDelete) continue;
    // Published ports put a service on the ingress network, which its spec does not name.
    const attached = kind === 'network' ? service.endpoint.virtualIps.map(({ networkId }) => networkId) : [];
    for (const id of [...idsUsedBy(service, kind), ...attached]) {
      if (isOwn(service)) users.set(id, (users.get(id) ?? new Set<string>()).add(service.id));
      else others.add(id);
    }
  }
  if (kind === 'network')
    for (const { containers = [] } of view.all('node'))
      for (const { networkId } of containers) others.add(networkId);
  return [...view.all(kind)].flatMap((object): References[] => {
    const found = { id: object.id, serviceIds: [...(users.get(object.id) ?? [])] };
    if (others.has(object.id) && isOwn(object)) return [{ ...found, hasOthers: true }];
    return found.serviceIds.length === 0 ? [] : [found];
  });
}
