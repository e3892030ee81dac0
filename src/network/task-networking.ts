/**
 * Computes how a task is attached to its networks on this node.
 *
 * Attachments keep the task's order, with the ingress network first because engines take the default route from the
 * first. A process task gets its own network namespace instead, and a pod a link to the ingress network that the engine
 * does not know.
 */
import { serviceNames } from '../model/network/name-claims.ts';
import { namesOnlyNetworks } from '../model/network/names-only.ts';
import { isLinkable } from '../model/network/pod-link.ts';
import type { Task } from '../model/objects.ts';
import type { AssignedNetwork, ServiceRecord } from '../model/session/messages.ts';
import type { IngressLink, TaskNamespace, TaskNetworking } from '../worker/types.ts';
import { engineNetworkName } from './plan/networks.ts';
import { bareAddress, bridgeName, taskMac } from './plan/family.ts';
import { builtinEngineName } from '../model/network/predefined-networks.ts';

type Attachment = TaskNetworking['attachments'][number];

export interface AttachmentFacts {
  readonly overlay: boolean;
  /** Whether a DNS server answers on this node's gateway address of every network. */
  readonly gatewayDns: boolean;
  readonly mtuOf: (network: AssignedNetwork) => number;
  /** Whether this node links pods to the ingress network itself. */
  readonly linksPods?: boolean | undefined;
  /** The services that this node knows. */
  readonly services?: ReadonlyMap<string, ServiceRecord>;
}

/** `networks` must contain all of the task's networks. */
export function taskNetworking(
  task: Task,
  networks: readonly AssignedNetwork[],
  facts: AttachmentFacts,
): TaskNetworking {
  const forNames = namesOnlyNetworks(task.spec);
  // The first one's gateway answers for all.
  const resolver = facts.gatewayDns ? dnsServersOn(networks.filter(({ id }) => id === forNames[0])) : [];
  if (task.spec.runtime !== 'docker') {
    const namespace = facts.overlay ? taskNamespace(task, networks, facts) : null;
    return {
      attachments: [],
      dnsServers: resolver,
      publishOnNode: !facts.overlay,
      ...(namespace === null ? {} : { namespace }),
    };
  }
  const byId = new Map<string, AssignedNetwork>(networks.map((network) => [network.id, network]));
  const link = isLinked(task, facts.linksPods) ? ingressLink(task, networks, facts) : undefined;
  // Without overlay networks its ports are reached on the node, and the engine must not learn its host name either.
  const skipsIngress = link !== undefined || (!facts.overlay && isLinkable(task.spec));
  const attached = task.networks
    .flatMap((attachment) => {
      const network = byId.get(attachment.networkId);
      if (network === undefined || forNames.includes(network.id)) return [];
      return network.ingress && skipsIngress ? [] : [{ attachment, network }];
    })
    .toSorted((a, b) => Number(b.network.ingress) - Number(a.network.ingress));
  return {
    attachments: attached.map(({ attachment, network }) => ({
      engineNetwork: engineNetworkName(network),
      address: bareAddress(attachment.address),
      ...(attachment.address6 === undefined ? {} : { address6: bareAddress(attachment.address6) }),
      // Peers have FDB entries for this MAC address; frames to any other would be flooded.
      ...(attachment.address === '' || network.driver !== undefined
        ? {}
        : { mac: taskMac(bareAddress(attachment.address)) }),
      // The engine resolves aliases before it queries swarmd's server, and knows only its own containers.
      aliases:
        builtinEngineName(network) !== null ||
        (facts.gatewayDns && network.driver === undefined) ||
        network.ingress
          ? []
          : engineAliases(task, attachment.aliases),
      ...(network.ingress ? hiddenNames(task, facts) : {}),
      ...driverOptions(task, attachment.networkId),
    })),
    dnsServers: facts.gatewayDns
      ? [...resolver, ...dnsServersOn(attached.map(({ network }) => network))]
      : [],
    publishOnNode: !facts.overlay,
    ...(link && { ingressLink: link }),
  };
}

