/** Asks the registries of a build's base images, at as few pulls as possible, and finds logins for them. */
import { askEngine } from '../../http/client.ts';
import type { AskHelper } from '../../model/image-origin.ts';
import { registryOf } from '../../model/image-reference.ts';
import { CLUSTER_IMAGE_PREFIX, isDigest } from '../../model/images/reference.ts';
import type { Lookup, LookupCache } from '../../registry/lookup-cache.ts';
import type { BuildUser } from '../builders.ts';
import { BASE_IMAGES_MAX } from '../confine.ts';
import { faultOf } from './faults.ts';

export interface RegistrySite {
  readonly engineHost: string;
  readonly lookups: LookupCache;
  readonly askHelper?: AskHelper;
}

/** Adds the reason to `outages` if the registry does not answer. */
export async function registryDigest(
  { engineHost, lookups }: RegistrySite,
  { registryAuth, signal }: Pick<BuildUser, 'signal'> & { readonly registryAuth: string | null },
  image: string,
  outages: string[],
): Promise<string | null> {
  const headers = registryAuth === null ? {} : { 'X-Registry-Auth': registryAuth };
  const ask = (): Promise<Lookup> => askEngine(engineHost, `/distribution/${image}/json`, headers, signal);
  const { status, body } = await lookups.lookUp(image, registryAuth, ask, signal);
  const { message = '', Descriptor } = (body ?? {}) as { message?: string; Descriptor?: { digest?: string } };
  if (status === 200) return isDigest(Descriptor?.digest) ? Descriptor.digest : null;
  // A registry that limits pulls still tells the digest, whose image the engine may have.
  const digest = faultOf(message) === 'registry' ? await lookups.digestOf(image, registryAuth, signal) : null;
  if (isDigest(digest)) return digest;
  if (faultOf(message) !== 'commit') outages.push(`${image}: ${message}`);
  return null;
}

/** The `X-Registry-Auth` values that the node's credential helpers have for the images. */
export async function helperLogins(
  { askHelper }: RegistrySite,
  images: readonly string[],
  onFailure: (error: unknown) => void,
  signal: AbortSignal,
): Promise<string[]> {
  const pulled = images.filter((image) => !image.startsWith(CLUSTER_IMAGE_PREFIX)).slice(0, BASE_IMAGES_MAX);
  const logins: string[] = [];
  for (const image of new Map(pulled.map((one) => [registryOf(one), one])).values()) {
    const login = await askHelper?.(image, signal).catch(onFailure);
    signal.throwIfAborted();
    if (login) logins.push(login.registryAuth);
  }
  return logins;
}
