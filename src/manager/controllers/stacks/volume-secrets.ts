/**
 * The secrets that the volumes of Kubernetes' workloads may depend on, as a database does on its first password.
 * Invariants: a workload gets no other value than its data has known without a warning. No message quotes a value.
 */
import type { KubernetesObject } from '../../../model/kubernetes/objects.ts';
import { NAMESPACE_LABEL, isKubernetesPod } from '../../../model/network/reach.ts';
import { type Service, STACK_LABEL } from '../../../model/objects.ts';
import { volumeName, writtenSources } from '../../../model/placement/local-volumes.ts';
import { containersOf } from '../../../model/pod.ts';
import type { SecretSpec, ServiceSpec } from '../../../model/spec.ts';
import type { StackTarget } from '../../../model/stack/api.ts';
import { classifyMount } from '../../../model/volumes/mounts.ts';
import { splitVersion } from '../../../stacks/plan/file-versions.ts';
import { stackOf } from '../../admission/patterns.ts';
import { lazy } from '../../admission/proposed-state.ts';
import { locatesData } from '../../state/volume-locations.ts';
import { definitionOf, objectPartsOf, revisionOf, revisionsOf } from '../../records/stacks/revisions.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';

/** A workload that writes a volume or a host path, with the values that it has or last had. */
export interface Holder {
  readonly spec: ServiceSpec;
  readonly isRemoved: boolean;
  /** By {@link secretPlaces}. */
  readonly secrets: ReadonlyMap<string, SecretSpec>;
}

const ORDINAL = '{{.Task.Ordinal}}';
const shown = (sources: Iterable<string>): string =>
  Array.from(sources, (name) => name.replace(ORDINAL, 'N')).join(', ');

/** The volumes and host paths that it writes. */
export function storageOf({ task }: ServiceSpec): Set<string> {
  return new Set([
    ...writtenSources(task).map(({ name }) => name),
    ...containersOf(task).flatMap(({ mounts }) =>
      mounts.flatMap((mount) => {
        const { kind, locality, isWritten } = classifyMount(mount);
        return kind === 'bind' && locality === 'node' && isWritten ? (mount.source ?? '') : [];
      }),
    ),
  ]);
}

/** One that waits for an object has not had its secrets yet. */
function isStateful(spec: ServiceSpec): boolean {
  const { container, waitsFor } = spec.task;
  return isKubernetesPod({ container }) && waitsFor === undefined && storageOf(spec).size > 0;
}

/** Its secrets by the variable or file in which it gets them, which outlasts the name of their Secret. */
function secretPlaces({ task }: ServiceSpec): Map<string, { id: string; name: string }> {
  const references = containersOf(task).flatMap(({ secrets }) => secrets);
  const places = new Map<string, { id: string; name: string }>();
  for (const one of references) {
    let place = one.directory === undefined ? one.file.name : `${one.directory}/${one.file.name}`;
    // Containers may have different values under one name.
    while ((places.get(place) ?? one).name !== one.name) place += ' ';
    places.set(place, one);
  }
  return places;
}

function holderOf(
  spec: ServiceSpec,
  isRemoved: boolean,
  find: (reference: { id: string; name: string }) => SecretSpec | undefined,
): Holder {
  const found = [...secretPlaces(spec)].flatMap(([place, reference]) => {
    const secret = find(reference);
    return secret === undefined ? [] : [[place, secret] as const];
  });
  return { spec, isRemoved, secrets: new Map(found) };
}

export function runningHolders(view: StateView, services: Iterable<Service>): Holder[] {
  return [...services]
    .filter(({ spec, pendingDelete }) => !pendingDelete && isStateful(spec))
    .map(({ spec }) => holderOf(spec, false, ({ id }) => view.get('secret', id)?.spec));
}

/** Finds the local volumes of a workload that have data, by their records and the nodes' reports. */
function dataFinder(view: StateView): (spec: ServiceSpec) => string[] {
  const known = lazy(() => {
    const records = [...view.all('volume')].filter((one) => one.unused !== true && locatesData(view, one));
    const reported = [...view.all('node')].flatMap(({ description }) => description.volumes?.local ?? []);
    const names = [...records.map(volumeName), ...reported];
    return new Set(names.flatMap((name) => [name, name.replace(/\d+$/, ORDINAL)]));
  });
  return ({ task }) =>
    [...new Set(writtenSources(task).map(({ name }) => name))].filter((name) => known().has(name));
}

/** The volumes that have data, and the storage that no record describes. */
function storageWithData(spec: ServiceSpec, findData: (spec: ServiceSpec) => string[]): string[] {
  const local = writtenSources(spec.task).flatMap(({ name, isLocal }) => (isLocal ? name : []));
  return [...findData(spec), ...storageOf(spec).difference(new Set(local))];
}

/** The stack's running holders, and then the last one that its history has of each other volume that is left. */
export function holdersOf(view: StateView, stack: string): Holder[] {
  const holders = runningHolders(view, objectsOf(view, stack).services);
  const taken = new Set(holders.flatMap(({ spec }) => [...storageOf(spec)]));
  const findData = dataFinder(view);
  for (const revision of revisionsOf(view, stack).reverse()) {
    const { services, secrets } = definitionOf(view, revision);
    const left = services.filter(
      (spec) => isStateful(spec) && storageWithData(spec, findData).some((name) => !taken.has(name)),
    );
    for (const spec of left) {
      const find = ({ name }: { name: string }): SecretSpec | undefined =>
        secrets.find((one) => one.name === name) ?? view.byName('secret', name)?.spec;
      holders.push(holderOf(spec, true, find));
      for (const name of storageOf(spec)) taken.add(name);
    }
  }
  return holders;
}

