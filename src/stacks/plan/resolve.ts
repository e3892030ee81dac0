/** Replaces the names of networks, secrets and configs in a service spec with their ids, and the reverse. */
import { notFound } from '../../base/errors.ts';
import { didYouMean } from '../../base/nearest-name.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import type { ConfigId, NetworkId, SecretId } from '../../model/ids.ts';
import { mapContainers } from '../../model/pod.ts';
import type { ContainerSpec, ServiceSpec } from '../../model/spec.ts';
import type { StackDefinition, StackObjectKind } from '../../model/stack/definition.ts';
import { mapRouteFiles } from '../../model/routes/files.ts';
import { mapCopyParts } from '../../model/stack/file-copies.ts';

/** Ids of existing objects by name. */
export interface IdsByName {
  readonly networks: ReadonlyMap<string, NetworkId>;
  readonly secrets: ReadonlyMap<string, SecretId>;
  readonly configs: ReadonlyMap<string, ConfigId>;
}

/** The spec with ids; fails with the names of the objects that do not exist. */
export function resolveSpec(spec: ServiceSpec, ids: IdsByName): Result<ServiceSpec> {
  const missing: string[] = [];
  const find = <Id extends string>(kind: string, map: ReadonlyMap<string, Id>, name: string): Id => {
    const id = map.get(name);
    if (id === undefined) missing.push(`${notFound(kind, name)}.${didYouMean(name, map.keys())}`);
    return id ?? ('' as Id);
  };
  const networks = spec.task.networks.map((network) => ({
    ...network,
    target: find('network', ids.networks, network.target),
  }));
  const resolved = mapServiceFiles({ ...spec, task: { ...spec.task, networks } }, (kind, { name }) => ({
    id: find<string>(kind, ids[`${kind}s`], name),
    name,
  }));
  return missing.length === 0 ? ok(resolved) : refuse(`service ${spec.name}: ${missing.join(' ')}`);
}

/** The spec as a definition has it. `nameOf` is undefined for an object that no longer exists. */
export function unresolveSpec(
  spec: ServiceSpec,
  nameOf: (kind: Exclude<StackObjectKind, 'service'>, id: string) => string | undefined,
): ServiceSpec {
  const networks = spec.task.networks.map((network) => ({
    ...network,
    target: (nameOf('network', network.target) ?? network.target) as NetworkId,
  }));
  return mapServiceFiles({ ...spec, task: { ...spec.task, networks } }, (kind, { id, name }) => ({
    id: '',
    name: nameOf(kind, id) ?? name,
  }));
}

interface Reference {
  readonly name: string;
  /** Empty until it is resolved. */
  readonly id: string;
}

type FileChange = (kind: 'secret' | 'config', reference: Reference) => Reference;

/** Applies `change` to every secret and config reference of the service's containers, copies and routes. */
export function mapServiceFiles(spec: ServiceSpec, change: FileChange): ServiceSpec {
  const copied = mapCopyParts(spec.task, (part) => ({ ...part, ...change('secret', part) }) as typeof part);
  const task = mapContainers(copied, (container) => mapFiles(container, change));
  return mapRouteFiles({ ...spec, task }, change);
}

function mapFiles(container: ContainerSpec, change: FileChange): ContainerSpec {
  const { privileges } = container;
  // A credential spec has one field for both.
  const named = privileges?.credentialSpec?.config;
  const credentials = named === undefined ? undefined : change('config', { name: named, id: named });
  return {
    ...container,
    secrets: container.secrets.map((use) => ({ ...use, ...change('secret', use) }) as typeof use),
    configs: container.configs.map((use) => ({ ...use, ...change('config', use) }) as typeof use),
    ...(credentials === undefined
      ? {}
      : { privileges: { ...privileges, credentialSpec: { config: credentials.id || credentials.name } } }),
  };
}

/** Prefixes a problem with the place where the files declare its object, if that is known. */
export function located(
  { origins }: Pick<StackDefinition, 'origins'>,
  kind: StackObjectKind,
  name: string,
  problem: string,
): string {
  const origin = origins?.[`${kind}/${name}`];
  return origin === undefined ? problem : `${origin}: ${problem}`;
}
