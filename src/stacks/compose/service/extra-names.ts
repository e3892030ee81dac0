/**
 * Turns `container_name` and the aliases of `links` into network aliases.
 *
 * An alias is visible to the whole network, whereas Compose shows a link's alias only to the service that has the link.
 * A name that would lead to two services on one network is therefore omitted, with a warning.
 */
import type { ServiceSpec } from '../../../model/spec.ts';
import { checkDnsName } from '../../../model/validation/names.ts';
import type { LoadContext } from '../load-context.ts';
import { get, itemsOf, mapping, text, warn } from '../yaml/reader.ts';
import type { MappingNode, Mark } from '../yaml/tree.ts';
import { NODE_NETWORKS } from './networks.ts';

/** A name that service `from` must be able to use for service `to`. Both are keys under `services`. */
interface ExtraName {
  readonly name: string;
  readonly from: string;
  readonly to: string;
  readonly mark: Mark;
  readonly path: string;
}

/** The specs with the aliases that the `services` of the file ask for. */
export function withExtraNames(
  specs: readonly ServiceSpec[],
  services: MappingNode,
  context: LoadContext,
): ServiceSpec[] {
  const byKey = new Map(specs.map((spec) => [spec.name.slice(context.stack.length + 1), spec]));
  const networksOf = (key: string): string[] =>
    (byKey.get(key)?.task.networks ?? [])
      .map(({ target }) => target)
      .filter((name) => !NODE_NETWORKS.has(name));
  /** The services that each `NETWORK NAME` leads to. */
  const owners = new Map<string, Set<string>>();
  const ownersOf = (network: string, name: string): Set<string> =>
    owners.getOrInsert(`${network} ${name.toLowerCase()}`, new Set());
  for (const [key, { name, task }] of byKey)
    for (const { target, aliases } of task.networks)
      for (const one of [name, ...aliases]) ownersOf(target, one).add(key);

  const wanted = [...byKey.keys()].flatMap((key) => extraNamesOf(key, services));
  const shared = ({ from, to }: ExtraName): string[] =>
    networksOf(to).filter((one) => networksOf(from).includes(one));
  const added = wanted.filter((one) =>
    shared(one).some((network) => !ownersOf(network, one.name).has(one.to)),
  );
  for (const one of added) for (const network of shared(one)) ownersOf(network, one.name).add(one.to);

  const problemOf = (one: ExtraName): string | undefined => {
    if (!byKey.has(one.to)) return `the stack has no service "${one.to}"`;
    if (shared(one).length === 0)
      return one.from === one.to
        ? 'the service is on no network with names'
        : `the service shares no network with ${one.to}`;
    return undefined;
  };
  const conflictOf = (one: ExtraName): string | undefined => {
    const invalid: string[] = [];
    checkDnsName(one.name, 'name', invalid);
    if (invalid.length > 0) return invalid[0]?.slice('name: '.length);
    const other = shared(one)
      .flatMap((network) => [...ownersOf(network, one.name)])
      .find((key) => key !== one.to);
    return other === undefined ? undefined : `on the same network it is also a name of ${other}`;
  };
  const isNew = new Set(added);
  for (const one of wanted) {
    const problem = problemOf(one) ?? (isNew.has(one) ? conflictOf(one) : undefined);
    const spec = byKey.get(one.to);
    if (problem !== undefined)
      warn(context.warnings, one.mark, one.path, `"${one.name}" will not lead to ${one.to}: ${problem}`);
    else if (spec !== undefined && isNew.has(one)) byKey.set(one.to, withAlias(spec, one.name, shared(one)));
  }
  return [...byKey.values()];
}

function extraNamesOf(key: string, services: MappingNode): ExtraName[] {
  const path = `services.${key}`;
  const service = mapping(get(services, key) ?? services, path);
  const names: ExtraName[] = [];
  const own = get(service, 'container_name');
  const name = own === undefined ? '' : text(own, `${path}.container_name`);
  if (own !== undefined && name !== '')
    names.push({ name, from: key, to: key, mark: own.mark, path: `${path}.container_name` });
  const links = get(service, 'links');
  for (const [item, at] of links === undefined ? [] : itemsOf(links, `${path}.links`)) {
    const [to = '', alias = to] = text(item, at).split(':');
    names.push({ name: alias, from: key, to, mark: item.mark, path: at });
  }
  return names;
}

/** The service's own name stays the last alias, and the others are sorted in, so that reordering services changes no spec. */
function withAlias(spec: ServiceSpec, alias: string, networks: readonly string[]): ServiceSpec {
  const attachments = spec.task.networks.map((one) => {
    if (!networks.includes(one.target) || one.aliases.includes(alias)) return one;
    return { ...one, aliases: [...[...one.aliases.slice(0, -1), alias].sort(), ...one.aliases.slice(-1)] };
  });
  return { ...spec, task: { ...spec.task, networks: attachments } };
}
