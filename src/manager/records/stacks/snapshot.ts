/** Reads what a stack has from the state, in the form of a revision. Objects belong to a stack by their label. */
import { VALUES_LABEL } from '../../../model/follow/values.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { Buffer } from 'node:buffer';
import { deepEqual } from '../../../base/deep-equal.ts';
import { isBuiltinNetwork } from '../../../model/network/predefined-networks.ts';
import { type Config, type Service, STACK_LABEL, type Tables } from '../../../model/objects.ts';
import type { NetworkSpec, ServiceSpec } from '../../../model/spec.ts';
import type { StackDefinition, StackObjectKind, StackPackage } from '../../../model/stack/definition.ts';
import type { ObjectPart, StoredRevision } from '../../../model/stack/objects.ts';
import { unresolveSpec } from '../../../stacks/plan/resolve.ts';
import { awaitedPredecessor } from '../../state/former-writers.ts';
import type { StateView } from '../../state/view.ts';
import { objectParts } from './kubernetes-objects.ts';

export const objectKinds = ['service', 'network', 'secret', 'config'] as const;

/** The objects of one stack, without the services that are being removed. */
export type StackObjects = { readonly [K in StackObjectKind as `${K}s`]: Tables[K][] };

export function noObjects(): StackObjects {
  return { services: [], networks: [], secrets: [], configs: [] };
}

/** The objects of every stack that has any, or only of `only`. */
export function objectsByStack(view: StateView, only?: string): Map<string, StackObjects> {
  const stacks = new Map<string, StackObjects>();
  for (const kind of objectKinds) {
    for (const object of view.all(kind)) {
      const stack = object.spec.labels[STACK_LABEL];
      if (stack === undefined || (only ?? stack) !== stack) continue;
      if ('pendingDelete' in object && object.pendingDelete) continue;
      // Like volumes, the values of a followed stack outlast it.
      if (kind === 'secret' && VALUES_LABEL in object.spec.labels) continue;
      (stacks.getOrInsertComputed(stack, noObjects)[`${kind}s`] as (typeof object)[]).push(object);
    }
  }
  return stacks;
}

export function objectsOf(view: StateView, stack: string): StackObjects {
  return objectsByStack(view, stack).get(stack) ?? noObjects();
}

/** The services that deployments manage. One-offs, and the tasks of a framework with the stack's name, are in no revision. */
export function deployedServices({ services }: StackObjects): Service[] {
  return services.filter(({ launch, spec }) => launch === undefined && !isOneOff(spec));
}

/** The spec with names instead of ids. */
export function namedSpec(view: StateView, spec: ServiceSpec): ServiceSpec {
  return unresolveSpec(spec, (kind, id) => view.get(kind, id)?.spec.name);
}

/** The spec without what the cluster or other clients set, and a deployment keeps. */
export function deployedSettings(spec: ServiceSpec): unknown {
  return {
    ...spec,
    dockerEcho: undefined,
    mode: spec.autoscale === undefined ? spec.mode : undefined,
    task: { ...spec.task, forceUpdate: 0 },
  };
}

/** Whether two specs with names are equal in what a deployment sets. */
export function isSameService(a: ServiceSpec, b: ServiceSpec): boolean {
  return deepEqual(deployedSettings(a), deployedSettings(b));
}

/** The names of the services that are in only one of the lists, or differ between them. */
export function differingServices(a: readonly ServiceSpec[], b: readonly ServiceSpec[]): string[] {
  const left = new Map(a.map((spec) => [spec.name, spec]));
  const names: string[] = [];
  for (const spec of b) {
    const other = left.get(spec.name);
    if (other === undefined || !isSameService(other, spec)) names.push(spec.name);
    left.delete(spec.name);
  }
  return [...names, ...left.keys()].sort();
}

