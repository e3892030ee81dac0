/** What the derivation of one stack takes from outside it. Invariant: a private object serves no other stack, except as a peer of its writer's policies. */
import { isInScope } from '../../../model/access/caller.ts';
import { listAt, podTemplateOf, valueAt } from '../../../model/kubernetes/document.ts';
import {
  documentOf,
  isDerivedFrom,
  type KubernetesObject,
  objectId,
} from '../../../model/kubernetes/objects.ts';
import { isStrangerTo } from '../../../model/network/reach.ts';
import type { Labels, PortProtocol } from '../../../model/spec.ts';
import { clusterFacts } from '../../../stacks/formats/cluster-facts.ts';
import type { DerivationInput } from '../../../stacks/formats/kubernetes/derive.ts';
import type { ContainerPort, NeighbourWorkload } from '../../../stacks/formats/kubernetes/objects.ts';
import { lazy } from '../../admission/proposed-state.ts';
import { deployersOf } from '../../admission/reach-grants.ts';
import { kubernetesIndex, precedence } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';
import { lookup, reverseIndex } from '../../state/reverse-index.ts';
import { type Service, STACK_LABEL } from '../../../model/objects.ts';
import {
  type FileKind,
  fileKinds,
  type FileObject,
  splitVersion,
} from '../../../stacks/plan/file-versions.ts';
import { mapServiceFiles } from '../../../stacks/plan/resolve.ts';
import type { ExistingObjects } from '../../../stacks/plan/diff.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';

/** Its published ports as `80/tcp`, and `router` if it has routes. */
export function heldPorts(service: Service | null): Set<string> {
  if (service === null || service.pendingDelete) return new Set();
  const { spec, endpoint } = service;
  const ports = [...spec.endpoint.ports, ...endpoint.ports].map(
    (one) => `${one.publishedPort}/${one.protocol}`,
  );
  return new Set(spec.routes === undefined ? ports : [...ports, 'router']);
}

const OPEN = '/open';
/** By stack, and under {@link OPEN} those that have a port or a route. */
const serviceIndex = reverseIndex('service', (service) =>
  service.pendingDelete
    ? []
    : [service.spec.labels[STACK_LABEL] ?? [], heldPorts(service).size > 0 ? OPEN : []].flat(),
);

/** By their name without its version, and under '' those of no stack. */
const fileKeys = ({ spec }: FileObject): string[] => [
  splitVersion(spec.name).stem,
  ...(STACK_LABEL in spec.labels ? [] : ['']),
];
const findFiles = { secret: lookup('secret', fileKeys), config: lookup('config', fileKeys) };

/** All that the plan of a definition can meet, if it changes no services but these. */
export function existingFor(
  view: StateView,
  definition: StackDefinition,
  services: readonly Service[],
): ExistingObjects {
  const stems = { secret: new Set<string>(), config: new Set<string>() };
  // The key `v2` looks like a version, and has versions itself.
  const add = (kind: FileKind, name: string): unknown => stems[kind].add(name).add(splitVersion(name).stem);
  for (const kind of fileKinds) for (const name of definition.external[`${kind}s`]) add(kind, name);
  for (const spec of definition.services)
    mapServiceFiles(spec, (kind, reference) => {
      add(kind, reference.name);
      return reference;
    });
  return {
    services,
    networks: [...view.all('network')],
    secrets: [...stems.secret].flatMap((stem) => findFiles.secret(view, stem)),
    configs: [...stems.config].flatMap((stem) => findFiles.config(view, stem)),
  };
}

