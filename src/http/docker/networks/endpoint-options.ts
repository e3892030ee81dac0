/** The settings of a container's connection to an overlay, other than its IPv4 address and aliases. */
import { omitEmptyList } from '../../../base/compact.ts';
import type { EndpointOptions } from '../../../model/network/attachments.ts';
import { parseIpAddress } from '../../../model/network/ip-address.ts';
import type { ContainerRecord } from '../../../model/session/messages.ts';
import { compact, omitEmptyObject, omitZero } from '../convert/values.ts';
import type { Endpoint } from './descriptions.ts';

export function optionsOf({ Links, DriverOpts, GwPriority }: Endpoint): EndpointOptions | undefined {
  return omitEmptyObject(
    compact<EndpointOptions>({
      links: omitEmptyList(Links ?? []),
      driverOptions: omitEmptyObject(DriverOpts ?? {}),
      gatewayPriority: omitZero(GwPriority),
    }),
  );
}

/** Warns of what the client asked for and the connection lacks. */
export function endpointWarnings(asked: Endpoint, { address6 = '', options }: ContainerRecord): string[] {
  const { MacAddress: mac, IPAMConfig: ipam } = asked;
  const [given6 = ''] = address6.split('/');
  const warnings: string[] = [];
  if (mac) warnings.push(`the MAC address ${mac} has no effect on an overlay`);
  if (ipam?.IPv6Address && parseIpAddress(ipam.IPv6Address)?.value !== parseIpAddress(given6)?.value)
    warnings.push(
      `the address ${ipam.IPv6Address} has no effect: an overlay derives it from the IPv4 address`,
    );
  if (ipam?.LinkLocalIPs?.length) warnings.push('link-local addresses have no effect on an overlay');
  if (options === undefined && optionsOf(asked) !== undefined)
    warnings.push(
      'links, driver options and the gateway priority have no effect until all managers are upgraded',
    );
  return warnings;
}
