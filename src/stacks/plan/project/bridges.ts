/**
 * Moves a project from the bridge networks that it was deployed with to overlays (ADR 96). A network is immutable, so the
 * overlay is a second one, `NAME.v2`. The bridge stays for rollbacks, until the stack is removed.
 */
import type { NetworkId } from '../../../model/ids.ts';
import { parseIpPrefix, prefixesOverlap } from '../../../model/network/ip-address.ts';
import { type Network, STACK_LABEL } from '../../../model/objects.ts';
import type { NetworkSpec, ServiceSpec, TaskSpec } from '../../../model/spec.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';
import { isOfProject, type StackInventory } from '../../../model/stack/project.ts';
import type { ExistingObjects } from '../diff.ts';

const ONE_NODE = 'is a bridge, which connects only the containers of one node and has no fixed addresses';

type Project = Pick<StackDefinition, 'name' | 'networks' | 'services' | 'external'>;

/** The project with the overlays in place of its bridges, and warnings about the bridges that stay in use. */
export function replaceBridges<T extends Project>(
  requested: T,
  existing: Pick<ExistingObjects, 'networks' | 'services'>,
): { readonly definition: T; readonly warnings: readonly string[] } {
  const byName = new Map(existing.networks.map((network) => [network.spec.name, network]));
  const defined = new Set(requested.services.map(({ name }) => name));
  const warnings = (requested.services.some(isOfProject) ? requested.external.networks : [])
    .filter((name) => byName.get(name)?.spec.driver === 'bridge')
    .map(
      (name) => `the external network ${name} ${ONE_NODE}; to connect several nodes, use an overlay network`,
    );
  let { services } = requested;
  const networks = requested.networks.flatMap((spec): NetworkSpec[] => {
    if (spec.driver !== 'overlay' || !isOfProject(spec)) return [spec];
    const name = `${spec.name}.v2`;
    if (requested.networks.some((other) => other.name === name)) return [spec];
    const [found, overlay] = [byName.get(spec.name), byName.get(name)].map((one) =>
      one?.spec.labels[STACK_LABEL] === requested.name ? one : undefined,
    );
    if (found === undefined ? overlay === undefined : found.spec.driver !== 'bridge') return [spec];
    const rival = overlay === undefined ? existing.networks.find((one) => overlaps(one, spec)) : undefined;
    if (found !== undefined && rival !== undefined) {
      warnings.push(
        `network ${spec.name} ${ONE_NODE}; to change that, give it a subnet that no other network has`,
      );
      return [found.spec];
    }
    const isShared = existing.services.some(
      ({ spec: other, pendingDelete }) =>
        !pendingDelete &&
        !defined.has(other.name) &&
        other.task.networks.some(({ target }) => target === found?.id),
    );
    if (isShared)
      warnings.push(
        `network ${spec.name} ${ONE_NODE}; services outside this deployment still use it, and should join ${name}`,
      );
    services = services.map((service) => moved(service, spec.name, name, isShared));
    return [...(isShared && found !== undefined ? [found.spec] : []), { ...spec, name }];
  });
  return { definition: { ...requested, networks, services }, warnings };
}

/**
 * The project's networks, with the deployed bridges that cannot be replaced yet. An engine chooses a bridge's subnet,
 * and cannot create an overlay that overlaps it while containers use it.
 * @param held the tasks that must not be replaced; null if the managers cannot replace any bridge.
 */
export function keepBridges(
  wanted: readonly NetworkSpec[],
  existing: Pick<ExistingObjects, 'networks' | 'services'>,
  inventory: StackInventory,
  held: readonly TaskSpec[] | null,
): { readonly networks: readonly NetworkSpec[]; readonly warnings: readonly string[] } {
  const named = (name: string): Network | undefined =>
    existing.networks.find(({ spec }) => spec.name === name);
  const isUsed = (network: Network | undefined, tasks: readonly TaskSpec[]): boolean =>
    tasks.some(({ networks }) => networks.some(({ target }) => target === network?.id));
  const deployed = existing.services.map(({ spec }) => spec.task);
  const warnings: string[] = [];
  const networks = wanted.map((spec) => {
    const found = named(spec.name);
    if (
      spec.driver !== 'overlay' ||
      found?.spec.driver !== 'bridge' ||
      isUsed(named(`${spec.name}.v2`), deployed)
    )
      return spec;
    if (held === null || isUsed(found, held))
      warnings.push(`network ${spec.name} ${ONE_NODE}; deploy again once all nodes are upgraded`);
    else if (inventory.nodes.some(({ addresses }) => addresses.some((subnet) => overlaps({ subnet }, spec))))
      warnings.push(
        `network ${spec.name} ${ONE_NODE}; the project's containers occupy its subnet, so run "swarmd compose stop", then "swarmd up"`,
      );
    else return spec;
    return found.spec;
  });
  return { networks, warnings };
}

function overlaps(network: Pick<Network, 'subnet'>, { subnet = '' }: NetworkSpec): boolean {
  const [a, b] = [parseIpPrefix(network.subnet), parseIpPrefix(subnet)];
  return a !== null && b !== null && prefixesOverlap(a, b);
}

function moved(spec: ServiceSpec, from: string, to: string, keepsBridge: boolean): ServiceSpec {
  const networks = spec.task.networks.flatMap((one) =>
    one.target === from ? [...(keepsBridge ? [one] : []), { ...one, target: to as NetworkId }] : [one],
  );
  return { ...spec, task: { ...spec.task, networks } };
}
