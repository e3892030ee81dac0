/** Decides the published ports of Services. In Kubernetes each load balancer has its own address; here all share the nodes'. */
import { parseIpPrefix } from '../../../../model/network/ip-address.ts';
import { canonicalHostIp } from '../../../../model/network/port-addresses.ts';
import { routerDefaults } from '../../../../model/routes/settings.ts';
import type { PortConfig } from '../../../../model/spec.ts';
import type { ExposedPort } from '../../../../model/network/selector.ts';
import type { Field } from '../../field.ts';
import type { ClusterFacts } from '../../stack-builder.ts';
import type { Workload } from '../objects.ts';
import { isOnHostNetwork } from './pods.ts';
import { portsOf, type Service, type ServicePort } from './service.ts';

/** Who has each port of the nodes, by `80/tcp`. */
type Owners = Map<string, string>;

/** Fills `published` of each Service. The first to ask for a port gets it, but node ports go before the others. */
export function publishPorts(
  services: readonly Service[],
  workloads: readonly Workload[],
  hasRoutes: boolean,
  cluster: ClusterFacts | undefined,
): void {
  const owners: Owners = new Map(cluster?.ports);
  owners.set('22/tcp', 'the ssh server');
  if (hasRoutes)
    for (const port of cluster?.routerPorts ?? Object.values(routerDefaults))
      owners.set(`${port}/tcp`, 'the HTTP router');
  for (const workload of workloads) {
    const { manifest, spec, ports } = workload;
    for (const { publishedPort, protocol } of spec.endpoint.ports)
      owners.set(`${publishedPort}/${protocol}`, manifest.field.path);
    if (isOnHostNetwork(workload))
      for (const { port, protocol } of ports) owners.set(`${port}/${protocol}`, manifest.field.path);
  }
  const open = services.filter((service) =>
    service.manifest.field.report.attempt(() => isPublished(service)),
  );
  for (const service of open.filter(({ type }) => type !== 'ClusterIP'))
    for (const port of service.ports) if (port.nodePort !== 0) claim(owners, service, port, port.nodePort);
  for (const service of open) {
    const hostIps = service.manifest.field.report.attempt(() => externalIpsOf(service)) ?? [];
    for (const port of service.ports) {
      if (service.type === 'LoadBalancer') claim(owners, service, port, port.port.port);
      else if (hostIps.length > 0) claim(owners, service, port, port.port.port, hostIps);
      if (service.type === 'NodePort' && port.nodePort === 0) publish(service, port, 0);
    }
  }
}

function isPublished(service: Service): boolean {
  const spec = service.manifest.field.required('spec');
  const [ranges, addresses] = [spec.get('loadBalancerSourceRanges'), spec.get('externalIPs')];
  if (service.type === 'LoadBalancer' && ranges !== undefined && isRestricted(ranges)) {
    ranges.warn(
      'the ports are not published, because swarmd cannot limit their clients; remove this and use a firewall, or use an Ingress with an allow-list',
    );
    return false;
  }
  if (!service.isHeadless) return true;
  if (service.type === 'NodePort' || service.type === 'LoadBalancer')
    spec.required('type').ignore('only a Service that selects pods can publish ports');
  if (addresses !== undefined && addresses.items().length > 0)
    addresses.ignore('the Service has no virtual IP to publish');
  return false;
}

function isRestricted(ranges: Field): boolean {
  const texts = ranges.texts();
  return (
    texts.length > 0 && !texts.some((text) => text.includes('.') && parseIpPrefix(text.trim())?.length === 0)
  );
}

function externalIpsOf({ manifest }: Service): string[] {
  const addresses = manifest.field
    .required('spec')
    .list('externalIPs')
    .map((field) => {
      const address = canonicalHostIp(field.text());
      if (address === null || address === '') throw field.error('must be the IP address of a node');
      return address;
    });
  return [...new Set(addresses)];
}

function claim(
  owners: Owners,
  service: Service,
  port: ServicePort,
  number: number,
  hostIps?: string[],
): void {
  const { protocol, port: target } = port.port;
  const key = `${number}/${protocol}`;
  const owner = owners.get(key);
  if (owner === undefined) {
    owners.set(key, service.manifest.field.path);
    publish(service, port, number, hostIps);
    return;
  }
  const other = service.published.find((one) => one.targetPort === target && one.protocol === protocol);
  if (other?.publishedPort === number) return;
  if (other === undefined) publish(service, port, 0, hostIps);
  const instead =
    other?.publishedPort || 'a port that the cluster allocates, which `swarmd service ls` shows';
  port.field.warn(`${owner} has port ${key} of the nodes, so this is published at ${instead}`);
}

function publish(
  { published }: Service,
  { port }: ServicePort,
  publishedPort: number,
  hostIps?: string[],
): void {
  const config: PortConfig = {
    protocol: port.protocol,
    targetPort: port.port,
    publishedPort,
    publishMode: 'ingress',
  };
  published.push({ ...config, ...(hostIps && { hostIps }) });
}

/** Whether clients outside the stack reach this port of the Service. */
export function isEntry({ published, routes }: Service, { port: { port, protocol } }: ServicePort): boolean {
  return (
    published.some((one) => one.targetPort === port && one.protocol === protocol) ||
    (protocol === 'tcp' && routes.some(({ targetPort }) => targetPort === port))
  );
}

/** Declares in the selected workloads the ports that Services name, publish or route to. */
export function exposePorts(services: readonly Service[]): void {
  const needs = new Map<Workload, Map<string, ExposedPort>>();
  for (const service of services) {
    for (const entry of service.ports) {
      const { protocol, target } = entry.port;
      const ingress = isEntry(service, entry);
      if (!ingress && typeof target === 'number') continue;
      for (const workload of service.workloads) {
        for (const port of portsOf(workload, protocol, target)) {
          const name =
            typeof target === 'string'
              ? target
              : workload.ports.find((one) => one.port === port && one.protocol === protocol)?.name;
          const ports = needs.getOrInsertComputed(workload, () => new Map());
          const key = `${name}/${port}/${protocol}`;
          ports.set(key, {
            ...(name !== undefined && { name }),
            protocol,
            port,
            ...ports.get(key),
            ...(ingress && { ingress }),
          });
        }
      }
    }
  }
  for (const [workload, ports] of needs) {
    const { spec } = workload;
    workload.spec = { ...spec, endpoint: { ...spec.endpoint, exposed: [...ports.values()] } };
  }
}