/** Whether the node links the task itself, if it is on the ingress network. */
export function isLinked({ spec, networks }: Task, linksPods = false): boolean {
  return linksPods && networks.length > 1 && isLinkable(spec);
}

function ingressLink(
  task: Task,
  networks: readonly AssignedNetwork[],
  facts: AttachmentFacts,
): IngressLink | undefined {
  const ingress = networks.find((one) => one.ingress);
  const { links: [link] = [], ownAddress: own } = taskNamespace(task, networks, facts) ?? {};
  if (ingress === undefined || link === undefined || own === undefined) return undefined;
  const { subnet, gateway, gateway6 } = ingress;
  return {
    ...link,
    own,
    subnet,
    gateway: bareAddress(gateway),
    ...(gateway6 && { gateway6: bareAddress(gateway6) }),
  };
}

/** The namespace of a process task, with a link per overlay network; null if it joins none. */
function taskNamespace(
  task: Task,
  networks: readonly AssignedNetwork[],
  facts: AttachmentFacts,
): TaskNamespace | null {
  const joined = task.networks
    .flatMap((attachment) => {
      const network = networks.find(({ id }) => id === attachment.networkId);
      return network === undefined || network.driver !== undefined || attachment.address === ''
        ? []
        : [{ attachment, network }];
    })
    .toSorted((a, b) => Number(b.network.ingress) - Number(a.network.ingress));
  if (joined.length === 0) return null;
  const defaultRoute = joined.find(({ network }) => !network.internal);
  const links = joined.map((one) => ({
    bridge: bridgeName(one.network),
    address: one.attachment.address,
    ...(one.attachment.address6 === undefined ? {} : { address6: one.attachment.address6 }),
    mac: taskMac(bareAddress(one.attachment.address)),
    mtu: facts.mtuOf(one.network),
    ...(one === defaultRoute ? { gateway: bareAddress(one.network.gateway) } : {}),
  }));
  const own = joined[0]?.network.ingress === true ? joined[1] : undefined;
  return {
    links,
    ...(own === undefined ? {} : { ownAddress: bareAddress(own.attachment.address) }),
    dnsServers: dnsServersOn(joined.map(({ network }) => network)),
  };
}

/** One gateway is enough, since each answers for all networks of the task. The service's own servers follow it. */
function dnsServersOn(networks: readonly AssignedNetwork[]): string[] {
  const overlays = networks.filter(({ driver }) => driver === undefined);
  const network = overlays.find(({ ingress }) => !ingress) ?? overlays[0];
  return network === undefined ? [] : [bareAddress(network.gateway)];
}

/**
 * The names on the task's own networks. The engine looks for a host name on the ingress network first, where it would
 * find an address that the task cannot reach, or a container of another stack. It hides only the exact spelling.
 */
function hiddenNames(task: Task, { services }: AttachmentFacts): Pick<Attachment, 'hiddenNames'> {
  const own = new Set<string>(task.spec.networks.map(({ target }) => target));
  const all = [...(services?.values() ?? [])].flatMap((service) =>
    (service.networkNames ?? [])
      .filter(({ networkId }) => own.has(networkId))
      .flatMap(({ names, spelling = [] }) => serviceNames(service).concat(names, spelling)),
  );
  // An alias may have characters that the engine would refuse.
  const valid = [...new Set(all)].filter((name) => /^[\w.-]+$/u.test(name));
  return valid.length === 0 ? {} : { hiddenNames: valid };
}

function driverOptions(task: Task, networkId: string): Pick<Attachment, 'driverOptions'> {
  const options = task.spec.networks.find(({ target }) => target === networkId)?.driverOptions;
  return options === undefined ? {} : { driverOptions: options };
}

/** Aliases for the engine's own DNS, used if swarmd's is unreachable. They resolve only to tasks on this node. */
function engineAliases(task: Task, aliases: readonly string[]): readonly string[] {
  const names = new Set([task.serviceAnnotations.name, ...aliases]);
  return [...names].flatMap((name) => [name, `tasks.${name}`]);
}
