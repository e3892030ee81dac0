/** The columns of Services, their endpoints, and routes. */
import { type KubernetesDocument, listAt, membersAt } from '../../model/kubernetes/document.ts';
import { textAt } from '../../manager/controllers/kubernetes/views/fields.ts';
import {
  abridged,
  AGE,
  type Column,
  column,
  each,
  NAME,
  NONE,
  pairs,
  SHOWN_MAX,
  selector,
  text,
  wide,
} from './cells.ts';

const UNSET = '<unset>';

const balancers = (object: KubernetesDocument): string[] => each(object, 'status.loadBalancer.ingress', 'ip');

function externalAddresses(service: KubernetesDocument): string {
  const type = textAt(service, 'spec', 'type');
  if (type === 'ExternalName') return textAt(service, 'spec', 'externalName');
  const all = [...balancers(service), ...each(service, 'spec.externalIPs')];
  return all.join(',') || (type === 'LoadBalancer' ? '<pending>' : NONE);
}

function servicePorts(service: KubernetesDocument): string {
  const ports = listAt(service, 'spec', 'ports').map((port) => {
    const numbers = [textAt(port, 'port'), textAt(port, 'nodePort')].filter(Boolean);
    return `${numbers.join(':')}/${textAt(port, 'protocol')}`;
  });
  return ports.join(',') || NONE;
}

function endpoints(object: KubernetesDocument): string {
  const subsets = listAt(object, 'subsets');
  let total = 0;
  // A small object may have billions of pairs.
  const first = subsets.flatMap((subset) => {
    const [ports, addresses] = [each(subset, 'ports', 'port'), each(subset, 'addresses', 'ip')];
    total += addresses.length * Math.max(1, ports.length);
    const ips = addresses.slice(0, SHOWN_MAX);
    if (ports.length === 0) return ips;
    return ports.slice(0, SHOWN_MAX).flatMap((port) => ips.map((ip) => `${ip}:${port}`));
  });
  return subsets.length === 0 ? NONE : abridged(first, total);
}

export const networkColumns: Readonly<Record<string, readonly Column[]>> = {
  Service: [
    NAME,
    text('Type', 'spec.type'),
    text('Cluster-IP', 'spec.clusterIP', NONE),
    column('External-IP', externalAddresses),
    column('Port(s)', servicePorts),
    AGE,
    ...wide(column('Selector', (object) => pairs(membersAt(object, 'spec', 'selector')))),
  ],
  Endpoints: [NAME, column('Endpoints', endpoints), AGE],
  EndpointSlice: [
    NAME,
    text('AddressType', 'addressType'),
    column('Ports', (object) => abridged(each(object, 'ports', 'port')) || UNSET),
    column(
      'Endpoints',
      (object) => abridged(listAt(object, 'endpoints').flatMap((one) => each(one, 'addresses'))) || UNSET,
    ),
    AGE,
  ],
  Ingress: [
    NAME,
    text('Class', 'spec.ingressClassName', NONE),
    column('Hosts', (object) => abridged(each(object, 'spec.rules', 'host').filter(Boolean)) || '*'),
    column('Address', (object) => balancers(object).join(',')),
    column('Ports', (object) => (listAt(object, 'spec', 'tls').length > 0 ? '80, 443' : '80')),
    AGE,
  ],
  IngressClass: [
    NAME,
    text('Controller', 'spec.controller'),
    text('Parameters', 'spec.parameters.name', NONE),
    AGE,
  ],
  NetworkPolicy: [NAME, selector('Pod-Selector', 'spec.podSelector'), AGE],
  Gateway: [NAME, text('Class', 'spec.gatewayClassName'), AGE],
  HTTPRoute: [NAME, column('Hostnames', (object) => JSON.stringify(each(object, 'spec.hostnames'))), AGE],
};
