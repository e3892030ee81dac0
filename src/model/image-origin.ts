/** Determines whether an engine's image came from a registry. */
import { repositoryOf } from './image-reference.ts';

/** The fields of `GET /images/NAME/json` that show an image's origin. */
export interface ImageInfo {
  readonly Id?: string;
  readonly RepoDigests?: readonly string[] | null;
  /** Newer engines with the containerd image store. */
  readonly Identity?: { readonly Pull?: readonly { readonly Repository?: string }[] | null } | null;
}

/** The response of `GET /distribution/NAME/json`. */
export interface DistributionInfo {
  readonly Descriptor?: { readonly digest?: string; readonly mediaType?: string };
  readonly Platforms?: readonly { readonly os?: string; readonly architecture?: string }[] | null;
  /** Added by swarmd's daemon where the engine lists no platform: what the image's configuration names. */
  readonly ConfigPlatform?: { readonly os: string; readonly architecture: string };
}

/**
 * Whether the engine's copy of `image` was pulled from or pushed to its registry, or was built, loaded or tagged here.
 *
 * The classic image store records a digest only for a repository that has the image. The containerd store lists the image's own id as
 * the digest of every tag; then the origin is `unknown` until the registry is asked whether it has that digest.
 */
export function imageOrigin(image: string, info: ImageInfo): 'local' | 'registry' | 'unknown' {
  const isSameRepository = (name: string): boolean => repositoryOf(name) === repositoryOf(image);
  const digests = (info.RepoDigests ?? []).filter(isSameRepository);
  if (digests.length === 0) return 'local';
  if (!digests.some((name) => name.endsWith(`@${info.Id}`))) return 'registry';
  // The engine records the registry's host without its port.
  const origins = [image, image.replace(/^([^/]+):\d+\//, '$1/')].map(repositoryOf);
  const isPulled = (info.Identity?.Pull ?? []).some(({ Repository = '' }) =>
    origins.includes(repositoryOf(Repository)),
  );
  return isPulled ? 'registry' : 'unknown';
}

/** When a stack's images are resolved: at every deployment, only if the file names another image, or never. */
export const resolveModes = ['always', 'changed', 'never'] as const;
export type ResolveMode = (typeof resolveModes)[number];

/** What a node's credential helper returned for a registry. */
export interface HelperLogin {
  /** The program's name. */
  readonly helper: string;
  /** An `X-Registry-Auth` value. */
  readonly registryAuth: string;
}

/** Null if the node has no credentials for the image's registry. */
export type AskHelper = (image: string, signal: AbortSignal) => Promise<HelperLogin | null>;
