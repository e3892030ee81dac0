/** What a service needs for the objects that it refers to. */
import { grantText, parseGrant } from '../../model/access/grant.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import { podLists } from '../../model/pod.ts';
import type { AffinityTerm, ContainerSpec, Labels, Mount, ServiceSpec } from '../../model/spec.ts';
import { networkAccess } from './host-access.ts';
import { volumeNeeds, bindNeeds } from './mounts.ts';
import { foreignName, foreignVolume } from './names.ts';
import { below, each, need, type Need } from './needs.ts';
import { stackOf, volumePatterns, literalPath, mayOverlap } from './patterns.ts';
import type { ProposedState } from './proposed-state.ts';
import { keptLineage } from '../../model/volumes/kept.ts';
import { filesOfRoute, routeFileIds } from '../../model/routes/files.ts';
import { readAuthUrl } from '../../model/routes/forward-auth.ts';
import type { ForwardAuth } from '../../model/routes/route.ts';
import { ONE_OFF_LABEL, originOf } from '../../model/stack/one-off.ts';
import { namedForms, isSameHome, NO_HOME } from '../../model/volumes/directories.ts';
import { COPY_LABEL, copyPartsOf, fileCopiesOf } from '../../model/stack/file-copies.ts';
import { neededSecretIdsOf } from '../../model/file-references.ts';
import { hasMoved } from '../state/directories.ts';
import { managedVolumesNamed } from '../state/managed-volumes.ts';

function inContainers({ task }: ServiceSpec, needsOf: (container: ContainerSpec) => Need[]): Need[] {
  return [
    ...below('task.container', needsOf(task.container)),
    ...podLists.flatMap((list) =>
      below(
        `task.${list}`,
        each(task[list] ?? [], ({ container }) => below('container', needsOf(container))),
      ),
    ),
  ];
}

/**
 * Applies `needsOf` to each volume whose data a mount may reach. For kept data, `original` is the volume that it was,
 * which decides its owner and its grant.
 */
export function inVolumes(
  spec: ServiceSpec,
  needsOf: (volume: string, mount: Mount, original: string) => Need[],
): Need[] {
  return inContainers(spec, ({ mounts }) =>
    below(
      'mounts',
      each(mounts, (stated) =>
        namedForms(spec.task, stated).flatMap((mount) =>
          volumePatterns(mount.source ?? '', spec).flatMap((volume) =>
            needsOf(volume, mount, keptLineage(volume).at(-1) ?? volume),
          ),
        ),
      ),
    ),
  );
}

/** The host access that the service gets through its networks, and through volumes that were created with options. */
export function indirectAccess(state: ProposedState, spec: ServiceSpec): Need[] {
  const networks = each(spec.task.networks, ({ target }) => {
    const network = state.get('network', target);
    // A subnet is a matter of whoever creates the network.
    const needs =
      network === undefined
        ? []
        : networkAccess(network.spec).filter(({ grant }) => grant?.kind !== 'subnet');
    return needs.map((one) => ({ ...one, setting: '' }));
  });
  const volumes = inVolumes(spec, (volume, mount, original) => {
    const own = new Set(volumeNeeds(mount.volume ?? {}).map(({ grant }) => grant && grantText(grant)));
    const origin = state
      .origins()(volume)
      .find(({ access }) => {
        if (access === '' || own.has(access)) return false;
        const grant = parseGrant(access);
        return !grant.ok || !state.isGranted(stackOf(spec), grant.value);
      });
    return origin === undefined
      ? []
      : [{ ...need('volume', original), why: `${volume} was created with ${origin.access}` }];
  });
  const paths = inVolumes(spec, (volume, mount) => formerPathNeeds(state, volume, mount));
  return [...below('task.networks', networks), ...volumes, ...paths];
}

/** A move puts the files of a host path into a volume, and a restore into kept data. They still need the path's grant. */
function formerPathNeeds({ view }: ProposedState, pattern: string, { source }: Mount): Need[] {
  const known = pattern.includes('*')
    ? [...view.all('managedVolume')].filter(({ name }) => mayOverlap(pattern, name))
    : managedVolumesNamed(view, pattern);
  return known.flatMap((one) => {
    const { name, directory } = one;
    if (directory === undefined || isSameHome(directory.home, NO_HOME)) return [];
    if (source === name && !hasMoved(one)) return [];
    const why = `${name} has the files of that path`;
    return bindNeeds(literalPath(directory.path), true).map((it) => ({ ...it, why }));
  });
}