/** The content of a revision before it is split into parts. */
export interface StackSnapshot
  extends Pick<StoredRevision, 'secrets' | 'configs' | 'external' | 'versioned' | 'origins'> {
  readonly services: readonly ServiceSpec[];
  readonly networks: readonly NetworkSpec[];
  readonly package?: StackPackage;
  readonly kubernetesObjects?: readonly ObjectPart[];
  /** If set, it has only these pages and their `services`. Other pages are as in the current revision. */
  readonly pages?: ReadonlyMap<number, StackSnapshot | undefined>;
}

/** What the state cannot tell about a stack: unused objects that it declares, and where it came from. */
export type Declarations = Omit<StackDefinition, 'services'>;

export type TakeSnapshot = (view: StateView, declared: Declarations) => StackSnapshot;

/** The stack's services, with the objects that they use or that are declared. */
export function takeSnapshot(
  view: StateView,
  declared: Declarations,
  deployed: readonly Service[] = deployedServices(objectsOf(view, declared.name)),
  kubernetesObjects: readonly ObjectPart[] = objectParts(view, declared.name),
): StackSnapshot {
  const { name: stack, package: from } = declared;
  const namesOf = (kinds: 'networks' | 'secrets' | 'configs'): Set<string> =>
    new Set(declared[kinds].map(({ name }) => name));
  const used = { network: namesOf('networks'), secret: namesOf('secrets'), config: namesOf('configs') };
  // A revision with both sides of a rename would let both write the data after a rollback.
  const released = deployed.filter((one) => awaitedPredecessor(view, one) === undefined);
  const services = released.map(({ spec }) =>
    unresolveSpec(spec, (kind, id) => {
      const name = view.get(kind, id)?.spec.name;
      if (name !== undefined) used[kind].add(name);
      return name;
    }),
  );
  const origins: Record<string, string> = {};
  const split = <K extends keyof typeof used>(kind: K): { own: Tables[K][]; external: string[] } => {
    const external = new Set(declared.external[`${kind}s`]);
    const own: Tables[K][] = [];
    for (const name of used[kind].difference(external)) {
      const object = view.byName(kind, name);
      if (object === undefined) continue;
      const isShared = kind === 'network' && isBuiltinNetwork(object.spec);
      if (isShared || object.spec.labels[STACK_LABEL] === stack) own.push(object);
      else external.add(name);
    }
    // Only an error about a missing external object needs its origin later.
    for (const name of external) {
      const origin = declared.origins?.[`${kind}/${name}`];
      if (origin !== undefined) origins[`${kind}/${name}`] = origin;
    }
    return { own, external: [...external] };
  };
  const [networks, secrets, configs] = [split('network'), split('secret'), split('config')];
  return {
    ...(kubernetesObjects.length > 0 && { kubernetesObjects }),
    services: services.sort((a, b) => (a.name < b.name ? -1 : 1)),
    networks: networks.own.map(({ spec }) => spec),
    secrets: secrets.own.map(({ id }) => id),
    configs: configs.own.map(({ id }) => id),
    external: { networks: networks.external, secrets: secrets.external, configs: configs.external },
    versioned: declared.versioned,
    origins,
    ...(from === undefined ? {} : { package: from }),
  };
}

const PACKAGE_LABEL = 'swarmd.package';

/** The number of a config in which 0.1.0 keeps a revision of a package; 0 for any other config. */
export function packageRevisionNumber({ spec }: Config): number {
  const text = spec.labels[`${PACKAGE_LABEL}.revision`] ?? '';
  return /^\d{1,9}$/.test(text) ? Number(text) : 0;
}

/** The package in such a config; undefined if it is damaged. */
export function packageIn({ spec: { labels, data } }: Config): StackPackage | undefined {
  const { [PACKAGE_LABEL]: name = '', [`${PACKAGE_LABEL}.version`]: version = '' } = labels;
  try {
    const { file, text, values } = JSON.parse(Buffer.from(data, 'base64').toString()) as StackPackage;
    const isValid = [file, text, ...Object.values(values)].every((one) => typeof one === 'string');
    return isValid ? { name, version, file, text, values } : undefined;
  } catch {
    return undefined;
  }
}
