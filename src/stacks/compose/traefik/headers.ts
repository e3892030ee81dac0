/** The options of Traefik's `headers` middleware as the headers of a route. */
import { headerProblem } from '../../../model/routes/headers.ts';
import type { WrittenOption } from '../../../model/routes/parse-options.ts';
import {
  isFalse,
  isTrue,
  listOf,
  type Remark,
  type Section,
  valueOf,
  warning,
  withoutIndex,
} from './labels.ts';

/** The options whose value is that of a response header. */
const VALUES: ReadonlyMap<string, string> = new Map([
  ['customframeoptionsvalue', 'X-Frame-Options'],
  ['custombrowserxssvalue', 'X-XSS-Protection'],
  ['contentsecuritypolicy', 'Content-Security-Policy'],
  ['contentsecuritypolicyreportonly', 'Content-Security-Policy-Report-Only'],
  ['publickey', 'Public-Key-Pins'],
  ['referrerpolicy', 'Referrer-Policy'],
  ['featurepolicy', 'Feature-Policy'],
  ['permissionspolicy', 'Permissions-Policy'],
  ['accesscontrolexposeheaders', 'Access-Control-Expose-Headers'],
]);

const SWITCHES: ReadonlyMap<string, readonly [name: string, value: string]> = new Map([
  ['framedeny', ['X-Frame-Options', 'DENY']],
  ['contenttypenosniff', ['X-Content-Type-Options', 'nosniff']],
  ['browserxssfilter', ['X-XSS-Protection', '1; mode=block']],
  ['accesscontrolallowcredentials', ['Access-Control-Allow-Credentials', 'true']],
]);

/** They are read elsewhere, or only tell Traefik how to recognize the scheme and host. */
const WITHOUT_HEADER =
  /^(?:sts(?:seconds|includesubdomains|preload)|forcestsheader|ssl(?:temporary)?redirect|sslproxyheaders\..*|hostsproxyheaders|allowedhosts|addvaryheader|accesscontrolalloworigin(?:list)?)$/;

export function headerOptions(section: Section): { options: WrittenOption[]; remarks: Remark[] } {
  const options: WrittenOption[] = [];
  const ignored: string[] = [];
  const remarks: Remark[] = [];
  const set = (side: string, name: string, value: string): void => {
    const problem = headerProblem({ name, value });
    if (problem === undefined) options.push([`${side}-header`, `${name}: ${value}`]);
    else remarks.push(warning(section, `middleware "${section.name}": a header is left out: ${problem}`));
  };
  // Of two values for a response header the first counts, and a custom one replaces that of a switch.
  for (const [field, name] of VALUES) {
    const value = valueOf(section, field)?.replace(/\s*\n\s*/g, ' ');
    if (value) set('response', name, value);
  }
  for (const [field, [name, value]] of SWITCHES)
    if (isTrue(valueOf(section, field))) set('response', name, value);
  const seconds = Number(valueOf(section, 'stsseconds') ?? 0);
  if (seconds !== 0) {
    const subdomains = isTrue(valueOf(section, 'stsincludesubdomains')) ? '; includeSubDomains' : '';
    const preload = isTrue(valueOf(section, 'stspreload')) ? '; preload' : '';
    if (Number.isSafeInteger(seconds))
      set('response', 'Strict-Transport-Security', `max-age=${seconds}${subdomains}${preload}`);
    else ignored.push('stsSeconds');
  }
  const origins = ['', 'list'].flatMap((end) => listOf(section, `accesscontrolalloworigin${end}`));
  const [origin = ''] = origins.includes('*') ? ['*'] : origins;
  if ((origins.length === 1 || origin === '*') && origin !== 'origin-list-or-null')
    set('response', 'Access-Control-Allow-Origin', origin);
  else if (origins.length > 0) ignored.push('several allowed origins');
  for (const [field, { key, value }] of section.fields) {
    const [, side, name = ''] = /^custom(request|response)headers\.(.+)$/is.exec(key) ?? [];
    const isKnown = VALUES.has(field) || SWITCHES.has(field) || WITHOUT_HEADER.test(withoutIndex(field));
    if (side !== undefined) set(side.toLowerCase(), name, value);
    else if (!isKnown && !isFalse(value)) ignored.push(key);
  }
  if (ignored.length > 0) {
    const cors = /origin|accesscontrol/i.test(ignored.join())
      ? '; the service must answer CORS requests itself'
      : '';
    remarks.push(
      warning(section, `middleware "${section.name}": routes do not support ${ignored.join(', ')}${cors}`),
    );
  }
  return { options, remarks };
}