/** It goes by the name alone: a short one falls to a service outside the stack once the stack's own is removed. */
function authServiceNeeds(stack: string, auth: ForwardAuth | undefined): Need[] {
  if (auth === undefined || auth.service !== undefined) return [];
  const { host, name, namesService } = readAuthUrl(auth);
  if (!namesService || name.startsWith(`${stack}_`)) return [];
  return [
    { ...need('forward-auth', host), why: `a service of the stack itself is written ${stack}_${name}` },
  ];
}

/** The copy of a host path reveals as much as a bind of it. The service's own binds are judged as such. */
export function copyNeeds(state: ProposedState, spec: ServiceSpec): Need[] {
  const paths = [...neededSecretIdsOf(spec.task), ...routeFileIds(spec)]
    .flatMap((id) => state.get('secret', id)?.spec.labels[COPY_LABEL] ?? [])
    .filter((path) => !fileCopiesOf(spec.task).some(({ source }) => source === path));
  return below(
    'task.container.secrets',
    paths.flatMap((path) => bindNeeds(path, true)),
  );
}

/** What a service has of other stacks, or from outside stacks. */
export function foreignReferences(state: ProposedState, spec: ServiceSpec): Need[] {
  const stack = stackOf(spec);
  const object = (kind: 'network' | 'secret' | 'config', id: string): Need[] => {
    const found = state.get(kind, id)?.spec;
    if (found === undefined || stackOf(found) === stack) return [];
    // `host` and `bridge` have their own grants, and `none` connects to nothing.
    return 'driver' in found && (found.defaultBridge === true || ['host', 'null'].includes(found.driver))
      ? []
      : [need(kind, found.name)];
  };
  const service = (name: string): Need[] => {
    const found = state.services().get(name);
    const isOwn =
      found?.every((one) => stackOf(one.spec) === stack) ?? foreignName(state, stack, name) === null;
    return isOwn ? [] : [need('service', name)];
  };
  const label = (labels: Labels = {}): Need[] =>
    (labels[STACK_LABEL] ?? stack) === stack
      ? []
      : [{ setting: '', grant: null, why: `${STACK_LABEL} names another stack` }];
  // A required anti-affinity is symmetric: it keeps the other service off the nodes of this one.
  const repelled = (term: AffinityTerm): Need[] => {
    if (term.kind === 'affinity' || !term.required || term.label === `${STACK_LABEL}=${stack}`) return [];
    return term.service !== undefined && service(term.service).length === 0 ? [] : [need('anti-affinity')];
  };
  const { networks, shares = [], placement } = spec.task;
  // Network policies admit a one-off wherever they admit its origin.
  const origin = originOf(spec);
  const isForeign = origin !== undefined && service(origin).length > 0;
  return [
    ...(isForeign
      ? [{ setting: 'labels', grant: null, why: `${ONE_OFF_LABEL} names a service of another stack` }]
      : []),
    ...inContainers(spec, ({ secrets, configs, privileges, labels }) => [
      ...below(
        'secrets',
        each(secrets, ({ id }) => object('secret', id)),
      ),
      ...below(
        'configs',
        each(configs, ({ id }) => object('config', id)),
      ),
      ...below('privileges.credentialSpec', object('config', privileges?.credentialSpec?.config ?? '')),
      ...below('labels', label(labels)),
    ]),
    ...inVolumes(spec, (_volume, mount, original) => {
      const why = foreignVolume(state, stack, original);
      // Whoever has the grant for another stack's volume may create it in that stack's name.
      const namesOwner = why !== null && original.startsWith(`${mount.volume?.labels?.[STACK_LABEL]}_`);
      return [
        ...(why === null ? [] : [{ ...need('volume', original), why }]),
        ...below('volume.labels', namesOwner ? [] : label(mount.volume?.labels)),
      ];
    }),
    ...below(
      'task.networks',
      each(networks, ({ target }) => object('network', target)),
    ),
    ...below(
      'task.placement.copies',
      copyPartsOf(spec.task).flatMap(({ id }) => object('secret', id)),
    ),
    ...below(
      'task.shares',
      each(shares, (share) => service(share.service)),
    ),
    ...below('task.placement.affinities', each(placement.affinities ?? [], repelled)),
    ...below(
      'routes',
      each(spec.routes ?? [], (route) => [
        ...filesOfRoute(route).flatMap(({ kind, id, field }) => below(field, object(kind, id))),
        ...below('forwardAuth', authServiceNeeds(stack, route.forwardAuth)),
      ]),
    ),
    ...below(
      'dependsOn',
      each(spec.dependsOn ?? [], (dependency) => service(dependency.service)),
    ),
  ];
}
