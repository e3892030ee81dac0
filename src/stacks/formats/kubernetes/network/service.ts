/** Reads a Service as the selector of a selector service. */
import { defaultServiceSpec, defaultTaskSpec } from '../../../../model/defaults.ts';
import { parseIpAddress } from '../../../../model/network/ip-address.ts';
import { serviceDomainName } from '../../../../model/network/reach.ts';
import type { RouteConfig } from '../../../../model/routes/route.ts';
import type { PortConfig, PortProtocol, ServiceSpec } from '../../../../model/spec.ts';
import type { Selector, SelectorPort } from '../../../../model/network/selector.ts';
import type { Field } from '../../field.ts';
import type { StackBuilder } from '../../stack-builder.ts';
import { awaits, type Manifest, type Workload } from '../objects.ts';
import { annotationsOf, passOverAnnotation } from '../annotations.ts';
import { readAddresses } from './endpoints.ts';
import type { Pods } from './pods.ts';

export interface ServicePort {
  readonly port: SelectorPort;
  /** 0 if the Service states none. */
  readonly nodePort: number;
  readonly field: Field;
}

export interface Service {
  readonly manifest: Manifest;
  readonly type: 'ClusterIP' | 'NodePort' | 'LoadBalancer' | 'ExternalName';
  readonly isHeadless: boolean;
  readonly hasAffinity: boolean;
  readonly selector: Selector;
  readonly ports: readonly ServicePort[];
  readonly workloads: readonly Workload[];
  /** Filled once all Services are read. */
  readonly published: PortConfig[];
  readonly routes: RouteConfig[];
}

const AFFINITY_SECONDS = 10_800;

export function qualified(namespace: string, name: string): string {
  return `${namespace}/${name}`;
}

export function readProtocol(field: Field): PortProtocol {
  return (field.get('protocol')?.choiceIfSet(['TCP', 'UDP', 'SCTP'])?.toLowerCase() ?? 'tcp') as PortProtocol;
}

/** A port's number or name. */
export function readPortReference(field: Field): number | string {
  return /^-?\d+$/.test(field.text()) ? field.integer(0, 65_535) : field.text();
}

/** The numbers that a port's number or name stands for in a workload's pods. */
export function portsOf(
  { ports }: Pick<Workload, 'ports'>,
  protocol: PortProtocol,
  reference: number | string,
): number[] {
  if (typeof reference === 'number') return [reference];
  return ports
    .filter((one) => one.name === reference && one.protocol === protocol)
    .slice(0, 1)
    .map(({ port }) => port);
}

/** Undefined, with a warning, for a Service that stands for nothing. `endpoints` are the objects that give it addresses. */
export function readService(
  manifest: Manifest,
  pods: Pods,
  endpoints: readonly Manifest[],
): Service | undefined {
  const spec = manifest.field.required('spec');
  const typeField = spec.get('type');
  const type =
    typeField === undefined || typeField.text() === ''
      ? 'ClusterIP'
      : typeField.choice(['ClusterIP', 'NodePort', 'LoadBalancer', 'ExternalName']);
  const isHeadless = readClusterIp(spec);
  if (isHeadless && type !== 'ClusterIP' && type !== 'ExternalName')
    throw spec.required('clusterIP').error(`a Service of type ${type} cannot be headless`);
  const ports = readPorts(spec);
  const toleratesUnready = readAnnotations(manifest);
  const includeUnready = spec.get('publishNotReadyAddresses')?.boolean() === true || toleratesUnready;
  const hasAffinity = spec.get('sessionAffinity')?.text() === 'ClientIP';
  reportTrafficSettings(spec);
  const common = { manifest, type, isHeadless, hasAffinity, ports, workloads: [], published: [], routes: [] };
  const selectorPorts = ports.map(({ port }) => port);
  const labels = spec.get('selector');

  if (type === 'ExternalName') {
    labels?.accept();
    const externalName = spec.required('externalName').text().toLowerCase().replace(/\.$/, '');
    const target = isAddress(externalName) ? { addresses: [externalName] } : { externalName };
    return { ...common, isHeadless: true, selector: { labels: {}, ports: [], ...target } };
  }
  if (labels === undefined || labels.entries().length === 0) {
    const addresses = readAddresses(endpoints, selectorPorts, isHeadless);
    const unmapped = selectorPorts.map((port) => ({ ...port, target: port.port }));
    if (addresses.length > 0)
      return { ...common, isHeadless: true, selector: { labels: {}, ports: unmapped, addresses } };
    if (awaits(manifest, 'endpoints, because it has no selector')) return undefined;
    spec.ignore(
      'the Service has no selector, and the files have no endpoints for it, so its name does not resolve',
    );
    return undefined;
  }
  for (const { field } of endpoints) field.accept();
  const { workloads, ...selection } = pods.ofService(manifest, labels);
  for (const { port, field } of workloads.length === 0 ? [] : ports) {
    if (workloads.every((workload) => portsOf(workload, port.protocol, port.target).length === 0))
      field.warn(
        `it leads nowhere: no selected pod has a ${port.protocol.toUpperCase()} port named ${port.target}`,
      );
  }
  return {
    ...common,
    workloads,
    selector: { ...selection, ports: selectorPorts, ...(includeUnready && { includeUnready }) },
  };
}

