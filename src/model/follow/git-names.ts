/**
 * Checks what a source passes to git: its URL, reference and paths, and its credentials.
 * Invariants: nothing that is accepted can be read as an option or select a remote helper, and no error quotes a URL or
 * a credential, because either may hold a password.
 */
import { normalize } from 'node:path/posix';
import { ok, refuse, type Result } from '../../base/result.ts';
import { defaultProjectName } from '../stack/compose-names.ts';
import { WILDCARDS_MAX } from './releases.ts';

export interface GitUrl {
  readonly protocol: 'https' | 'http' | 'ssh' | 'git' | 'file';
  /** With its port; empty for a path. */
  readonly host: string;
}

const URL_LENGTH_MAX = 2048;
const HOST = String.raw`(?:[A-Za-z0-9][\w.-]*|\[[0-9A-Fa-f:.]+\])`;
const USER = String.raw`(?:\w[\w.+-]*@)?`;
const WITH_SCHEME = new RegExp(String.raw`^(https|http|ssh|git)://${USER}(${HOST}(?::\d{1,5})?)/\S*$`);
/** As in scp: `git@example.com:team/shop.git`. */
const SCP_LIKE = new RegExp(String.raw`^${USER}(${HOST}):(?!//)[^\s:@-][^\s@]*$`);

export function parseGitUrl(url: string): Result<GitUrl> {
  if (/^(?:https?:\/\/[^/]*|\w+:\/\/[^/]*:[^/]*)@/i.test(url))
    return refuse('must not contain a password, token or user for HTTP; put the credentials in a secret');
  if (url.length <= URL_LENGTH_MAX && !/[\p{Cc}?#]/u.test(url)) {
    if (url.startsWith('/') || url.startsWith('file:///')) return ok({ protocol: 'file', host: '' });
    const [, protocol, host = ''] = WITH_SCHEME.exec(url) ?? [];
    if (protocol !== undefined) return ok({ protocol: protocol as GitUrl['protocol'], host });
    const scpHost = SCP_LIKE.exec(url)?.[1];
    if (scpHost !== undefined) return ok({ protocol: 'ssh', host: scpHost });
  }
  return refuse(
    'must be https://HOST/PATH, http://, git://, ssh://USER@HOST/PATH, USER@HOST:PATH or an absolute path on the managers, without a query',
  );
}

/** Whether `name` is a valid branch or tag. @see git-check-ref-format(1) */
export function isRefName(name: string): boolean {
  const forbidden = /[\p{Cc} ~^:?*[\\]|\.\.|@\{|\/\/|^[-/]|[/.]$|(?:^|\/)\.|\.lock(?:\/|$)/u;
  return name !== '' && name.length <= 255 && !forbidden.test(name);
}

/** Whether `tag` is the name of a tag, or a valid pattern. */
export function isTagOrPattern(tag: string): boolean {
  return tag.split('*').length <= WILDCARDS_MAX + 1 && isRefName(tag.replaceAll('*', '0'));
}

/** Whether `path` names a file below the repository's root. */
export function isRepositoryPath(path: string): boolean {
  return !/^(?:\/|\.\.?(?:\/|$)|-$)|\p{Cc}/u.test(normalize(path));
}

export type GitCredentials =
  | { readonly kind: 'password'; readonly username: string; readonly password: string }
  | { readonly kind: 'key'; readonly privateKey: string; readonly knownHosts: string };

/** The user name that goes with a bare token. Most servers accept any. */
export const TOKEN_USER = 'x-access-token';
const PRIVATE_KEY = /-----BEGIN [A-Z ]*PRIVATE KEY-----\n[^]*?\n-----END [A-Z ]*PRIVATE KEY-----/;

/** Parses a secret: `TOKEN` or `USER:PASSWORD` for HTTP, and a private key with lines of `known_hosts` for ssh. */
export function parseGitCredentials(protocol: GitUrl['protocol'], content: string): Result<GitCredentials> {
  const text = content.replace(/^\uFEFF/, '').replace(/\r\n?/g, '\n');
  if (protocol === 'ssh') {
    const key = PRIVATE_KEY.exec(text)?.[0];
    const knownHosts = text.replace(PRIVATE_KEY, '').trim();
    if (key === undefined || knownHosts === '')
      return refuse("must hold a private key and the server's lines of known_hosts");
    return ok({ kind: 'key', privateKey: `${key}\n`, knownHosts: `${knownHosts}\n` });
  }
  if (protocol !== 'https' && protocol !== 'http') return refuse(`cannot be used with a ${protocol} URL`);
  const line = text.trim();
  if (line === '' || line.length > 8192 || /\p{Cc}/u.test(line))
    return refuse('must hold one line: a token, or USER:PASSWORD');
  const colon = line.indexOf(':');
  const username = colon <= 0 ? TOKEN_USER : line.slice(0, colon);
  return ok({ kind: 'password', username, password: line.slice(colon + 1) });
}

/** Whether two URLs have the same host and path, as the https and ssh URLs of one repository do. */
export function isSameRepository(first: string, second: string): boolean {
  const placeOf = (url: string): string =>
    url
      .replace(/^\w+:\/\/(?:[^/]*@)?([^/]*?)(?::\d+)?\/|^(?:[^/]*@)?([^/:]+):\/?/, '$1$2/')
      .replace(/\/?(?:\.git)?\/?$/, '')
      .toLowerCase();
  return placeOf(first) === placeOf(second);
}

/** The name that Compose gives the project in a clone of the repository. */
export function repositoryName(url: string): string {
  const directory = url.split(/[/:]/).findLast((part) => part !== '' && part !== '.git') ?? '';
  return defaultProjectName(directory.replace(/\.git$/i, ''));
}
