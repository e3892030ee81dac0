/**
 * Saves the engine's lookups in registries, each of which downloads a manifest and so counts as a pull (ADR 156),
 * and adds the platform where the engine omits it.
 *
 * Invariants:
 * - A result is repeated only if the registry has just confirmed its digest, for the caller's own credentials.
 * - Only a registry that has answered the engine is asked. If that fails in any way, the engine decides.
 */
import type { DistributionInfo } from '../model/image-origin.ts';
import { canonicalReference, imageReferenceProblem, registryOf } from '../model/image-reference.ts';
import { isLoopback } from '../model/network/ip-address.ts';
import type { Platform } from '../model/objects.ts';
import type { RepositoryClient } from './client.ts';
import type { QueryEngine } from './resolve-image.ts';

const IMAGES_MAX = 1_000;
/** A part of the time for resolving an image, which must leave enough for the engine. */
const DIRECT_TIMEOUT_MS = 3_000;
const OCI_MANIFEST = 'application/vnd.oci.image.manifest.v1+json';

export type Lookup = Awaited<ReturnType<QueryEngine>>;

/** The fields of the engine's `/info` that say how it reaches registries. */
interface EngineInfo {
  readonly HttpProxy?: string;
  readonly HttpsProxy?: string;
  readonly RegistryConfig?: {
    readonly Mirrors?: readonly string[] | null;
    readonly IndexConfigs?: Readonly<Record<string, { readonly Secure?: boolean }>> | null;
  } | null;
}

/** Where the engine asks for the image, in order. Empty if it goes through a mirror or a proxy. */
export function originsOf(image: string, info: EngineInfo | null): string[] {
  if (!info?.RegistryConfig || info.HttpProxy || info.HttpsProxy) return [];
  const { Mirrors, IndexConfigs } = info.RegistryConfig;
  const registry = registryOf(image);
  if (registry === 'docker.io') return Mirrors?.length ? [] : ['https://registry-1.docker.io'];
  const host = registry.replace(/:\d+$/, '');
  const isInsecure = IndexConfigs?.[registry]?.Secure === false || host === 'localhost' || isLoopback(host);
  return [`https://${registry}`, ...(isInsecure ? [`http://${registry}`] : [])];
}

/** Only a valid name, so that the engine asks the same registry as the login is for. */
export function imageOfLookup(path: string): string | null {
  const image = /^\/distribution\/(.+)\/json$/.exec(path)?.[1];
  return image !== undefined && imageReferenceProblem(image) === null ? image : null;
}

const digestIn = ({ body }: Lookup): string | undefined =>
  (body as DistributionInfo | null)?.Descriptor?.digest;

export class LookupCache {
  readonly #engineInfo: (signal: AbortSignal) => Promise<unknown>;
  /** By reference, the least recently used first. */
  readonly #results = new Map<string, Lookup>();

  constructor(engineInfo: (signal: AbortSignal) => Promise<unknown>) {
    this.#engineInfo = engineInfo;
  }

  /** @param ask has the engine look up `image`, a valid reference, with `registryAuth`. */
  async lookUp(
    image: string,
    registryAuth: string | null,
    ask: () => Promise<Lookup>,
    signal: AbortSignal,
  ): Promise<Lookup> {
    const key = canonicalReference(image);
    const known = this.#results.get(key);
    const current = known && (await this.digestOf(image, registryAuth, signal));
    const platformOf = (digest: string): Promise<Platform | null> =>
      this.#askRegistry(image, registryAuth, signal, (client) => client.platformOf(digest));
    const isCurrent = known !== undefined && current === digestIn(known);
    const result = isCurrent ? known : await withPlatform(await ask(), platformOf);
    if (result.status !== 200 || digestIn(result) === undefined) return result;
    this.#results.delete(key);
    this.#results.set(key, result);
    if (this.#results.size > IMAGES_MAX) this.#results.delete(this.#results.keys().next().value as string);
    return result;
  }

  /** The image's digest, at no cost of a pull. Only for a registry that has just answered the engine. */
  digestOf(image: string, registryAuth: string | null, signal: AbortSignal): Promise<string | null> {
    return this.#askRegistry(image, registryAuth, signal, (client) => client.digestOf(image));
  }

  /** Null if the registry cannot be asked directly. */
  async #askRegistry<T>(
    image: string,
    registryAuth: string | null,
    parent: AbortSignal,
    ask: (client: RepositoryClient) => Promise<T | null>,
  ): Promise<T | null> {
    const { RepositoryClient: Client } = await import('./client.ts');
    const signal = AbortSignal.any([parent, AbortSignal.timeout(DIRECT_TIMEOUT_MS)]);
    const info = (await this.#engineInfo(signal).catch(() => null)) as EngineInfo | null;
    for (const origin of originsOf(image, info)) {
      try {
        return await ask(new Client(origin, image, registryAuth, signal));
      } catch {
        if (signal.aborted) break;
      }
    }
    return null;
  }
}

/** The engine reports no platform for an OCI manifest without an index, as builders push without attestations. */
async function withPlatform(
  result: Lookup,
  read: (digest: string) => Promise<Platform | null>,
): Promise<Lookup> {
  const info = (result.body ?? {}) as DistributionInfo;
  const { digest, mediaType } = info.Descriptor ?? {};
  if (digest === undefined || mediaType !== OCI_MANIFEST || info.Platforms?.length) return result;
  const platform = await read(digest);
  return platform === null ? result : { ...result, body: { ...info, ConfigPlatform: platform } };
}
