/** Asks a registry directly, for what the engine's lookup does not tell, or only at the cost of a pull. */
import { hash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { isObject } from '../base/is-object.ts';
import { tryParseJson } from '../base/json.ts';
import { readBounded } from '../base/read-bounded.ts';
import { canonicalReference, registryOf, repositoryOf } from '../model/image-reference.ts';
import { isDigest } from '../model/images/reference.ts';
import type { Platform } from '../model/objects.ts';
import { send } from '../outgoing/request.ts';

const TOKEN_BYTES_MAX = 64 * 1024;
const DOCUMENT_BYTES_MAX = 4 * 1024 * 1024;
/** Those that the engine accepts, since the digest depends on the type. */
const MANIFEST_TYPES = [
  'application/vnd.oci.image.index.v1+json',
  'application/vnd.oci.image.manifest.v1+json',
  'application/vnd.docker.distribution.manifest.list.v2+json',
  'application/vnd.docker.distribution.manifest.v2+json',
].join(', ');

type Fields = Readonly<Record<string, string | undefined>> | null | undefined;

/** The requests to one repository. Each rejects if the registry cannot be reached. */
export class RepositoryClient {
  readonly #origin: string;
  readonly #name: string;
  readonly #registryAuth: string | null;
  readonly #signal: AbortSignal;
  #login: Readonly<Record<string, string>> | undefined;

  /** @param registryAuth an `X-Registry-Auth` value. */
  constructor(origin: string, image: string, registryAuth: string | null, signal: AbortSignal) {
    this.#origin = origin;
    this.#name = repositoryOf(image).slice(registryOf(image).length + 1);
    this.#registryAuth = registryAuth;
    this.#signal = signal;
  }

  /** Uses `HEAD`, which Docker Hub does not count as a pull. Null if the registry refuses. */
  async digestOf(image: string): Promise<string | null> {
    const reference = canonicalReference(image).slice(repositoryOf(image).length + 1);
    const response = (await this.#request('HEAD', `manifests/${reference}`)).destroy();
    const digest = response.headers['docker-content-digest'];
    return response.statusCode === 200 && typeof digest === 'string' ? digest : null;
  }

  /** The platform in the configuration of a single image. Null if the registry refuses, or it names none. */
  async platformOf(digest: string): Promise<Platform | null> {
    const { config } = await this.#read('manifests', digest);
    const { os, architecture } = await this.#read('blobs', isObject(config) ? config['digest'] : undefined);
    return isWord(os) && isWord(architecture) ? { os, architecture } : null;
  }

  /** The JSON object with this digest; empty if the registry does not deliver exactly that. */
  async #read(kind: 'manifests' | 'blobs', digest: unknown): Promise<Readonly<Record<string, unknown>>> {
    if (!isDigest(digest)) return {};
    let response = await this.#request('GET', `${kind}/${digest}`);
    // Registries keep their blobs on other servers, which must not get the login.
    const place = URL.parse(response.headers.location ?? '', this.#origin);
    if (Math.floor((response.statusCode ?? 0) / 100) === 3 && isSafe(place, this.#origin)) {
      response.destroy();
      response = await send(place, { signal: this.#signal });
    }
    const body = await readBounded(response as AsyncIterable<Buffer>, DOCUMENT_BYTES_MAX);
    const value =
      body !== null && `sha256:${hash('sha256', body)}` === digest && tryParseJson(body.toString());
    return isObject(value) ? value : {};
  }

  async #request(method: string, path: string): Promise<IncomingMessage> {
    const [url, signal] = [new URL(`/v2/${this.#name}/${path}`, this.#origin), this.#signal];
    const ask = (): Promise<IncomingMessage> =>
      send(url, { method, headers: { accept: MANIFEST_TYPES, ...this.#login }, signal });
    const response = await ask();
    if (response.statusCode !== 401 || this.#login !== undefined) return response;
    const challenge = response.headers['www-authenticate'] ?? '';
    const realm = tokenUrl(challenge, this.#origin, this.#name);
    if (realm === null && !/^basic /i.test(challenge)) return response;
    response.destroy();
    const login = basicLogin(this.#registryAuth);
    this.#login = realm === null ? login : await bearerLogin(realm, login, signal);
    return await ask();
  }
}

const isWord = (value: unknown): value is string => typeof value === 'string' && /^[\w-]{1,32}$/.test(value);

/** Whether the server that a registry names is the registry itself, or has TLS. */
function isSafe(url: URL | null, origin: string): url is URL {
  return url !== null && (url.protocol === 'https:' || url.origin === new URL(origin).origin);
}

function basicLogin(registryAuth: string | null): Record<string, string> {
  const { username, password } =
    (tryParseJson(Buffer.from(registryAuth ?? '', 'base64').toString()) as Fields) ?? {};
  if (!username || !password) return {};
  return { authorization: `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}` };
}

/** Null without a token service, or if the password would travel to another server without TLS. */
function tokenUrl(challenge: string, origin: string, name: string): URL | null {
  const url = URL.parse(/^bearer .*?\brealm="([^"]*)"/i.exec(challenge)?.[1] ?? '');
  if (!isSafe(url, origin)) return null;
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
