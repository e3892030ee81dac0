/** A pod's place in the network: its ports, host name and resolver. */
import { serviceDomainName } from '../../../../model/network/reach.ts';
import type { NetworkId } from '../../../../model/ids.ts';
import { canonicalHostIp } from '../../../../model/network/port-addresses.ts';
import type {
  ContainerSpec,
  Labels,
  NetworkAttachmentConfig,
  PortConfig,
  PortProtocol,
} from '../../../../model/spec.ts';
import type { Field } from '../../field.ts';
import type { ContainerPort } from '../objects.ts';
import type { PodContext } from './context.ts';
import { template } from './text.ts';
import { compact } from '../../../../base/compact.ts';
import { OWN_DNS_LABEL } from '../../../../model/workload/run-labels.ts';
import { LEVEL_0_4, supports } from '../../../../base/feature-level.ts';

export function isOnHostNetwork(spec: Field): boolean {
  return spec.get('hostNetwork')?.boolean() ?? false;
}

function protocolOf(port: Field): PortProtocol {
  return (port.get('protocol')?.choiceIfSet(['TCP', 'UDP', 'SCTP'])?.toLowerCase() ?? 'tcp') as PortProtocol;
}

export function readPorts(container: Field): ContainerPort[] {
  return container.list('ports').map((port) => ({
    ...compact({ name: port.get('name')?.text() || undefined }),
    protocol: protocolOf(port),
    port: port.required('containerPort').integer(1, 65_535),
  }));
}

/** On the node's network a container opens its ports itself. */
export function readHostPorts({ containers, spec }: PodContext): PortConfig[] {
  return containers
    .flatMap((container) => container.list('ports'))
    .flatMap((port): PortConfig[] => {
      const publishedPort = port.get('hostPort')?.integer(0, 65_535) ?? 0;
      const stated = port.get('hostIP')?.text() ?? '';
      if (publishedPort === 0 || isOnHostNetwork(spec)) return [];
      const address = stated === '' ? '' : (canonicalHostIp(stated) ?? stated);
      const targetPort = port.required('containerPort').integer();
      const hostIps = address === '' ? undefined : [address];
      return [
        {
          protocol: protocolOf(port),
          targetPort,
          publishedPort,
          publishMode: 'host',
          ...compact({ hostIps }),
        },
      ];
    });
}

/** A pod on the node's network still joins the stack's by name, so that Services can select it. */
export function attachmentsOf({ stack, spec }: PodContext): NetworkAttachmentConfig[] {
  const own = { target: stack.network(spec), aliases: [] };
  if (!isOnHostNetwork(spec)) return [own];
  const both = [
    { target: 'host' as NetworkId, aliases: [] },
    { ...own, namesOnly: true },
  ];
  // In the order of a compose file, so that deploying the converted file replaces no task.
  return both.sort((a, b) => (a.target < b.target ? -1 : 1));
}

export function readNames(pod: PodContext): Pick<ContainerSpec, 'hostname' | 'domainname' | 'hosts' | 'dns'> {
  const { spec } = pod;
  const stated = spec.get('hostname')?.text() ?? '';
  const { kind, namespace, field } = pod.manifest;
  const own = spec.get('subdomain');
  const subdomain = (kind === 'StatefulSet' ? field.get('spec', 'serviceName') : own)?.text() ?? '';
  const asFqdn = spec.get('setHostnameAsFQDN');
  if (asFqdn?.boolean() === true) asFqdn.ignore('the host name is the short one');
  const hosts = spec.list('hostAliases').flatMap((alias) => {
    const address = alias.required('ip').text();
    return (alias.get('hostnames')?.texts() ?? []).map((name) => `${address} ${name}`);
  });
  // A StatefulSet sets the host name, whatever its template says.
  const hostname = stated === '' || kind === 'StatefulSet' ? pod.name : [stated];
  return compact({
    hostname: isOnHostNetwork(spec) ? undefined : template(hostname),
    domainname:
      isOnHostNetwork(spec) || subdomain === '' ? undefined : serviceDomainName(subdomain, namespace),
    hosts: hosts.length === 0 ? undefined : hosts,
    dns: readResolver(pod),
  });
}

/** `Default` with added name servers gives the same `dns` as `None`, so only this tells them apart. */
export function resolverLabels({ spec, stack }: PodContext): Labels {
  const isOwn =
    spec.get('dnsPolicy')?.text() === 'None' &&
    supports(stack.cluster?.level ?? LEVEL_0_4, 'kubernetesWrites');
  return isOwn ? { [OWN_DNS_LABEL]: 'true' } : {};
}

function readResolver({ spec, manifest }: PodContext): ContainerSpec['dns'] {
  const policy =
    spec.get('dnsPolicy')?.choice(['', 'ClusterFirst', 'ClusterFirstWithHostNet', 'Default', 'None']) ||
    'ClusterFirst';
  const isCluster =
    policy === 'ClusterFirstWithHostNet' || (policy === 'ClusterFirst' && !isOnHostNetwork(spec));
  const config = spec.get('dnsConfig');
  const domains = isCluster
    ? [`${manifest.namespace}.svc.cluster.local`, 'svc.cluster.local', 'cluster.local']
    : [];
  const options = new Map(isCluster ? [['ndots', 'ndots:5']] : []);
  for (const option of config?.list('options') ?? []) {
    const name = option.required('name').text();
    const value = option.get('value')?.text();
    options.set(name, value === undefined ? name : `${name}:${value}`);
  }
  const dns = {
    nameservers: config?.get('nameservers')?.texts() ?? [],
    search: [...new Set([...domains, ...(config?.get('searches')?.texts() ?? [])])],
    options: [...options.values()],
  };
  return Object.values(dns).some(({ length }) => length > 0) ? dns : undefined;
}
