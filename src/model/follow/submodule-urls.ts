/**
 * Decides where a submodule is fetched from, and whether the stack's credentials go with the request (ADR 178).
 * Invariants: credentials go only to the protocol, host and port of the stack's URL. A third party's repository
 * passes them on only to its owner's repositories, and one of another server not at all.
 * No result is a path of the managers. No refusal quotes a URL, which may hold a password.
 */
import { ok, refuse, type Result } from '../../base/result.ts';
import { type GitUrl, parseGitUrl } from './git-names.ts';

export interface SubmoduleUrl {
  readonly url: string;
  readonly hasCredentials: boolean;
}

export interface ParentRepository {
  readonly url: string;
  /** The directory of the stack's server in which its submodules get credentials: `team/`, or empty for all. */
  readonly reach: string | null;
}

interface Place {
  readonly protocol: GitUrl['protocol'];
  readonly hostname: string;
  /** Empty for the protocol's own port. */
  readonly port: string;
  /** The URL is `start` and then `path`. */
  readonly start: string;
  readonly path: string;
}

const DEFAULT_PORTS = { https: '443', http: '80', ssh: '22', git: '9418', file: '' };
const LOCAL = 'is a path on the managers; give it the URL of a git server';

/**
 * The URLs to try, in this order. A refusal continues the words "its URL".
 * @param written the URL in `.gitmodules`.
 * @param parent the repository that has this `.gitmodules`.
 * @param followed the stack's URL.
 */
export function submoduleUrls(
  written: string,
  parent: ParentRepository,
  followed: string,
): Result<readonly SubmoduleUrl[]> {
  // Bitbucket puts the name of whoever copied the URL into it.
  const absolute = /^\.\.?(?:\/|$)/.test(written)
    ? resolved(written, placeOf(parent.url))
    : ok(written.replace(/^(https?:\/\/)[^/:@]*@/, '$1'));
  if (!absolute.ok) return absolute;
  const url = absolute.value;
  const [place, own] = [placeOf(url), placeOf(followed)];
  if (place === null || own === null)
    return refuse(
      url.includes(':') ? 'must be an https, http, ssh or git URL, without a password or a query' : LOCAL,
    );
  if (place.protocol === 'file') return refuse(LOCAL);
  // Otherwise a third party could name a private repository, and have the stack's token fetch it.
  const isOwnHost = place.hostname === own.hostname && isInside(place, parent.reach);
  if (isOwnHost && place.protocol === own.protocol && place.port === own.port)
    return ok([{ url, hasCredentials: true }]);
  // A team often writes ssh URLs for itself, and gives the cluster a token, or the other way round.
  const path = place.path.replace(/^\//, '');
  const likeOwn = { url: own.start + path, hasCredentials: true };
  if (place.protocol !== 'ssh')
    return ok([{ url, hasCredentials: false }, ...(isOwnHost && own.protocol === 'ssh' ? [likeOwn] : [])]);
  // ssh cannot read a repository without a key, even a public repository.
  const overHttps = { url: `https://${place.hostname}/${path}`, hasCredentials: false };
  return ok([isOwnHost && own.protocol !== 'ssh' ? likeOwn : overHttps]);
}

/** The {@link ParentRepository.reach} of a submodule that may get credentials. */
export function reachOf(url: string, parent: ParentRepository, followed: string): string | null {
  const [place, own] = [placeOf(url), placeOf(followed)];
  if (place === null || own === null) return null;
  if (parent.reach !== '') return parent.reach;
  return isInside(place, ownerOf(own)) ? '' : ownerOf(place);
}

/** The directory that has the repository, such as `team/`. Null if a server could take the path for another. */
function ownerOf({ path }: Place): string | null {
  const names = path
    .toLowerCase()
    .split('/')
    .filter((name) => name !== '');
  if (names.some((name) => /^\.\.?$|[\\;]|%(?!20)/.test(name))) return null;
  return names
    .slice(0, -1)
    .map((name) => `${name}/`)
    .join('');
}

function isInside(place: Place, directory: string | null): boolean {
  return directory === '' || (directory !== null && ownerOf(place)?.startsWith(directory) === true);
}

/** As in git, the parent's URL counts as a directory: its sibling is `../lib.git`. */
function resolved(relative: string, parent: Place | null): Result<string> {
  if (parent === null || parent.protocol === 'file') return refuse(LOCAL);
  const names = parent.path.split('/').filter((name) => name !== '');
  for (const name of relative.split('/')) {
    if (name === '..' && names.pop() === undefined) return refuse('leads out of the git server');
    if (!['..', '.', ''].includes(name)) names.push(name);
  }
  return ok(`${parent.start}${parent.path.startsWith('/') ? '/' : ''}${names.join('/')}`);
}

function placeOf(url: string): Place | null {
  const parsed = parseGitUrl(url);
  if (!parsed.ok) return null;
  const { protocol, host } = parsed.value;
  const [, hostname = '', port = ''] = /^(.*?)(?::(\d+))?$/.exec(host.toLowerCase()) ?? [];
  const start = /^\w+:\/\/[^/]*\/|^(?:[^:[]*\[.*?\]|[^:]*):/.exec(url)?.[0] ?? '';
  const path = url.slice(start.length);
  return { protocol, hostname, port: port === DEFAULT_PORTS[protocol] ? '' : port, start, path };
}
