/** The middlewares that keep requests out. Each becomes options of a route, or is refused with what to write instead. */
import { ok, refuse, type Result } from '../../../base/result.ts';
import { decodeText } from '../../../base/text-file.ts';
import { parseHtpasswd } from '../../../model/routes/htpasswd.ts';
import type { WrittenOption } from '../../../model/routes/parse-options.ts';
import {
  isFalse,
  isTrue,
  listOf,
  note,
  type Remark,
  type Section,
  valueOf,
  warning,
  withoutIndex,
} from './labels.ts';
import type { MountedFile } from './service-keys.ts';

export interface Guard {
  readonly options: readonly WrittenOption[];
  readonly remarks: readonly Remark[];
}

export interface GuardContext {
  /** A file in Traefik's container. */
  fileAt(path: string): MountedFile | null;
  /** Declares a secret of the stack, and returns its key. */
  secret(name: string, source: { readonly content: string } | { readonly file: string }): string;
  /** The key of the service that has this name or `container_name`. */
  serviceNamed(name: string): string | undefined;
}

type GuardReader = (section: Section, context: GuardContext) => Result<Guard>;

/** Any other field may change who is let in. */
function withFields(known: RegExp, advice: string, read: GuardReader): GuardReader {
  return (section, context) => {
    const [, other] =
      section.fields
        .entries()
        .find(([field, { value }]) => !known.test(withoutIndex(field)) && !isFalse(value)) ?? [];
    return other === undefined
      ? read(section, context)
      : refuse(`has the setting ${other.key}, which routes do not have; ${advice}`);
  };
}

const HASH_ADVICE = 'write the hashes that "htpasswd -nB USER" prints, with each $ doubled in a compose file';

const basicAuth: GuardReader = (section, context) => {
  const path = valueOf(section, 'usersfile');
  const file = path === undefined ? undefined : context.fileAt(path);
  if (file !== undefined && file?.content === undefined)
    return refuse(
      `has its users in ${path}, which is not found here; put the file into a secret for basic_auth`,
    );
  const inline = listOf(section, 'users');
  const lines = [...inline, ...decodeText(file?.content ?? new Uint8Array()).split('\n')]
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'));
  const users = new Map(lines.map((line) => [line.replace(/:.*/s, ''), line]));
  const usable = [...users.values()].filter((line) => parseHtpasswd(line).ok);
  if (usable.length === 0) return refuse(`has no user with a valid hash; ${HASH_ADVICE}`);
  const about = `middleware "${section.name}"`;
  const remarks: Remark[] = [];
  if (usable.length < users.size) {
    const count = `${users.size - usable.length} of ${users.size} users`;
    remarks.push(
      warning(section, `${about}: ${count} cannot sign in, as they have no valid hash; ${HASH_ADVICE}`),
    );
  }
  const isWholeFile = inline.length === 0 && usable.length === lines.length;
  const source =
    isWholeFile && file?.source !== undefined ? { file: file.source } : { content: `${usable.join('\n')}\n` };
  const options: WrittenOption[] = [['basic-auth', context.secret(`${section.name}-users`, source)]];
  const header = valueOf(section, 'headerfield') ?? '';
  if (!/^(?:x-forwarded-user)?$/i.test(header)) {
    // The service trusts this header, so a client must not be able to write it.
    options.push(['request-header', `${header}:`]);
    remarks.push(
      warning(
        section,
        `${about}: ${header} is removed; have the service read the user from X-Forwarded-User`,
      ),
    );
  } else if (!isTrue(valueOf(section, 'removeheader')))
    remarks.push(note(section, `${about}: the service gets X-Forwarded-User in place of Authorization`));
  return ok({ options, remarks });
};

const allowList: GuardReader = (section) => {
  const ranges = listOf(section, 'sourcerange');
  if (ranges.length === 0 || ranges.includes('all'))
    return refuse('lists no addresses; give it a sourceRange');
  return ok({ options: ranges.map((range) => ['allow', range]), remarks: [] });
};

