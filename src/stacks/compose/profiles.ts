/**
 * Applies `profiles`: a service that lists some is deployed only if one of them is active. The other services are
 * removed from the tree before it is converted, so that nothing of them is checked or read.
 */
import { composeError } from './compose-error.ts';
import { routeFileKeys } from './service/routes.ts';
import type { Lookup } from './substitute.ts';
import { bool, get, optional, textList } from './yaml/reader.ts';
import { mapChildren, type MappingEntry, type MappingNode, type Mark, type YamlNode } from './yaml/tree.ts';

/** The profiles of each service that is not deployed, by its key. */
type Disabled = ReadonlyMap<string, readonly string[]>;

/** The profiles that were requested, or else those in COMPOSE_PROFILES. `*` stands for all. */
export function activeProfiles(requested: readonly string[] | undefined, environment: Lookup): string[] {
  if (requested !== undefined && requested.length > 0) return [...requested];
  return (environment('COMPOSE_PROFILES') ?? '').split(',').map((name) => name.trim());
}

/**
 * The tree without the disabled services and the secrets and configs that only they use, and the keys of those
 * services. Throws COMPOSE if an enabled service requires a disabled one.
 */
export function withProfiles(
  root: MappingNode,
  active: readonly string[],
): { readonly root: MappingNode; readonly disabled: Disabled } {
  const services = get(root, 'services');
  const disabled = new Map<string, readonly string[]>();
  if (services?.kind !== 'mapping') return { root, disabled };
  for (const [name, { value }] of services.entries) {
    if (value.kind !== 'mapping' || name.startsWith('x-')) continue;
    const profiles = optional(value, `services.${name}`, 'profiles', textList) ?? [];
    if (profiles.length > 0 && !active.some((one) => one === '*' || profiles.includes(one)))
      disabled.set(name, profiles);
  }
  if (disabled.size === 0) return { root, disabled };
  const enabled = new Map<string, MappingEntry>();
  for (const [name, entry] of services.entries)
    if (!disabled.has(name))
      enabled.set(name, { ...entry, value: withoutDisabled(entry.value, `services.${name}`, disabled) });
  return { root: withServices(root, services, enabled), disabled };
}

/** The tree without the services `keys`, the dependencies on them, and the secrets and configs that only they use. */
export function withoutServices(root: MappingNode, keys: ReadonlySet<string>): MappingNode {
  const services = get(root, 'services');
  if (services?.kind !== 'mapping' || keys.size === 0) return root;
  const remaining = mapChildren(without(services, keys), (service) =>
    service.kind !== 'mapping'
      ? service
      : mapChildren(service, (value, key) => {
          if ((key !== 'depends_on' && key !== 'links') || value.kind === 'scalar') return value;
          const rest = mapChildren(value, (item, name) =>
            keys.has(
              item.kind === 'scalar' && typeof name === 'number'
                ? item.text.replace(/:.*/, '')
                : String(name),
            )
              ? undefined
              : item,
          );
          return rest.kind === 'sequence' && rest.items.length === 0 ? undefined : rest;
        }),
  ) as MappingNode;
  return withServices(root, services, remaining.entries);
}

function withServices(
  root: MappingNode,
  services: MappingNode,
  enabled: ReadonlyMap<string, MappingEntry>,
): MappingNode {
  let result = withValue(root, 'services', { ...services, entries: enabled });
  for (const section of ['secrets', 'configs'] as const) {
    const declared = get(root, section);
    if (declared?.kind !== 'mapping') continue;
    const unused = usedBy(services.entries, section).difference(usedBy(enabled, section));
    result = withValue(result, section, without(declared, unused));
  }
  return result;
}

