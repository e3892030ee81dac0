/** The networks of a Compose project, and what its containers have on them (ADR 96). */
import { ENCRYPTED_OPTION, MTU_OPTION } from '../../../model/defaults.ts';
import { EXPOSE_LABEL, parseExposed } from '../../../model/network/expose.ts';
import { parseIpAddress, parseIpPrefix } from '../../../model/network/ip-address.ts';
import type {
  ContainerSpec,
  NetworkAttachmentConfig,
  NetworkSpec,
  ServiceSpec,
} from '../../../model/spec.ts';
import { PROJECT_LABEL } from '../../../model/stack/project.ts';
import type { Declared, LoadContext } from '../load-context.ts';
import { get, itemsOf, optional, text, warn } from '../yaml/reader.ts';
import type { MappingNode } from '../yaml/tree.ts';
import { DNS_LABEL } from '../../../model/validation/names.ts';

/** Options of a bridge that ask for what an overlay does anyway. */
const SATISFIED_OPTION =
  /^com\.docker\.network\.bridge\.(?:enable_(?:icc|ip_masquerade)=(?:true|1)|host_binding_ipv4=0\.0\.0\.0)$/;

/** A bridge, which is also Compose's default, becomes an overlay. */
export function projectNetwork(
  spec: NetworkSpec,
  node: MappingNode,
  path: string,
  { warnings }: LoadContext,
): NetworkSpec {
  if (spec.driver !== 'bridge' && spec.driver !== 'overlay') return spec;
  const report = (key: string, message: string): void =>
    warn(warnings, (node.entries.get(key) ?? node).mark, `${path}.${key}`, message);
  // A misspelt `encrypted` must stay an error.
  const isOfBridge = (name: string): boolean =>
    ![MTU_OPTION, ENCRYPTED_OPTION].includes(name) &&
    (spec.driver === 'bridge' || name.startsWith('com.docker.network.'));
  const driverOptions: Record<string, string> = {};
  for (const [name, value] of Object.entries(spec.driverOptions)) {
    if (!isOfBridge(name)) driverOptions[name] = value;
    else if (!SATISFIED_OPTION.test(`${name}=${value}`))
      report(
        'driver_opts',
        `${name} is ignored: the network is an overlay, so that it spans the nodes; remove the option`,
      );
  }
  if (spec.gateway !== undefined)
    report(
      'ipam',
      `only one node can have the gateway ${spec.gateway}; containers on others get another one`,
    );
  return { ...spec, driver: 'overlay', driverOptions, labels: { ...spec.labels, [PROJECT_LABEL]: 'true' } };
}

/** The spec with the ports of `expose`, and without the fixed IPv6 addresses that no task could get. */
export function withProjectNetworking(
  spec: ServiceSpec,
  service: MappingNode,
  path: string,
  { warnings }: LoadContext,
  declared: Declared,
): ServiceSpec {
  const { task } = spec;
  if (spec.selector !== undefined || task.runtime !== 'docker') return spec;
  const exposed = (optional(service, path, 'expose', itemsOf) ?? []).flatMap(([item, at]) => {
    const entry = text(item, at);
    if (parseExposed(entry) !== null) return [entry];
    warn(warnings, item.mark, at, 'ignored: write a port or a range, such as 80 or 5000-5010/udp');
    return [];
  });
  const networks = task.networks.map((attachment) => {
    const { ipv6Address, ...rest } = attachment;
    if (ipv6Address === undefined) return attachment;
    const network = declared.networks.values().find(({ name }) => name === attachment.target)?.spec;
    if (network === undefined || isPaired(attachment, network)) return attachment;
    warn(
      warnings,
      (get(service, 'networks') ?? service).mark,
      `${path}.networks`,
      `ipv6_address ${ipv6Address} is ignored: it must have the same offset in its subnet as the IPv4 address`,
    );
    return rest;
  });
  const labels = {
    ...task.container.labels,
    ...(exposed.length > 0 && { [EXPOSE_LABEL]: exposed.sort().join() }),
  };
  return { ...spec, task: { ...task, networks, container: { ...task.container, labels } } };
}

/** Compose takes any text, such as what an unset variable leaves of a name. */
export function readDomainname(
  service: MappingNode,
  path: string,
  { warnings }: LoadContext,
): Pick<ContainerSpec, 'domainname'> {
  const domainname = optional(service, path, 'domainname', text)?.replace(/\.$/, '') ?? '';
  if (domainname.split('.').every((label) => DNS_LABEL.test(label))) return { domainname };
  const { mark } = get(service, 'domainname') ?? service;
  if (domainname !== '')
    warn(warnings, mark, `${path}.domainname`, 'ignored: write a name such as example.com');
  return {};
}

/** False only if the file shows that the IPv6 address has no IPv4 partner. */
function isPaired(
  { ipv4Address, ipv6Address }: NetworkAttachmentConfig,
  { subnet = '', subnet6 }: NetworkSpec,
): boolean {
  const [four, six] = [offsetIn(subnet, ipv4Address), offsetIn(subnet6, ipv6Address)];
  const block = parseIpPrefix(subnet);
  if (six === null || block === null) return true;
  return four === null ? six < 2n ** BigInt(32 - block.length) : four === six;
}

function offsetIn(subnet = '', address = ''): bigint | null {
  const [prefix, parsed] = [parseIpPrefix(subnet), parseIpAddress(address)];
  return prefix === null || parsed === null ? null : parsed.value - prefix.value;
}
