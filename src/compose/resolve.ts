/** Replaces the names of networks, secrets and configs in a service spec with their ids. */
import { notFound } from '../base/errors.ts';
import { ok, refuse, type Result } from '../base/result.ts';
import type { ConfigId, NetworkId, SecretId } from '../model/ids.ts';
import { mapContainers } from '../model/pod.ts';
import type { ContainerSpec, ServiceSpec } from '../model/spec.ts';
import { didYouMean } from './compose-error.ts';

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
  const task = mapContainers(spec.task, (container) =>
    mapFiles(container, (kind, name) => ({ name, id: find<string>(kind, ids[`${kind}s`], name) })),
  );
  const resolved: ServiceSpec = { ...spec, task: { ...task, networks } };
  return missing.length === 0 ? ok(resolved) : refuse(`service ${spec.name}: ${missing.join(' ')}`);
}

/** Applies `change` to every secret and config reference of the container. An empty id means not yet resolved. */
export function mapFiles(
  container: ContainerSpec,
  change: (kind: 'secret' | 'config', name: string) => { readonly name: string; readonly id: string },
): ContainerSpec {
  const { privileges } = container;
  const named = privileges?.credentialSpec?.config;
  const credentials = named === undefined ? undefined : change('config', named);
  return {
    ...container,
    secrets: container.secrets.map((use) => ({ ...use, ...change('secret', use.name) }) as typeof use),
    configs: container.configs.map((use) => ({ ...use, ...change('config', use.name) }) as typeof use),
    ...(credentials === undefined
      ? {}
      : { privileges: { ...privileges, credentialSpec: { config: credentials.id || credentials.name } } }),
  };
}
