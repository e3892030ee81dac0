/** Writes a service spec as a compose service. */
import { withoutDigest } from '../../../model/image-reference.ts';
import { predefinedNetwork } from '../../../model/network/predefined-networks.ts';
import { STACK_IMAGE_LABEL } from '../../../model/objects.ts';
import type { Share } from '../../../model/placement/sharing.ts';
import type { PodContainer, PortConfig, ResourceAmount, ServiceSpec, TaskSpec } from '../../../model/spec.ts';
import type { DependencyCondition } from '../../../model/stack/dependencies.ts';
import { containerKeys, deviceRequests } from './container.ts';
import type { Declarations } from './declarations.ts';
import { deployKeys } from './deploy.ts';
import { policyKeys } from './network-policy.ts';
import { routeEntry } from './routes.ts';
import { bytes, cpus, type Keys, section, some, unless } from './values.ts';
import { selectorKeys } from './selector.ts';
import { plainKeys } from './settings.ts';

/** How the services of a stack relate. Both sets hold full names. */
export interface Relations {
  readonly exported: ReadonlySet<string>;
  /** The services whose volumes others use. */
  readonly providers: ReadonlySet<string>;
}

export function serviceKeys(spec: ServiceSpec, declared: Declarations, relations: Relations): Keys {
  const { task } = spec;
  const { logDriver } = task;
  const [platform, ...otherPlatforms] = task.placement.platforms;
  const keys = section({
    ...containerKeys(task.container, declared),
    ...(spec.autoUpdate === undefined ? {} : { image: followedTag(spec) }),
    // Several platforms come from the registry, when the image is pinned.
    platform:
      platform === undefined || otherPlatforms.length > 0
        ? undefined
        : `${platform.os}/${platform.architecture}`,
    runtime: task.engineRuntime ?? unless(task.runtime, 'docker'),
    ports: some(spec.endpoint.ports.flatMap(portEntries)),
    ...selectorKeys(spec),
    'x-routes': some(spec.routes?.map((route) => routeEntry(route, declared))),
    ...networkKeys(spec, declared),
    'x-network-policy':
      spec.networkPolicy &&
      policyKeys(spec.networkPolicy, (name) =>
        relations.exported.has(name) ? declared.service(name) : undefined,
      ),
    ...shareKeys(task.shares ?? [], declared),
    depends_on: dependencyKeys(spec, declared, relations),
    logging:
      logDriver &&
      (section({ driver: unless(logDriver.name, ''), options: section(logDriver.options) }) ?? {}),
    ...swapKeys(task.resources.limits),
    deploy: deployKeys(spec, relations.providers.has(spec.name)),
    ...plainKeys(spec, ''),
    'x-init-containers': podKeys(task.initContainers, declared),
    'x-sidecars': podKeys(task.sidecars, declared),
  });
  return keys ?? {};
}

/** The image of a service that follows a tag, without the digest that it has reached. */
export function followedTag({ task, labels }: ServiceSpec): string {
  const tag = withoutDigest(task.container.image);
  const written = labels[STACK_IMAGE_LABEL];
  // Docker's CLI adds `:latest` to the image, but not to the label.
  return `${written}:latest` === tag ? (written ?? tag) : tag;
}

function portEntries(port: PortConfig): unknown[] {
  const { name, protocol, targetPort, publishedPort, publishMode, hostIps, proxyProtocol } = port;
  if (publishMode === 'ingress' && (name ?? hostIps ?? proxyProtocol) === undefined)
    return [
      `${publishedPort === 0 ? '' : `${publishedPort}:`}${targetPort}${protocol === 'tcp' ? '' : `/${protocol}`}`,
    ];
  return (hostIps ?? [undefined]).map((address) =>
    section({
      name,
      target: targetPort,
      published: unless(publishedPort, 0),
      host_ip: address,
      protocol: unless(protocol, 'tcp'),
      mode: unless(publishMode, 'ingress'),
      'x-proxy-protocol': proxyProtocol,
      'x-dynamic': port.dynamic,
    }),
  );
}

