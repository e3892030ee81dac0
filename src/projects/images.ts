/** Pins the images of a stack to their digests. */
import type { ResolveMode } from '../model/image-origin.ts';
import { clusterDigest } from '../model/images/reference.ts';
import { imagesOfServices } from '../model/images/resolve.ts';
import type { Service } from '../model/objects.ts';
import type { ServiceSpec } from '../model/spec.ts';
import { isOfProject } from '../model/stack/project.ts';
import { pinServices } from '../registry/pin-images.ts';
import type { ResolvedImage } from '../registry/resolve-image.ts';
import { mayCall } from './permitted.ts';
import type { ApiCaller, Cluster, Planner, Registries } from './ports.ts';
import { listPushed } from './pushed.ts';

/** `spec` with the image and its platforms. Platforms that came with the pinned image of `before` do not carry over to another. */
export function withImage(spec: ServiceSpec, resolved: ResolvedImage, before?: ServiceSpec): ServiceSpec {
  const { container, placement } = spec.task;
  const previous = before?.task.container.image ?? '';
  const isStale = previous.includes('@') && previous !== resolved.image;
  const platforms = resolved.platforms ?? (isStale ? [] : placement.platforms);
  const task = {
    ...spec.task,
    container: { ...container, image: resolved.image },
    placement: { ...placement, platforms },
  };
  return { ...spec, task };
}

/** {@link pinServices}, with a warning for each lookup that fails. */
export async function pinStack(
  cluster: Cluster & Pick<Planner, 'registries'>,
  mode: ResolveMode,
  services: readonly ServiceSpec[],
  existing: readonly Service[],
): Promise<ServiceSpec[]> {
  const { api, registries = registriesThrough(api) } = cluster;
  const unresolved: string[] = [];
  const query = async (image: string): Promise<ResolvedImage> => {
    const found = await registries.resolve(image);
    if (found !== null) return found;
    unresolved.push(image);
    cluster.report(
      'warning',
      `cannot resolve the digest of ${image}: services that run it keep their version, but new services may get a different version on each node. Check the image's name and your access to its registry`,
    );
    return { image };
  };
  const pushed = await listPushed(api, imagesOfServices(services));
  const pinned = await pinServices(mode, services, { existing, pushed }, query);
  // Only an admin may learn which nodes have an image.
  if (unresolved.length > 0 && services.some(isOfProject) && !(await mayCall(api, 'engine.read')))
    cluster.report(
      'warning',
      `${unresolved.sort().join(', ')}: an image that was built or loaded on a node reaches the others only when an admin runs "swarmd up" or "swarmd image push"`,
    );
  return pinned;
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
