/**
 * References to cluster images: `swarmd.internal/NAME:TAG@DIGEST`. The digest is that of the image's config, which is
 * the same in every image store and names the digests of all layers. The name is only for people.
 */
import { registryOf, repositoryOf, withoutDigest } from '../image-reference.ts';
import { containersOf } from '../pod.ts';
import type { TaskSpec } from '../spec.ts';

/** The start of every reference. No registry is ever asked for such a name. */
export const CLUSTER_IMAGE_PREFIX = 'swarmd.internal/';

/** Stands in a dry run for an image that is yet to be built or shared. */
export const UNKNOWN_DIGEST: string = `sha256:${'0'.repeat(64)}`;

export function isDigest(value: unknown): value is string {
  return typeof value === 'string' && /^sha256:[0-9a-f]{64}$/.test(value);
}

/** The hexadecimal digits of a digest. */
export function hexOf(digest: string): string {
  return digest.slice('sha256:'.length);
}

/** The one spelling of an image's name: `app:latest` for `app` and `docker.io/library/app`. */
export function imageName(image: string): string {
  const tag = /:([^:/]+)$/.exec(withoutDigest(image))?.[1] ?? 'latest';
  return `${repositoryOf(image).replace(/^docker\.io\/(library\/)?/, '')}:${tag}`;
}

/** The exact reference of the image `digest`, which was pushed as `image`. */
export function clusterReference(image: string, digest: string): string {
  const name = imageName(image);
  const registry = registryOf(name);
  if (registry === 'docker.io') return `${CLUSTER_IMAGE_PREFIX}${name}@${digest}`;
  // A registry's address becomes a path component, which has no port and no capitals.
  const component = (registry.toLowerCase().match(/[a-z0-9]+/g) ?? ['registry']).join('-');
  return `${CLUSTER_IMAGE_PREFIX}${component}${name.slice(registry.length)}@${digest}`;
}

/** The digest in a cluster reference; null for any other image. */
export function clusterDigest(image: string): string | null {
  if (!image.startsWith(CLUSTER_IMAGE_PREFIX)) return null;
  const digest = image.slice(image.indexOf('@') + 1);
  return isDigest(digest) ? digest : null;
}

/** A cluster reference as it is shown: `app:1`. */
export function shownName(reference: string): string {
  return withoutDigest(reference.slice(CLUSTER_IMAGE_PREFIX.length));
}

/** The name by which an engine knows the image. Engines find only registries' digests, so the digest becomes the tag. */
export function engineImage(image: string): string {
  const digest = clusterDigest(image);
  return digest === null ? image : `${repositoryOf(image)}:${hexOf(digest)}`;
}

/** The digests of the cluster images that a task runs or mounts. */
export function clusterDigestsOf(spec: TaskSpec): string[] {
  return containersOf(spec)
    .flatMap(({ image, mounts }) => [
      image,
      ...mounts.flatMap(({ type, source = '' }) => (type === 'image' ? [source] : [])),
    ])
    .flatMap((image) => clusterDigest(image) ?? []);
}