const rateLimit: GuardReader = (section) => {
  const [average = '0', period = '1s', burst = '1'] = ['average', 'period', 'burst'].map((field) =>
    valueOf(section, field),
  );
  if (average === '0') return ok({ options: [], remarks: [] });
  const rate = `${average}/${/^\d+$/.test(period) ? `${Number(period) || 1}s` : period}`;
  const options: WrittenOption[] = [
    ['rate-limit', rate],
    ['burst', burst === '0' ? '1' : burst],
  ];
  const isIndirect = section.fields.keys().some((field) => field.startsWith('sourcecriterion.'));
  const message = `middleware "${section.name}": clients behind a proxy share one limit until you name it with "swarmd swarm update --trusted-proxy-add"`;
  return ok({ options, remarks: isIndirect ? [warning(section, message)] : [] });
};

const buffering: GuardReader = (section) => {
  const limit = valueOf(section, 'maxrequestbodybytes') ?? '0';
  const about = `middleware "${section.name}"`;
  const remark =
    (valueOf(section, 'maxresponsebodybytes') ?? '0') === '0'
      ? note(section, `${about}: bodies are streamed, not buffered`)
      : warning(section, `${about}: routes do not limit the size of responses`);
  return ok({ options: limit === '0' ? [] : [['max-body', limit]], remarks: [remark] });
};

const forwardAuth: GuardReader = (section, context) => {
  const address = valueOf(section, 'address') ?? '';
  if (!/^https?:\/\//i.test(address))
    return refuse('has no address; give it a URL such as http://authelia:9091');
  const about = `middleware "${section.name}"`;
  const remarks: Remark[] = [];
  const url = address.replace(/(?<=^\w+:\/\/)[^/:?@]+/, (host) => {
    const key = context.serviceNamed(host);
    const message = `${about}: "${host}" is not a service of these files; one of another stack is written STACK_${host}, and its port needs a route or x-expose with "ingress"`;
    if (key === undefined && /^(?!localhost$)[\w-]+$/.test(host)) remarks.push(note(section, message));
    return key ?? host;
  });
  const headers = listOf(section, 'authresponseheaders').map((name): WrittenOption => ['auth-header', name]);
  for (const { key } of section.fields.values())
    if (/^authrequest/i.test(key))
      remarks.push(
        warning(section, `${about}: routes do not support ${key}; check that signing in works without it`),
      );
  return ok({ options: [['forward-auth', url], ...headers], remarks });
};

const addresses = withFields(
  /^(?:sourcerange|rejectstatuscode)$/,
  'remove it, and name the proxies in front with "swarmd swarm update --trusted-proxy-add"',
  allowList,
);

/** By the type of the middleware. */
export const GUARDS: ReadonlyMap<string, GuardReader> = new Map([
  ['basicauth', withFields(/^(?:users|usersfile|realm|removeheader|headerfield)$/, 'remove it', basicAuth)],
  ['ipallowlist', addresses],
  ['ipwhitelist', addresses],
  [
    'ratelimit',
    withFields(
      /^(?:average|period|burst|sourcecriterion\.ipstrategy\..*)$/,
      'remove it to limit each client address',
      rateLimit,
    ),
  ],
  [
    'buffering',
    withFields(/^(?:(?:max|mem)(?:request|response)bodybytes|retryexpression)$/, 'remove it', buffering),
  ],
  [
    'forwardauth',
    withFields(
      /^(?:address|trustforwardheader|auth(?:request|response)headers|addauthcookiestoresponse|maxresponsebodysize)$/,
      'remove it, and list the headers for the service in authResponseHeaders',
      forwardAuth,
    ),
  ],
]);

/** The names of the options that guards write. */
export const GUARD_OPTIONS: ReadonlySet<string> = new Set([
  'allow',
  'basic-auth',
  'forward-auth',
  'rate-limit',
  'max-body',
]);
