/** Pins the images of a stack's services to digests, for `stack deploy` and for the leader when it deploys a commit. */
import type { ClusterImage } from '../model/images/objects.ts';
import { clusterDigest } from '../model/images/reference.ts';
import { nextPlatforms, withExactImages } from '../model/images/resolve.ts';
import { type Service, STACK_IMAGE_LABEL } from '../model/objects.ts';
import { platformMatches } from '../model/placement/platform.ts';
import { pinsDigest } from '../model/workload/pull-policy.ts';
import { mapContainers, podContainers } from '../model/pod.ts';
import type { ContainerSpec, ServiceSpec } from '../model/spec.ts';
import type { ResolveMode } from '../model/image-origin.ts';
import type { Platforms, ResolvedImage } from './resolve-image.ts';

/**
 * Pins the images of a stack's services according to `mode`. A service whose image name is unchanged keeps its current
 * digest if the lookup is skipped or fails. The name of an image that was pushed to the cluster means that image.
 * @param query resolves one image; it is called once for each.
 */
export async function pinServices(
  mode: ResolveMode,
  services: readonly ServiceSpec[],
  { existing, pushed }: { readonly existing: readonly Service[]; readonly pushed: readonly ClusterImage[] },
  query: (image: string) => Promise<ResolvedImage>,
): Promise<ServiceSpec[]> {
  const lookups = new Map<string, Promise<ResolvedImage>>();
  const lookUp = (image: string): Promise<ResolvedImage> => {
    const found = lookups.get(image) ?? query(image);
    lookups.set(image, found);
    return found;
  };
  const pinImage: PinImage = async ({ image, pullPolicy }, running) => {
    if (!pinsDigest(pullPolicy)) return { image };
    const isLookedUp = mode === 'always' || (mode === 'changed' && running === null);
    const found = isLookedUp ? await lookUp(image) : { image };
    if (found.platforms === undefined) return running ?? found;
    // A lookup cannot always read the platform. That alone must not change a service.
    const isUnsure = found.platforms.length === 0 || running?.platforms?.length === 0;
    return isUnsure && found.image === running?.image ? running : found;
  };
  const before = new Map(existing.map(({ spec }) => [spec.name, spec]));
  const exact = services.map((spec) => {
    const { container } = spec.task;
    const old = before.get(spec.name);
    if (mode === 'always' || old?.labels[STACK_IMAGE_LABEL] !== container.image)
      return withExactImages(spec, pushed);
    // These modes keep the version that runs.
    const { image } = old.task.container;
    if (clusterDigest(image) === null) return spec;
    return withExactImages({ ...spec, task: { ...spec.task, container: { ...container, image } } }, pushed);
  });
  return await Promise.all(exact.map((spec) => pinService(spec, before.get(spec.name), pinImage)));
}

/** `running` is the service's current image, if it has the same name. */
type PinImage = (container: ContainerSpec, running: ResolvedImage | null) => Promise<ResolvedImage>;

async function pinService(
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
  pinImage: PinImage,
): Promise<ServiceSpec> {
  const running = (image: string): ResolvedImage =>
    image.includes('@') ? { image, platforms: before?.task.placement.platforms ?? [] } : { image };
  const { image } = spec.task.container;
  const written = before?.labels[STACK_IMAGE_LABEL];
  // An exported file names the digest that runs. The service then stays as it is, with the tag in its label.
  const isExported = image.includes('@') && before?.task.container.image === image;
  const labels =
    isExported && written !== undefined ? { ...spec.labels, [STACK_IMAGE_LABEL]: written } : spec.labels;
  const isSame = before !== undefined && (written === image || isExported);
  const images = new Map([
    ['', await pinImage(spec.task.container, isSame ? running(before.task.container.image) : null)],
  ]);
  for (const { name, container } of podContainers(spec.task)) {
    const was = before && podContainers(before.task).find((one) => one.name === name)?.container.image;
    const isKept = was !== undefined && [was, was.split('@')[0]].includes(container.image);
    images.set(name, await pinImage(container, isKept ? running(was) : null));
  }
  const task = mapContainers(spec.task, (one, name) => ({
    ...one,
    image: images.get(name)?.image ?? one.image,
  }));
  if (task.placement.platforms.length > 0) return { ...spec, labels, task };
  const platforms = nextPlatforms(
    commonPlatforms([...images.values()].map((one) => one.platforms ?? [])),
    before,
  );
  return { ...spec, labels, task: { ...task, placement: { ...task.placement, platforms } } };
}

/** The platforms that all images of a pod run on; an empty list allows any. Without a common one, the first image decides. */
function commonPlatforms(lists: readonly Platforms[]): Platforms {
  const [first = [], ...others] = lists.filter((list) => list.length > 0);
  const common = first.filter((one) =>
    others.every((list) => list.some((other) => platformMatches(other, one))),
  );
  return common.length > 0 ? common : first;
}
