/** Gives the services of a plan the images of their builds. */
import { SwarmdError } from '../base/errors.ts';
import { CLUSTER_IMAGES_LEVEL, supports } from '../base/feature-level.ts';
import { buildError, dependenciesFirst, inBuildOrder } from './build-order.ts';
import type { ImageView } from '../model/images/objects.ts';
import { clusterDigest, imageName, UNKNOWN_DIGEST } from '../model/images/reference.ts';
import { mountedImages, type NamedImage, withExactImages, withExactMounts } from '../model/images/resolve.ts';
import { builtNames, isBuildOfOthers } from '../model/images/stack-names.ts';
import type { ServiceSpec } from '../model/spec.ts';
import { isOfProject } from '../model/stack/project.ts';
import { traitsOf } from '../model/workload/traits.ts';
import type { StackPlan } from '../stacks/compose/load-stack.ts';
import type { ServiceBuild } from '../stacks/compose/service/build.ts';
import { hasBuildGrant, mayCall } from './permitted.ts';
import type { ApiCaller, Cluster, ProjectPorts } from './ports.ts';
import { listPushed } from './pushed.ts';

/** Throws FAILED_PRECONDITION if the cluster cannot store images yet. */
export async function requireClusterImages(api: ApiCaller): Promise<void> {
  const { featureLevel = 1 } = await api.call('cluster.inspect', {});
  if (supports(featureLevel, 'clusterImages')) return;
  throw new SwarmdError(
    'FAILED_PRECONDITION',
    `images without a registry need feature level ${CLUSTER_IMAGES_LEVEL}, and the cluster is at level ${featureLevel}; upgrade all managers first`,
  );
}

/** Builds every image of `plan.builds`, and returns the plan with their exact references. */
export async function buildImages(ports: ProjectPorts, plan: StackPlan, dryRun = false): Promise<StackPlan> {
  const { api, build } = ports;
  if (plan.builds.length === 0 || build === undefined) return await keepBuiltImages(api, plan);
  // Throws for an invalid section or a cycle.
  const builds = [...inBuildOrder(dependenciesFirst(plan)).keys()];
  await requireClusterImages(api);
  return dryRun
    ? await previewBuilds(ports, plan)
    : await withBuilt(api, plan, await build({ ...plan, builds }));
}

async function withBuilt(api: ApiCaller, plan: StackPlan, images: readonly NamedImage[]): Promise<StackPlan> {
  const pinsMounts = (spec: ServiceSpec): boolean =>
    traitsOf(spec).pinsMountedImages && mountedImages(spec.task).length > 0;
  const deployed = plan.services.some(pinsMounts) ? await api.call('service.list', { stack: plan.name }) : [];
  const services = plan.services.map((spec) => {
    const before = deployed.find((one) => one.spec.name === spec.name)?.spec;
    return withExactImages(pinsMounts(spec) ? withExactMounts(spec, images, before) : spec, images);
  });
  return { ...plan, services };
}

/** The builds, except those whose service has an exact image already. */
export function unresolvedBuilds({ builds, services }: StackPlan): ServiceBuild[] {
  const exact = services.filter(({ task }) => clusterDigest(task.container.image) !== null);
  return builds.filter(({ service }) => !exact.some(({ name }) => name === service));
}

/** The cluster's images, without the names that other stacks' builds have given them. */
async function buildsOf(api: ApiCaller, stack: string, names: readonly string[]): Promise<ImageView[]> {
  return (await listPushed(api, names, stack)).map((image) => ({
    ...image,
    names: image.names.filter((name) => !isBuildOfOthers(image, name, stack)),
  }));
}

