/** Pins the images of a stack to their digests. */
import type { ResolveMode } from '../model/image-origin.ts';
import { clusterDigest, imageName } from '../model/images/reference.ts';
import type { ImageView } from '../model/images/objects.ts';
import { imageNamed, imagesOfServices, nextPlatforms } from '../model/images/resolve.ts';
import { isBuildOfOthers } from '../model/images/stack-names.ts';
import { type Service, STACK_LABEL } from '../model/objects.ts';
import type { ServiceSpec } from '../model/spec.ts';
import { isOfProject } from '../model/stack/project.ts';
import { pinServices } from '../registry/pin-images.ts';
import type { ResolvedImage } from '../registry/resolve-image.ts';
import { mayCall } from './permitted.ts';
import type { ApiCaller, Cluster, ProjectPorts, Registries } from './ports.ts';
import { listPushed } from './pushed.ts';

/** `spec` with the image and its platforms. Platforms that came with the pinned image of `before` do not carry over to another. */
export function withImage(spec: ServiceSpec, resolved: ResolvedImage, before?: ServiceSpec): ServiceSpec {
  const { container, placement } = spec.task;
  const previous = before?.task.container.image ?? '';
  const isStale = previous.includes('@') && previous !== resolved.image;
  const platforms = resolved.platforms
    ? nextPlatforms(resolved.platforms, before)
    : isStale
      ? []
      : placement.platforms;
  const task = {
    ...spec.task,
    container: { ...container, image: resolved.image },
    placement: { ...placement, platforms },
  };
  return { ...spec, task };
}

/** {@link pinServices}, with a warning for each lookup that fails. */
export async function pinStack(
  cluster: Cluster & Pick<ProjectPorts, 'registries'>,
  mode: ResolveMode,
  services: readonly ServiceSpec[],
  existing: readonly Service[],
): Promise<ServiceSpec[]> {
  const { api, registries = registriesThrough(api) } = cluster;
  const unresolved: string[] = [];
  const stack = services[0]?.labels[STACK_LABEL] ?? '';
  const pushed = await listPushed(api, imagesOfServices(services), stack);
  const query = async (image: string): Promise<ResolvedImage> => {
    const found = await registries.resolve(image);
    // The engine's own image of that name is taken for the user's, but `compose build` may have given it the name.
    const isLocal = found?.image === image && !image.includes('@') && found.platforms !== undefined;
    if (isLocal && pushed.some((one) => isBuildOfOthers(one, imageName(image), stack))) {
      cluster.report(
        'warning',
        `another stack has built ${image} on this node, so services that run it keep their version. For the registry's version, run "docker pull ${image}" there first`,
      );
      return { image };
    }
    if (found !== null) return found;
    unresolved.push(image);
    cluster.report(
      'warning',
      `cannot resolve the digest of ${image}: services keep their last version if it is known, and otherwise each node may get a different version. Check the image's name and your access to its registry`,
    );
    return { image };
  };
  warnOfOthersBuilds(cluster, stack, services, existing, pushed);
  const pinned = await pinServices(mode, services, { existing, pushed }, query);
  // Only an admin may learn which nodes have an image.
  if (unresolved.length > 0 && services.some(isOfProject) && !(await mayCall(api, 'engine.read')))
    cluster.report(
      'warning',
      `${unresolved.sort().join(', ')}: an image that was built or loaded on a node reaches the others only when an admin runs "swarmd up" or "swarmd image push"`,
    );
  return pinned;
}

/** A stack that has never had an image of some name gets the cluster's, which may be another environment's. */
function warnOfOthersBuilds(
  cluster: Cluster,
  stack: string,
  services: readonly ServiceSpec[],
  existing: readonly Service[],
  pushed: readonly ImageView[],
): void {
  const running = imagesOfServices(existing.map(({ spec }) => spec)).map(clusterDigest);
  for (const name of imagesOfServices(services)) {
    const image = imageNamed(pushed, name);
    if (image === undefined || image.usedBy.length === 0 || running.includes(image.id)) continue;
    if (isBuildOfOthers(image, imageName(name), stack))
      cluster.report(
        'warning',
        `${name} is another stack's build, which ${image.usedBy[0]} uses. If that is not what you want, build it for ${stack}, or use another tag`,
      );
  }
}

/** Lets the managers ask, without credentials. */
export function registriesThrough(api: ApiCaller): Registries {
  return {
    resolve: async (image) => {
      if (image === '') return { image };
      const { problem, ...found } = await api.call('image.lookup', { image });
      return problem === undefined || image.includes('@') ? found : null;
    },
    has: async (image) => {
      const found = await api.call('image.lookup', { image });
      return found.problem === undefined && found.image.includes('@') && clusterDigest(found.image) === null;
    },
  };
}
