/** Reads the host and port that a request names. */
import { formatIpAddress, parseIpAddress } from '../../model/network/ip-address.ts';

/** It admits nothing that has a meaning in a URL or a header, so an authority can be copied into both. */
const AUTHORITY = /^(?:[\w.-]{1,254}|\[[\da-fA-F:.]{2,45}\])(?::\d{0,5})?$/;

function portColon(authority: string): number {
  return authority.indexOf(':', authority.startsWith('[') ? authority.indexOf(']') : 0);
}

/** The host in lower case without port and final dot, an IPv6 address in brackets. Undefined if malformed. */
export function hostOf(authority: string): string | undefined {
  if (!AUTHORITY.test(authority)) return undefined;
  const colon = portColon(authority);
  const host = colon < 0 ? authority : authority.slice(0, colon);
  if (!host.startsWith('[')) return (host.endsWith('.') ? host.slice(0, -1) : host).toLowerCase();
  const ip = host.includes(':') ? parseIpAddress(host.slice(1, -1)) : null;
  if (ip === null) return undefined;
  return ip.version === 4 ? formatIpAddress(ip) : `[${formatIpAddress(ip)}]`;
}

/** The port of a well-formed authority, or the default of the scheme. */
export function portOf(authority: string, isHttps: boolean): string {
  const colon = portColon(authority);
  if (colon >= 0 && colon < authority.length - 1) return authority.slice(colon + 1);
  return isHttps ? '443' : '80';
}

/** The authority and the origin form of a target such as `http://example.com/a?b`; undefined if it is none. */
export function splitAbsoluteTarget(target: string): { authority: string; target: string } | undefined {
  const match = /^https?:\/\/([^/?]*)/i.exec(target);
  if (match === null) return undefined;
  const rest = target.slice(match[0].length);
  return { authority: match[1] as string, target: rest.startsWith('/') ? rest : `/${rest}` };
}