/** The plan with the images of the last builds. One that was never built gets a placeholder, so no registry is asked. */
async function previewBuilds(cluster: Cluster, plan: StackPlan): Promise<StackPlan> {
  const { api } = cluster;
  const names = plan.builds.map(({ image }) => imageName(image));
  cluster.report(
    'progress',
    `would build ${names.join(', ')}; if an image changes, its services are updated too`,
  );
  const unbuilt = { id: UNKNOWN_DIGEST, names, platform: { os: '', architecture: '' } };
  const images = [...(await buildsOf(api, plan.name, names)), unbuilt];
  return await withBuilt(api, plan, images);
}

/** The plan with a warning for each `build` that a deployment without `--build` skips in favor of `image`. */
export function withSkippedBuilds(plan: StackPlan): StackPlan {
  const message = 'nothing is built without --build; the service runs the image that it names';
  const skipped = plan.builds
    .filter(({ hasImage }) => hasImage)
    .map(({ file, line, key }) => ({ file, line, key: `services.${key}.build`, message }));
  return { ...plan, warnings: [...plan.warnings, ...skipped] };
}

/**
 * For a deployment that builds nothing: a service that has only a `build` keeps its deployed image, or else gets the
 * one that was last pushed under its name. As under Compose, a project's latest build comes before both.
 * Throws COMPOSE if there is none.
 */
export async function keepBuiltImages(api: ApiCaller, plan: StackPlan): Promise<StackPlan> {
  const builds = unresolvedBuilds(plan).filter(({ hasImage }) => !hasImage);
  if (builds.length === 0) return plan;
  const images = await listPushed(
    api,
    builds.map(({ image }) => image),
    plan.name,
  );
  const deployed = await api.call('service.list', { stack: plan.name });
  const isProject = plan.services.some(isOfProject);
  const kept = builds.map((build) => {
    const name = imageName(build.image);
    const running = deployed.find(({ spec }) => spec.name === build.service)?.spec.task.container.image;
    const image =
      images.find((one) => isProject && builtNames(one, plan.name).includes(name)) ??
      images.find(({ id }) => id === clusterDigest(running ?? '')) ??
      images.find(({ names }) => names.includes(name));
    return image === undefined ? [] : [{ ...image, names: [name] }];
  });
  const unbuilt = builds.filter((_, index) => kept[index]?.length === 0);
  if (unbuilt[0] === undefined) return await withBuilt(api, plan, kept.flat());
  const { message } = buildError(
    unbuilt[0],
    'its image has not been built; use "swarmd stack deploy --build" or "swarmd up"',
  );
  throw new SwarmdError('COMPOSE', message, { details: { unbuilt: unbuilt.map(({ service }) => service) } });
}

/** Whether one of the builds has no deployed service, or its service runs another image than the stack's latest build. */
export async function isBuiltAnew(
  api: ApiCaller,
  stack: string,
  builds: readonly ServiceBuild[],
  deployed: readonly ServiceSpec[],
): Promise<boolean> {
  if (builds.length === 0) return false;
  const images = await listPushed(
    api,
    builds.map(({ image }) => image),
    stack,
  );
  return builds.some(({ service, image }) => {
    const running = deployed.find(({ name }) => name === service)?.task.container.image;
    const latest = images.find((one) => builtNames(one, stack).includes(imageName(image)));
    return running === undefined || (latest !== undefined && latest.id !== clusterDigest(running));
  });
}

export async function mayBuild(api: ApiCaller, stack: string): Promise<boolean> {
  return (await mayCall(api, 'image.push')) || (await hasBuildGrant(api, stack));
}

export async function missingBuilds(api: ApiCaller, plan: StackPlan): Promise<StackPlan['builds']> {
  const builds = unresolvedBuilds(plan);
  if (builds.length === 0) return [];
  const images = builds.map(({ image }) => image);
  const pushed = (await buildsOf(api, plan.name, images)).flatMap(({ names }) => names);
  const isAllowed = await mayBuild(api, plan.name);
  return builds.filter(
    ({ image, hasImage }) => (isAllowed || !hasImage) && !pushed.includes(imageName(image)),
  );
}
