/** Resolves an image tag to its digest and platforms through a container engine, which queries the registry. */
import { type DistributionInfo, type ImageInfo, imageOrigin } from '../model/image-origin.ts';
import { repositoryOf } from '../model/image-reference.ts';
import { CLUSTER_IMAGE_PREFIX } from '../model/images/reference.ts';
import { platformMatches } from '../model/placement/platform.ts';
import type { Placement } from '../model/spec.ts';

/** Timeout for resolving one image. */
export const RESOLVE_TIMEOUT_MS = 15_000;

export type Platforms = Placement['platforms'];

export interface ResolvedImage {
  /** The reference, with a digest if the registry returned one. */
  readonly image: string;
  /** Empty means any platform; absent means unknown. */
  readonly platforms?: Platforms;
}

/** GETs a path of the engine's API. */
export type QueryEngine = (path: string) => Promise<{ readonly status: number; readonly body: unknown }>;

/** Resolves `image`. Returns it unchanged if no registry applies, and null if the lookup fails. */
export async function resolveWith(
  query: QueryEngine,
  image: string,
  warn: (text: string) => void,
  foreign: () => Promise<Platforms>,
): Promise<ResolvedImage | null> {
  if (image.startsWith(CLUSTER_IMAGE_PREFIX)) return { image };
  const isPinned = image.includes('@');
  const local = await query(`/images/${image}/json`);
  // The daemon has no working engine, so nothing can be resolved.
  if (local.status !== 200 && local.status !== 404) return { image };
  const info = (local.body ?? {}) as ImageInfo;
  const origin = local.status === 404 || isPinned ? 'registry' : imageOrigin(image, info);
  const own = { image, platforms: [] };
  if (origin === 'local') return own;
  const { status, body } = await query(`/distribution/${image}/json`);
  const found = (body ?? {}) as DistributionInfo & { readonly message?: string; readonly reason?: string };
  // A daemon of version 0.1.0 sends only the text.
  if (found.reason === 'no-engine' || found.message?.includes('no container engine') === true)
    return { image };
  const digest = found.Descriptor?.digest;
  if (status !== 200 || digest === undefined) return null;
  if (origin === 'unknown' && digest !== info.Id) {
    const pushed = await query(`/distribution/${repositoryOf(image)}@${info.Id}/json`);
    if ((pushed.body as DistributionInfo | null)?.Descriptor?.digest !== info.Id) {
      warn(
        `${image} is not pinned: this node has a build that is not in the registry; push it, or pull the registry's`,
      );
      return own;
    }
  }
  return { image: isPinned ? image : `${image}@${digest}`, platforms: await platformsOf(found, foreign) };
}

/**
 * Without variants, which nodes do not report, and without attestations, which are listed as `unknown/unknown`.
 * An engine runs an image that lists no platform under emulation, so a `foreign` platform does not restrict its nodes.
 * @param foreign resolves to the platforms that the cluster's nodes execute besides their own.
 */
export async function platformsOf(
  { Platforms: listed, ConfigPlatform: own }: DistributionInfo,
  foreign: () => Promise<Platforms>,
): Promise<Platforms> {
  if (own !== undefined && (await foreign()).some((one) => platformMatches(own, one))) return [];
  const platforms = (own ? [own] : (listed ?? []))
    .map(({ os = '', architecture = '' }) => ({ os, architecture }))
    .filter(({ os, architecture }) => os !== 'unknown' && architecture !== 'unknown');
  return [...new Map(platforms.map((one) => [`${one.os}/${one.architecture}`, one])).values()];
}
