/** Keeps the ports of a project as reachable as they are on Compose's one machine, or says where they are not. */
import type { Network } from '../../../model/objects.ts';
import { isPod } from '../../../model/pod.ts';
import { isPinnedTo } from '../../../model/stack/project.ts';
import type { PortConfig, ServiceSpec } from '../../../model/spec.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import type { ProjectFacts } from './members.ts';
import { usesHostGateway, usesHostNetwork, hasHostPorts } from './ties.ts';

type Project = Pick<StackDefinition, 'services' | 'networks'>;

function isOnlyOn(networks: ReadonlySet<string>, { task, selector }: ServiceSpec): boolean {
  const isContainer = task.runtime === 'docker' && selector === undefined;
  return isContainer && task.networks.length > 0 && task.networks.every(({ target }) => networks.has(target));
}

function about(services: readonly ServiceSpec[], text: string): string[] {
  return services.length === 0 ? [] : [`${services.map(({ name }) => name).join(', ')}: ${text}`];
}

/**
 * An engine publishes no port of a container that has only internal networks. A port that is deployed so stays open,
 * because clients may rely on it.
 * @param plan has its services placed.
 * @param existing includes the external networks.
 */
export function fitReachability(
  plan: Project,
  facts: ProjectFacts,
  existing: readonly Network[],
): { readonly services: readonly ServiceSpec[]; readonly warnings: readonly string[] } {
  const specs = new Map(
    [...existing.map(({ spec }) => spec), ...plan.networks].map((one) => [one.name, one]),
  );
  const names = new Set(specs.values().flatMap(({ name, internal }) => (internal ? [name] : [])));
  const ids = new Set(existing.flatMap(({ id, spec }) => (spec.internal ? id : [])));
  const services = plan.services.map((spec) => {
    if (!isOnlyOn(names, spec)) return spec;
    const before = facts.deployed.find((one) => one.spec.name === spec.name)?.spec;
    const open = before !== undefined && isOnlyOn(ids, before) ? before.endpoint.ports : [];
    const stays = ({ targetPort, protocol, dynamic }: PortConfig): boolean =>
      dynamic === true || open.some((one) => one.targetPort === targetPort && one.protocol === protocol);
    const { ports } = spec.endpoint;
    return ports.every(stays)
      ? spec
      : { ...spec, endpoint: { ...spec.endpoint, ports: ports.filter(stays) } };
  });
  const warnings = [
    ...about(
      services.filter((spec, index) => spec !== plan.services[index]),
      'as under Compose, ports are not published from internal networks; to publish them, add another network',
    ),
    ...about(
      services.filter((spec) => isOnlyOn(names, spec) && spec.endpoint.ports.length > 0),
      'unlike under Compose, ports stay published from internal networks, so the service is not isolated; to isolate it, remove the ports',
    ),
    ...about(
      services.filter(hasUnpairedPorts),
      'a published UDP port, or a port of a pod, answers only if the program listens on all addresses (0.0.0.0)',
    ),
    ...(facts.nodes.length > 1 ? hostWarnings(services, facts.here) : []),
  ];
  return { services, warnings };
}

/** Only the TCP connections of a single container pass from its ingress address to its own (ADR 96). */
function hasUnpairedPorts({ task, endpoint }: ServiceSpec): boolean {
  return (
    task.runtime === 'docker' &&
    endpoint.ports.some(
      ({ publishMode, protocol }) => publishMode === 'ingress' && (protocol === 'udp' || isPod(task)),
    )
  );
}

function hostWarnings(services: readonly ServiceSpec[], here: string): string[] {
  const away = services.filter((spec) => !isGlobal({ spec }) && !isPinnedTo(spec.task, here));
  return [
    ...about(
      away.filter(hasHostPorts),
      'ports in host mode answer only on the node of the task, which may not be this one; see "swarmd compose ps"',
    ),
    ...about(
      (away.some(usesHostNetwork) ? services : away).filter(usesHostGateway),
      'host-gateway is the node of the task, which may not be the node that you mean. Choose the node with a constraint on node.hostname',
    ),
  ];
}
