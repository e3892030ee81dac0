/** The one spelling of a route's host and path, so that two routes that match the same requests have the same key. */
import { escapeValue } from '../../base/control-characters.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import { formatIpAddress, parseIpAddress } from '../network/ip-address.ts';

/** The host of routes for the requests that no other host's routes get. */
export const ANY_HOST = '*';
export const HOST_LENGTH_MAX = 253;
export const PATH_LENGTH_MAX = 1_024;
const QUOTED_LENGTH_MAX = 100;

const LABEL = /^[a-z\d](?:[a-z\d-]{0,61}[a-z\d])?$/;
/** What `encodeURIComponent` escapes although a segment may contain it (RFC 3986 §3.3). */
const NEEDLESS_ESCAPE = /%(?:24|26|2B|2C|3A|3D|40)/g;

function invalid(noun: string, text: string, why: string): Result<never> {
  const shown = text.length > QUOTED_LENGTH_MAX ? `${text.slice(0, QUOTED_LENGTH_MAX)}...` : text;
  return refuse(`invalid ${noun} '${escapeValue(shown)}': ${why}`);
}

/** Whether a normalized host is an IP address. */
export function isAddressHost(host: string): boolean {
  return host.startsWith('[') || parseIpAddress(host) !== null;
}

/** The wildcard that matches a normalized host: `*.example.com` for `shop.example.com`. Null if none can. */
export function wildcardOver(host: string): string | null {
  const dot = host.indexOf('.');
  return dot < 0 || host.startsWith('*') || isAddressHost(host) ? null : `*${host.slice(dot)}`;
}

/**
 * A name in lower-case ASCII (Punycode) without a final dot, which may start with `*.`; `*`; an IPv4 address; or an IPv6
 * address in brackets.
 */
export function normalizeHost(text: string): Result<string> {
  if (text === '') return refuse('the host is missing; write a name such as shop.example.com');
  if (text === ANY_HOST) return ok(text);
  const address = parseIpAddress(text.startsWith('[') && text.endsWith(']') ? text.slice(1, -1) : text);
  if (address !== null)
    return ok(address.version === 4 ? formatIpAddress(address) : `[${formatIpAddress(address)}]`);
  if (text.includes('/')) return invalid('host', text, 'write only the name, without a scheme or a path');
  if (/:\d+$/.test(text))
    return invalid('host', text, "omit the port; the router's ports are settings of the cluster");
  const wildcard = text.startsWith('*.') ? '*.' : '';
  const written = text.slice(wildcard.length);
  if (written.includes('*') || written === '')
    return invalid('host', text, "'*' stands for the whole first label of a name, as in *.example.com");
  const name = asciiName(written).replace(/\.$/, '');
  if (wildcard.length + name.length > HOST_LENGTH_MAX)
    return invalid('host', text, `use up to ${HOST_LENGTH_MAX} characters`);
  const labels = name.split('.');
  if (!labels.every((label) => LABEL.test(label)))
    return invalid('host', text, "use labels of 1 to 63 letters, digits and inner '-', separated by '.'");
  // Browsers read such a name as an IPv4 address.
  if (/^(?:\d+|0x[\da-f]*)$/.test(labels.at(-1) ?? ''))
    return invalid('host', text, 'it ends in a number, but is not an IP address');
  return ok(wildcard + name);
}

/** Converts an internationalized name as browsers do. The result may be invalid. */
function asciiName(name: string): string {
  if (!/\P{ASCII}/u.test(name)) return name.toLowerCase();
  // The URL parser would drop or interpret these instead of refusing them.
  if (/[\s\p{Cc}@:?#%\\]/u.test(name)) return '';
  return URL.parse(`http://${name}`)?.hostname ?? '';
}

/**
 * `/`, or whole segments without a final slash. Only what a URL cannot contain literally is percent-encoded, in upper
 * case. The empty text is `/`.
 */
export function normalizePath(text: string): Result<string> {
  if (text === '' || text === '/') return ok('/');
  if (!text.startsWith('/')) return invalid('path', text, "start it with '/'");
  if (/[?#]/.test(text)) return invalid('path', text, 'a route matches no query or fragment');
  let path = '';
  for (const written of text.replace(/\/$/, '').slice(1).split('/')) {
    const segment = decoded(written);
    if (segment === null) return invalid('path', text, "'%' must start an escape of UTF-8, such as %20");
    const problem = segmentProblem(segment);
    if (problem !== null) return invalid('path', text, problem);
    path += `/${encodeURIComponent(segment).replace(NEEDLESS_ESCAPE, decodeURIComponent)}`;
    if (path.length > PATH_LENGTH_MAX)
      return invalid('path', text, `use up to ${PATH_LENGTH_MAX} characters`);
  }
  return ok(path);
}

function decoded(segment: string): string | null {
  try {
    return segment.isWellFormed() ? decodeURIComponent(segment) : null;
  } catch {
    return null;
  }
}

/** Servers disagree about these, so a prefix that had one could not be protected. */
function segmentProblem(segment: string): string | null {
  if (segment === '') return 'it has two slashes in a row';
  if (segment === '.' || segment === '..') return `it has the segment '${segment}'`;
  if (/[/\\]/.test(segment)) return 'it has a backslash or an encoded slash';
  if (segment.includes('*')) return "it is a prefix and matches everything below it; omit the '*'";
  if (/[;%]/.test(segment)) return "it has a ';' or an encoded '%'";
  return /\p{Cc}/u.test(segment) ? 'it has a control character' : null;
}
