/** Converts network specs from Docker's format. */
import type { NetworkDriver, NetworkSpec } from '../../../model/spec.ts';
import { DockerError } from '../errors.ts';
import type { DockerNetworkCreate } from '../schema.ts';
import { compact, omitZero } from './values.ts';
import { MTU_OPTION } from '../../../model/defaults.ts';

const drivers = ['overlay', 'host', 'bridge', 'macvlan', 'ipvlan', 'null'] as const;

export function networkFromDocker(body: DockerNetworkCreate): NetworkSpec {
  const { encrypted, ...others } = body.Options ?? {};
  // The docker CLI enables the option with an empty value. Other values are kept so that clients read them back.
  const driverOptions = [undefined, '', 'false'].includes(encrypted) ? others : body.Options;
  const configs = body.IPAM?.Config ?? [];
  const six = configs.filter(({ Subnet }) => Subnet?.includes(':') === true);
  const four = configs.filter((config) => !six.includes(config));
  rejectUnsupported(body, four.length, six.length);
  return compact<NetworkSpec>({
    name: body.Name ?? '',
    labels: body.Labels ?? {},
    driver: driverOf(omitZero(body.Driver) ?? 'overlay'),
    internal: body.Internal ?? false,
    attachable: body.Attachable ?? false,
    ingress: body.Ingress ?? false,
    driverOptions,
    subnet: omitZero(four[0]?.Subnet),
    gateway: omitZero(four[0]?.Gateway),
    ipRange: omitZero(four[0]?.IPRange),
    ipv6: omitZero(body.EnableIPv6),
    subnet6: omitZero(six[0]?.Subnet),
    encrypted: encrypted === undefined ? undefined : encrypted !== 'false',
    configFrom: omitZero(body.ConfigFrom?.Network),
    defaultBridge: undefined,
    dockerEcho: undefined,
  });
}

function driverOf(name: string): NetworkDriver {
  const driver = drivers.find((known) => known === name);
  if (driver !== undefined) return driver;
  throw new DockerError(400, `network driver ${name} is not known to swarmd; use ${drivers.join(', ')}`);
}

/** Rejects settings that swarmd would otherwise silently ignore. */
function rejectUnsupported(body: DockerNetworkCreate, fours: number, sixes: number): void {
  const { IPAM: ipam = {} } = body;
  if (fours > 1 || sixes > 1)
    throw new DockerError(400, 'a network of swarmd has one subnet of each IP version');
  if (body.ConfigOnly === true)
    throw new DockerError(400, 'a config-only network needs a container engine on this node');
  if ((omitZero(ipam.Driver) ?? 'default') !== 'default') {
    throw new DockerError(
      400,
      `swarmd allocates addresses itself; the IPAM driver ${ipam.Driver} is not supported`,
    );
  }
  if ((ipam.Config ?? []).some((config) => Object.keys(config.AuxiliaryAddresses ?? {}).length > 0)) {
    throw new DockerError(400, 'auxiliary addresses are not supported by swarmd; set an IP range');
  }
}

/**
 * Whether it is an option of Docker's drivers that means nothing to an overlay, such as the VXLAN id in a network's
 * description. Other unknown options are refused: one may be a misspelt `encrypted`.
 */
export function isIgnoredOption({ driver }: NetworkSpec, name: string): boolean {
  return (
    driver === 'overlay' &&
    name.startsWith('com.docker.network.') &&
    name !== MTU_OPTION &&
    !/encrypt/i.test(name)
  );
}