/** Drops the service's optional dependencies on disabled services, and throws for any other. */
function withoutDisabled(service: YamlNode, path: string, disabled: Disabled): YamlNode {
  if (service.kind !== 'mapping') return service;
  const require = (name: string, mark: Mark, key: string): void => {
    const [profile] = disabled.get(name) ?? [];
    if (profile === undefined) return;
    throw composeError(
      mark,
      `${path}.${key}: the service "${name}" is disabled by its profiles; enable it with --profile ${profile}`,
    );
  };
  forEachReference(service, require);
  const dependencies = get(service, 'depends_on');
  if (dependencies?.kind !== 'mapping') return service;
  for (const [name, { value, mark }] of dependencies.entries) {
    const at = `${path}.depends_on.${name}`;
    if (value.kind !== 'mapping' || optional(value, at, 'required', bool) !== false)
      require(name, mark, 'depends_on');
  }
  return withValue(service, 'depends_on', without(dependencies, disabled));
}

/** Visits the services that a service names, except in the long syntax of `depends_on`. */
function forEachReference(
  service: MappingNode,
  visit: (name: string, mark: Mark, key: string) => void,
): void {
  for (const key of ['depends_on', 'links', 'volumes_from'])
    for (const item of listed(get(service, key)))
      if (item.kind === 'scalar') visit(item.text.replace(/:.*/, ''), item.mark, key);
  for (const key of ['network_mode', 'ipc', 'pid']) {
    const node = get(service, key);
    if (node?.kind === 'scalar' && node.text.startsWith('service:'))
      visit(node.text.slice('service:'.length), node.mark, key);
  }
}

/** `keys`, and the services that they depend on, also indirectly. */
export function neededServices(root: MappingNode, keys: readonly string[]): Set<string> {
  const services = get(root, 'services');
  const needed = new Set(keys);
  for (const key of needed) {
    const service = services?.kind === 'mapping' ? get(services, key) : undefined;
    if (service?.kind !== 'mapping') continue;
    forEachReference(service, (name) => needed.add(name));
    const long = get(service, 'depends_on');
    if (long?.kind === 'mapping') for (const name of long.entries.keys()) needed.add(name);
  }
  return needed;
}

/** The keys in `section` that none of the `needed` services refers to. */
export function unneededPayloads(
  root: MappingNode,
  section: 'secrets' | 'configs',
  needed: ReadonlySet<string> | undefined,
): Set<string> {
  const [services, declared] = [get(root, 'services'), get(root, section)];
  if (needed === undefined || services?.kind !== 'mapping' || declared?.kind !== 'mapping') return new Set();
  const users = new Map([...services.entries].filter(([key]) => needed.has(key)));
  return new Set(declared.entries.keys()).difference(usedBy(users, section));
}

/** The keys in `section` that the services refer to anywhere: in their pods, builds, artifacts and routes too. */
function usedBy(services: ReadonlyMap<string, MappingEntry>, section: 'secrets' | 'configs'): Set<string> {
  const used = new Set<string>();
  const visit = (node: YamlNode): void => {
    if (node.kind === 'scalar') {
      if (section === 'configs' && node.text.startsWith('config:'))
        used.add(node.text.slice('config:'.length));
    } else if (node.kind === 'sequence') node.items.forEach(visit);
    else {
      const single = section === 'configs' ? get(node, 'config') : undefined;
      for (const item of [single, ...listed(get(node, section))]) {
        const source = item?.kind === 'mapping' ? get(item, 'source') : item;
        if (source?.kind === 'scalar') used.add(source.text);
      }
      for (const route of listed(get(node, 'x-routes')))
        for (const key of routeFileKeys(route, section)) used.add(key);
      for (const { value } of node.entries.values()) visit(value);
    }
  };
  for (const { value } of services.values()) visit(value);
  return used;
}

function listed(node: YamlNode | undefined): readonly YamlNode[] {
  return node?.kind === 'sequence' ? node.items : [];
}

function without(node: MappingNode, keys: { has(key: string): boolean }): MappingNode {
  return { ...node, entries: new Map([...node.entries].filter(([key]) => !keys.has(key))) };
}

function withValue(node: MappingNode, key: string, value: YamlNode): MappingNode {
  const { mark } = node.entries.get(key) ?? value;
  return { ...node, entries: new Map(node.entries).set(key, { mark, value }) };
}