function networkKeys({ name, task }: ServiceSpec, declared: Declarations): Keys {
  const [first, ...others] = task.networks.filter(({ namesOnly }) => namesOnly !== true);
  const mode =
    first !== undefined && others.length === 0 && isNetworkMode(task, first.target)
      ? { network_mode: first.target }
      : {};
  const listed = task.networks.filter(({ target }) => target !== mode.network_mode);
  if (listed.length === 0) return mode;
  const own = declared.service(name);
  const entries = listed.map(({ target, aliases, ipv4Address, ipv6Address, driverOptions, namesOnly }) => {
    const options = section({
      // Reading the file appends the service's own name.
      aliases: some(aliases.at(-1) === own ? aliases.slice(0, -1) : aliases),
      ipv4_address: ipv4Address,
      ipv6_address: ipv6Address,
      driver_opts: driverOptions,
      'x-names-only': namesOnly,
    });
    return [declared.network(target), options ?? null] as const;
  });
  if (entries.some(([, options]) => options !== null))
    return { ...mode, networks: Object.fromEntries(entries) };
  const keys = entries.map(([key]) => key);
  return task.runtime === 'docker' && keys.join() === 'default' ? {} : { networks: keys };
}

function isNetworkMode({ runtime }: TaskSpec, network: string): boolean {
  return runtime === 'docker' && predefinedNetwork(network) !== null;
}

function shareKeys(shares: readonly Share[], declared: Declarations): Keys {
  const namespaces = shares
    .filter(({ kind }) => kind !== 'volumes')
    .map(
      ({ kind, service }) =>
        [kind === 'network' ? 'network_mode' : kind, `service:${declared.service(service)}`] as const,
    );
  const volumes = shares
    .filter(({ kind }) => kind === 'volumes')
    .map(({ service, readOnly }) => `${declared.service(service)}${readOnly === true ? ':ro' : ''}`);
  return { ...Object.fromEntries(namespaces), volumes_from: some(volumes) };
}

const CONDITIONS: Readonly<Record<DependencyCondition, string>> = {
  started: 'service_started',
  healthy: 'service_healthy',
  completed: 'service_completed_successfully',
};

function dependencyKeys(
  { dependsOn = [] }: ServiceSpec,
  declared: Declarations,
  { exported }: Relations,
): unknown {
  const known = dependsOn.filter(({ service }) => exported.has(service));
  if (known.every(({ condition, required, restart }) => condition === 'started' && required && !restart))
    return some(known.map(({ service }) => declared.service(service)));
  return Object.fromEntries(
    known.map(({ service, condition, required, restart }) => [
      declared.service(service),
      section({
        condition: CONDITIONS[condition],
        required: unless(required, true),
        restart: unless(restart, false),
      }),
    ]),
  );
}

/** `memswap_limit` counts memory and swap together. */
function swapKeys({ memoryBytes = 0, swapBytes, swappiness }: ResourceAmount = {}): Keys {
  return {
    memswap_limit: swapBytes === undefined || swapBytes === -1 ? swapBytes : bytes(memoryBytes + swapBytes),
    mem_swappiness: swappiness,
  };
}

function podKeys(members: readonly PodContainer[] | undefined, declared: Declarations): Keys | undefined {
  const entries = (members ?? []).map(({ name, container, limits = {}, sidecar, mayExit }) => {
    const keys = section({
      ...containerKeys(container, declared),
      gpus: deviceRequests(container),
      cpus: cpus(limits.nanoCpus),
      mem_limit: bytes(limits.memoryBytes),
      pids_limit: limits.pids,
      ...swapKeys(limits),
      sidecar,
      may_exit: mayExit,
    });
    return [name, keys] as const;
  });
  return section(Object.fromEntries(entries));
}