function isAddress(text: string): boolean {
  return parseIpAddress(text) !== null;
}

function readPorts(spec: Field): ServicePort[] {
  const ports = new Map<string, ServicePort>();
  for (const field of spec.list('ports')) {
    const [protocol, port] = [readProtocol(field), field.required('port').integer(1, 65_535)];
    const [name = '', target] = [field.get('name')?.text(), field.get('targetPort')];
    field.get('appProtocol')?.accept();
    const nodePort = field.get('nodePort');
    const read: ServicePort = {
      port: {
        ...(name !== '' && { name }),
        protocol,
        port,
        target: (target && readPortReference(target)) || port,
      },
      nodePort: nodePort === undefined || nodePort.text() === '' ? 0 : nodePort.integer(0, 65_535),
      field,
    };
    if (ports.getOrInsert(`${port}/${protocol}`, read) !== read)
      throw field.error(`duplicate port ${port}/${protocol}`);
  }
  return [...ports.values()];
}

/** Returns whether the Service is headless. */
function readClusterIp(spec: Field): boolean {
  const [field, list] = [spec.get('clusterIP'), spec.get('clusterIPs')];
  const address = field?.text() ?? list?.texts()[0] ?? '';
  // The API server fills in `clusterIPs`, so an address beside it was exported, and not chosen.
  if (address !== '' && address !== 'None' && list === undefined)
    field?.ignore('the cluster allocates the virtual IP; use the name of the Service');
  return address === 'None';
}

/** Returns whether they ask for pods that are not ready. */
function readAnnotations(manifest: Manifest): boolean {
  let toleratesUnready = false;
  for (const [key, field] of annotationsOf(manifest)) {
    if (key === 'service.alpha.kubernetes.io/tolerate-unready-endpoints')
      toleratesUnready = field.text() === 'true';
    else if (
      /load-?balancer/.test(key) &&
      /internal|private/i.test(`${key}=${field.text()}`) &&
      field.text() !== 'false'
    )
      field.ignore('published ports are open to all clients that reach a node');
    else passOverAnnotation(key, field);
  }
  return toleratesUnready;
}

function reportTrafficSettings(spec: Field): void {
  const [external, internal] = [spec.get('externalTrafficPolicy'), spec.get('internalTrafficPolicy')];
  if (external?.text() === 'Local')
    external.ignore(
      "every node accepts connections, and tasks do not see the client's address; a hostPort keeps it",
    );
  if (internal?.text() === 'Local') internal.ignore('connections go to the tasks of all nodes');
  spec.get('trafficDistribution')?.withoutEffect('connections go to the tasks of all nodes');
  const timeout = spec.get('sessionAffinityConfig', 'clientIP', 'timeoutSeconds');
  if (timeout !== undefined && timeout.integer() !== AFFINITY_SECONDS)
    timeout.withoutEffect('a client keeps its task for as long as that runs');
  const [families, policy] = [spec.get('ipFamilies'), spec.get('ipFamilyPolicy')];
  if (families?.texts()[0] === 'IPv6') families.ignore("the stack's network has IPv4 only");
  else if (policy?.text() === 'RequireDualStack') policy.ignore("the stack's network has IPv4 only");
  const family = spec.get('ipFamily');
  if (family?.text() === 'IPv6') family.ignore("the stack's network has IPv4 only");
  spec.get('topologyKeys')?.ignore('connections go to the tasks of all nodes');
  const address = spec.get('loadBalancerIP');
  if (address !== undefined && address.text() !== '')
    address.ignore('the ports are published at the addresses of the nodes');
  spec.get('allocateLoadBalancerNodePorts')?.notApplicable('the nodes balance the load themselves');
  for (const key of ['loadBalancerClass', 'healthCheckNodePort'])
    spec.get(key)?.withoutEffect('the nodes balance the load themselves');
}

export function selectorService(service: Service, name: string, stack: StackBuilder): ServiceSpec {
  const { manifest, selector, published, routes } = service;
  const aliases = [
    serviceDomainName(manifest.name, manifest.namespace),
    ...(manifest.key === manifest.name ? [manifest.name] : []),
  ];
  return {
    ...defaultServiceSpec,
    name,
    labels: manifest.labels,
    mode: { kind: 'replicated', replicas: 0 },
    task: { ...defaultTaskSpec, networks: [{ target: stack.network(manifest.field), aliases }] },
    selector,
    endpoint: {
      mode: service.isHeadless ? 'dnsrr' : 'vip',
      ports: published,
      ...(service.hasAffinity && !service.isHeadless && { sessionAffinity: 'client-ip' }),
    },
    ...(routes.length > 0 && { routes }),
  };
}
