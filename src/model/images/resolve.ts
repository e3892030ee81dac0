/** Resolves the names of pushed images to exact references. */
import { imageReferenceProblem } from '../image-reference.ts';
import { containersOf, mapContainers } from '../pod.ts';
import type { ServiceSpec } from '../spec.ts';
import type { ClusterImage } from './objects.ts';
import { clusterDigest, clusterReference, imageName } from './reference.ts';

/** What resolving needs to know of an image. */
export type NamedImage = Pick<ClusterImage, 'id' | 'names' | 'platform'>;

/** The images of the services' containers. */
export function imagesOfServices(services: readonly ServiceSpec[]): string[] {
  return [...new Set(services.flatMap(({ task }) => containersOf(task).map(({ image }) => image)))];
}

/** The image that has this name. A reference with a digest is no name. */
export function imageNamed<T extends NamedImage>(images: Iterable<T>, image: string): T | undefined {
  if (image.includes('@') || imageReferenceProblem(image) !== null) return undefined;
  const name = imageName(image);
  for (const one of images) if (one.names.includes(name)) return one;
  return undefined;
}

/** The exact reference and the platform for a name or a cluster reference; null for an image of a registry. */
export function exactImage(
  images: readonly NamedImage[],
  image: string,
): { readonly image: string; readonly platforms: readonly ClusterImage['platform'][] } | null {
  const digest = clusterDigest(image);
  if (digest !== null)
    return { image, platforms: images.flatMap(({ id, platform }) => (id === digest ? [platform] : [])) };
  const found = imageNamed(images, image);
  return found === undefined
    ? null
    : { image: clusterReference(image, found.id), platforms: [found.platform] };
}

/**
 * Gives the containers that name pushed images their exact references, and the service their platform unless it has one.
 * @param current an image that this spec already has stays, so that scaling a service never changes what it runs.
 */
export function withExactImages(
  spec: ServiceSpec,
  images: readonly NamedImage[],
  current?: ServiceSpec,
): ServiceSpec {
  const kept = current === undefined ? [] : containersOf(current.task).map(({ image }) => image);
  let { platforms } = spec.task.placement;
  const task = mapContainers(spec.task, (container) => {
    const found = kept.includes(container.image) ? null : exactImage(images, container.image);
    if (found === null) return container;
    if (platforms.length === 0) platforms = found.platforms;
    return { ...container, image: found.image };
  });
  return { ...spec, task: { ...task, placement: { ...task.placement, platforms } } };
}
