/** Asks a registry for an image's digest with `HEAD`, which Docker Hub does not count as a pull. */
import type { IncomingMessage } from 'node:http';
import { tryParseJson } from '../base/json.ts';
import { readBounded } from '../base/read-bounded.ts';
import { canonicalReference, registryOf, repositoryOf } from '../model/image-reference.ts';
import { send } from '../outgoing/request.ts';

const TOKEN_BYTES_MAX = 64 * 1024;
/** Those that the engine accepts, since the digest depends on the type. */
const MANIFEST_TYPES = [
  'application/vnd.oci.image.index.v1+json',
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.docker.distribution.manifest.list.v2+json',
  'application/vnd.docker.distribution.manifest.v2+json',
].join(', ');

type Fields = Readonly<Record<string, string | undefined>> | null | undefined;

/**
 * Null if the registry refuses. Rejects if it cannot be reached. No redirect is followed.
 * @param registryAuth an `X-Registry-Auth` value.
 */
export async function headDigest(
  origin: string,
  image: string,
  registryAuth: string | null,
  signal: AbortSignal,
): Promise<string | null> {
  const repository = repositoryOf(image);
  const name = repository.slice(registryOf(image).length + 1);
  const url = new URL(
    `/v2/${name}/manifests/${canonicalReference(image).slice(repository.length + 1)}`,
    origin,
  );
  const head = async (login: Readonly<Record<string, string>>): Promise<IncomingMessage> =>
    (await send(url, { method: 'HEAD', headers: { accept: MANIFEST_TYPES, ...login }, signal })).destroy();
  let response = await head({});
  if (response.statusCode === 401) {
    const challenge = response.headers['www-authenticate'] ?? '';
    const login = basicLogin(registryAuth);
    const realm = tokenUrl(challenge, url, name);
    if (realm === null && !/^basic /i.test(challenge)) return null;
    response = await head(realm === null ? login : await bearerLogin(realm, login, signal));
  }
  const digest = response.headers['docker-content-digest'];
  return response.statusCode === 200 && typeof digest === 'string' ? digest : null;
}

function basicLogin(registryAuth: string | null): Record<string, string> {
  const { username, password } =
    (tryParseJson(Buffer.from(registryAuth ?? '', 'base64').toString()) as Fields) ?? {};
  if (!username || !password) return {};
  return { authorization: `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}` };
}

/** Null without a token service, or if the password would travel to another server without TLS. */
function tokenUrl(challenge: string, registry: URL, name: string): URL | null {
  const url = URL.parse(/^bearer .*?\brealm="([^"]*)"/i.exec(challenge)?.[1] ?? '');
  if (url === null || (url.protocol !== 'https:' && url.origin !== registry.origin)) return null;
  url.searchParams.set('service', /\bservice="([^"]*)"/.exec(challenge)?.[1] ?? '');
  url.searchParams.set('scope', `repository:${name}:pull`);
  return url;
}

async function bearerLogin(
  url: URL,
  headers: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<Record<string, string>> {
  const body = await readBounded(
    (await send(url, { headers, signal })) as AsyncIterable<Buffer>,
    TOKEN_BYTES_MAX,
  );
  const fields = tryParseJson(body?.toString() ?? '') as Fields;
  const token = fields?.['token'] ?? fields?.['access_token'];
  return token === undefined ? {} : { authorization: `Bearer ${token}` };
}
