/**
 * Decodes netlink route and neighbour messages into records in the format of `ip -j`.
 *
 * @see linux/include/uapi/linux/rtnetlink.h, neighbour.h
 */
import { formatIpAddress } from '../../../model/network/ip-address.ts';
import { readAttributes } from '../../../system/netlink.ts';
import { tableName } from '../../plan/routes.ts';
import type { ForwardingEntry } from '../../plan/types.ts';

export const FAMILIES = { ip: 2, ip6: 10 } as const;
export type Family = keyof typeof FAMILIES;
export const AF_BRIDGE = 7;
/** The flag of proxy neighbour entries. */
export const NTF_PROXY = 8;
/** NUD_NOARP or NUD_PERMANENT. */
const NUD_STATIC = 0xc0;

const [RTA_DST, RTA_OIF, RTA_GATEWAY, RTA_TABLE] = [1, 4, 5, 15];
const RTN_LOCAL = 2;
const [NDA_DST, NDA_LLADDR] = [1, 2];

/** Maps an interface index to its name; '' if there is no such device. */
export type DeviceName = (index: number) => string;

/** The address family of a route or neighbour message; null unless it is IPv4 or IPv6. */
export function familyOf(body: Buffer): Family | null {
  return body[0] === FAMILIES.ip ? 'ip' : body[0] === FAMILIES.ip6 ? 'ip6' : null;
}

export function routeRecord(body: Buffer, deviceName: DeviceName): Record<string, string> {
  const attributes = readAttributes(body, 12);
  const length = body.readUInt8(1);
  const address = addressText(attributes.get(RTA_DST));
  const isHost = length === (familyOf(body) === 'ip' ? 32 : 128);
  return {
    dst: address === '' ? 'default' : isHost ? address : `${address}/${length}`,
    gateway: addressText(attributes.get(RTA_GATEWAY)),
    dev: deviceName(attributes.get(RTA_OIF)?.readUInt32LE(0) ?? 0),
    table: tableName(attributes.get(RTA_TABLE)?.readUInt32LE(0) ?? body.readUInt8(4)),
    ...(body[7] === RTN_LOCAL ? { type: 'local' } : {}),
  };
}

/** A deleted neighbour has no MAC address. */
export function neighbourRecord(body: Buffer, deviceName: DeviceName): Record<string, string | null> {
  const entry = readAttributes(body, 12);
  const where = { dst: addressText(entry.get(NDA_DST)), dev: deviceName(body.readInt32LE(4)) };
  const isProxy = (body.readUInt8(10) & NTF_PROXY) !== 0;
  return isProxy ? { ...where, proxy: null } : { ...where, lladdr: macText(entry.get(NDA_LLADDR)) };
}

/** Decodes a static VXLAN FDB entry; null for learned entries and for those of other devices. */
export function forwardingEntry(body: Buffer): ForwardingEntry | null {
  if ((body.readUInt16LE(8) & NUD_STATIC) === 0) return null;
  const entry = readAttributes(body, 12);
  const [mac, peer] = [macText(entry.get(NDA_LLADDR)), addressText(entry.get(NDA_DST))];
  return mac === '' || peer === '' ? null : { mac, peer };
}

export function addressText(bytes: Buffer | undefined): string {
  if (bytes?.length === 4) return bytes.join('.');
  return bytes?.length === 16
    ? formatIpAddress({ version: 6, value: BigInt(`0x${bytes.toString('hex')}`) })
    : '';
}

export function macText(bytes: Buffer | undefined): string {
  return bytes?.toString('hex').replaceAll(/..(?!$)/g, '$&:') ?? '';
}