export function surroundingsOf(
  view: StateView,
  stack: string,
): Pick<DerivationInput, 'facts' | 'neighbours' | 'borrow'> {
  const index = view.derived(kubernetesIndex);
  const isOffered = (one: KubernetesObject): boolean => one.stack !== stack && one.isPrivate !== true;
  const isOfSameDeployer = ({ stack: other, privateTo = [] }: KubernetesObject): boolean =>
    other !== stack && isInScope({ stacks: privateTo }, stack);
  const deployers = lazy(() => deployersOf(view, stack));
  const [cluster] = view.all('cluster');
  const { ids } = view.derived(serviceIndex);
  // One service of the stack shows that it is deployed.
  const telling = [...ids.get(OPEN), ...ids.get(stack).values().take(1)];
  return {
    facts: clusterFacts(stack, {
      all: telling.flatMap((id) => view.get('service', id) ?? []),
      nodes: view.all('node'),
      cluster,
      configs: findFiles.config(view, ''),
      secrets: findFiles.secret(view, ''),
    }),
    neighbours: {
      workloads: lazy(() =>
        [...view.all('kubernetesObject')]
          .filter((one) => isOffered(one) || isOfSameDeployer(one))
          .flatMap((one) => workloadOf(view, one) ?? [])
          .sort((a, b) => (a.service < b.service ? -1 : 1)),
      ),
      namespaces: lazy(() => {
        const all = index.ofNamespace('').filter((one) => one.kind === 'Namespace' && isOffered(one));
        const labelsOf = (one: KubernetesObject): Labels => documentOf(one).metadata.labels ?? {};
        return new Map(
          all
            .sort(precedence)
            .toReversed()
            .map((one) => [one.name, labelsOf(one)]),
        );
      }),
    },
    borrow(name, user) {
      const { by } = user;
      const found = index
        .namesakes(name)
        .sort((a, b) => Number(isStrangerTo(a, stack)) - Number(isStrangerTo(b, stack)))
        .find(
          (one) =>
            isOffered(one) &&
            isDerivedFrom(one) &&
            // The other stacks of a service's updater are not recorded. The check of all deployers covers them.
            (by === undefined || by.via === 'cluster' || isInScope(by, one.stack)) &&
            // That stack is another copy of the same files, as staging is of production.
            view.get('kubernetesObject', objectId(one.stack, user)) === undefined,
        );
      if (found === undefined || deployers().every((stacks) => isInScope({ stacks }, found.stack)))
        return found;
      return `the ${name.kind} ${name.name} of stack ${found.stack} is not used, because some who may deploy stack ${stack} may not see that stack, and would get its values`;
    },
  };
}

/** The kinds outside stacks that take part in derivations. */
export const SHARED_KINDS: ReadonlySet<string> = new Set(['PersistentVolume', 'PriorityClass']);

/** The PriorityClasses outside stacks, and the PersistentVolumes there that no other stack has bound. */
export function sharedObjects(view: StateView, stack: string): KubernetesObject[] {
  if (stack === '') return [];
  const shared = view.derived(kubernetesIndex).ofStack('');
  const bound = lazy(
    () => new Set([...view.all('kubernetesObject')].map((one) => (one.stack === stack ? '' : one.boundTo))),
  );
  return shared.filter(
    ({ kind, name }) => SHARED_KINDS.has(kind) && !(kind === 'PersistentVolume' && bound().has(name)),
  );
}

/** Undefined for an object that runs no pods. */
export function workloadOf(view: StateView, object: KubernetesObject): NeighbourWorkload | undefined {
  const service = view.byName('service', object.service ?? '');
  if (service === undefined || service.spec.selector !== undefined) return undefined;
  const { stack, namespace } = object;
  return {
    stack,
    namespace,
    service: service.id,
    podLabels: service.spec.task.container.labels,
    ports: portsOf(object),
  };
}

/** The template of a workload's pods; a Namespace itself. */
export function templateOf(object: KubernetesObject): unknown {
  return object.kind === 'Namespace' ? documentOf(object) : podTemplateOf(documentOf(object));
}

export function podSpecOf(object: KubernetesObject): unknown {
  return valueAt(templateOf(object), 'spec');
}

/** All that the policies of other stacks can see of a workload or a Namespace. */
export function peerTraits(object: KubernetesObject): unknown {
  return [valueAt(templateOf(object), 'metadata', 'labels'), portsOf(object), object.isPrivate];
}

function portsOf(object: KubernetesObject): ContainerPort[] {
  const spec = podSpecOf(object);
  return [...listAt(spec, 'initContainers'), ...listAt(spec, 'containers')]
    .flatMap((container) => listAt(container, 'ports'))
    .map((port) => {
      const [name, protocol] = [valueAt(port, 'name'), valueAt(port, 'protocol')];
      return {
        ...(typeof name === 'string' && { name }),
        protocol: (typeof protocol === 'string' && protocol !== ''
          ? protocol.toLowerCase()
          : 'tcp') as PortProtocol,
        port: Number(valueAt(port, 'containerPort')),
      };
    });
}