/** The holder whose data a workload gets: its own earlier version, or else another with one of its volumes. */
function predecessorOf(spec: ServiceSpec, holders: readonly Holder[]): Holder | undefined {
  const storage = storageOf(spec);
  const sharing = holders.filter((one) => !storageOf(one.spec).isDisjointFrom(storage));
  return sharing.find((one) => one.spec.name === spec.name) ?? sharing[0];
}

/** The warnings of a deployment that writes `services` and creates the secrets `added`. */
export function secretWarnings(
  view: StateView,
  request: Pick<StackTarget, 'stack' | 'revision' | 'manifests'> & { readonly with?: object },
  services: readonly Service[],
  added: readonly { readonly id: string; readonly spec: SecretSpec }[],
): string[] {
  const { stack, manifests } = request;
  // Files have a guard for each key, and a write through the API changes the Secret that it names.
  const isKnown = ({ isRemoved }: Holder): boolean =>
    manifests !== undefined || (request.with !== undefined && !isRemoved);
  const find = ({ id }: { id: string }): SecretSpec | undefined =>
    added.find((one) => one.id === id)?.spec ?? view.get('secret', id)?.spec;
  const holders = lazy(() => holdersOf(view, stack));
  const findData = dataFinder(view);
  const own = services.flatMap(({ spec }) => {
    if (!isStateful(spec)) return [];
    const { secrets } = holderOf(spec, false, find);
    if (secrets.size === 0) return [];
    const running = runningHolders(view, [view.byName('service', spec.name) ?? []].flat());
    const earlier = predecessorOf(spec, running) ?? predecessorOf(spec, holders());
    if (earlier === undefined) {
      const [volumes, names] = [findData(spec), ownNames(stack, secrets)];
      if (volumes.length === 0 || names === '') return [];
      return `${spec.name} gets the data that is left in ${shown(volumes)}, and the former values of ${names} are not known. If the chart has generated a new password, give the chart the old password and deploy with --change-secret`;
    }
    const changed = [...secrets].flatMap(([place, { name, data }]) => {
      const before = earlier.secrets.get(place);
      if (before === undefined || before.data === data) return [];
      return stemOf(before.name) === stemOf(name) && isKnown(earlier) ? [] : place.trim();
    });
    if (changed.length === 0) return [];
    return `${spec.name} gets another value for ${changed.join(', ')}, but may have the old one in ${shown(storageOf(spec))}; change it there too, or go back with: swarmd stack rollback ${stack} (with Helm, set the old value)`;
  });
  return [...own, ...borrowerWarnings(view, restoredObjects(view, request), 'changes')];
}

const stemOf = (name: string): string => splitVersion(name).stem;

/** The secrets that go with the stack. Those of `secret create` outlast it. */
function ownNames(stack: string, secrets: Holder['secrets']): string {
  const own = [...secrets.values()].filter(({ labels }) => labels[STACK_LABEL] === stack);
  return [...new Set(own.map(({ name }) => stemOf(name)))].join(', ');
}

/** What the removal of the stack takes from the data that it leaves. */
export function lostSecretNotes(view: StateView, stack: string): string[] {
  const findData = dataFinder(view);
  const own = holdersOf(view, stack).flatMap(({ spec, secrets }) => {
    const [storage, names] = [storageWithData(spec, findData), ownNames(stack, secrets)];
    if (storage.length === 0 || names === '') return [];
    return `the data of ${spec.name} in ${shown(storage)} is kept, but its secrets go: ${names}. You need the same values to use that data again; a chart may generate new passwords unless it is given the old ones`;
  });
  return [...own, ...borrowerWarnings(view, view.derived(kubernetesIndex).ofStack(stack), 'goes')];
}

/** A warning for each of these objects that is a Secret which a holder in another stack has borrowed. */
export function borrowerWarnings(
  view: StateView,
  objects: readonly KubernetesObject[],
  verb: 'changes' | 'goes',
): string[] {
  const holders = lazy(() => runningHolders(view, view.all('service')));
  return objects.flatMap(({ kind, stack, namespace, name }) => {
    const users = (kind === 'Secret' ? holders() : []).filter(
      ({ spec, secrets }) =>
        spec.task.container.labels[NAMESPACE_LABEL] === namespace &&
        secrets.values().some((one) => one.name.startsWith(`${stackOf(spec)}_${stack}.${name}.`)),
    );
    const next = verb === 'goes' ? '; it gets the next Secret of this name in its namespace' : '';
    return [...new Set(users.map(({ spec }) => stackOf(spec)))].map(
      (other) =>
        `Secret ${name} ${verb}, but a workload of stack ${other} may have the old value in its volume${next}`,
    );
  });
}

/** The stored objects that a rollback changes. */
function restoredObjects(
  view: StateView,
  { stack, revision }: Pick<StackTarget, 'stack' | 'revision'>,
): KubernetesObject[] {
  const target = revisionOf(view, stack, revision ?? 0);
  return (target === undefined ? [] : objectPartsOf(view, target)).flatMap(({ name, object }) => {
    const stored = view.get('kubernetesObject', name);
    return stored === undefined || stored.json === object.json ? [] : stored;
  });
}
