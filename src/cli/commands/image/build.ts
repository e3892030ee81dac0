/**
 * Builds the images of a stack on the daemon's engine, and pushes them to the cluster.
 * Invariant: nothing is pushed before every build has succeeded, so a failing build leaves the cluster as it was.
 */
import { stripVTControlCharacters } from 'node:util';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import { CLUSTER_IMAGES_LEVEL } from '../../../base/feature-level.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { BuildRecipe, ServiceBuild } from '../../../stacks/compose/service/build.ts';
import type { ImageView } from '../../../model/images/objects.ts';
import { clusterDigest, imageName } from '../../../model/images/reference.ts';
import {
  withExactImages,
  mountedImages,
  type NamedImage,
  withExactMounts,
} from '../../../model/images/resolve.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { mayCall } from '../../connection/permitted.ts';
import { printError } from '../../output/format.ts';
import { listPushed } from './pushed.ts';
import { withPrerequisites } from '../../../model/stack/dependencies.ts';
import { traitsOf } from '../../../model/workload/traits.ts';

export interface BuildOptions {
  /** Shows a build's output only if it fails. */
  readonly quiet: boolean;
  /** Checks the `build` sections, and builds nothing. */
  readonly dryRun?: boolean;
}

/** How much of a quiet build's output is kept for a failure. */
const OUTPUT_CHARACTERS_MAX = 64 * 1024;

function buildError({ file, line, key }: ServiceBuild, reason: string, cause?: unknown): SwarmdError {
  return new SwarmdError('COMPOSE', `${file}:${line}: services.${key}.build: ${reason}`, { cause });
}

/** Throws FAILED_PRECONDITION if the cluster cannot store images yet. */
export async function requireClusterImages(api: ApiConnection): Promise<void> {
  const { featureLevel = 1 } = await api.call('cluster.inspect', {});
  if (featureLevel >= CLUSTER_IMAGES_LEVEL) return;
  throw new SwarmdError(
    'FAILED_PRECONDITION',
    `images without a registry need feature level ${CLUSTER_IMAGES_LEVEL}, and the cluster is at level ${featureLevel}; upgrade all managers first`,
  );
}

/** The builds in the order of the file, except that a service's dependencies come before it. */
export function dependenciesFirst({ builds, services }: StackPlan): ServiceBuild[] {
  const order = withPrerequisites(
    services,
    builds.map(({ service }) => service),
  );
  return builds.toSorted((a, b) => order.indexOf(a.service) - order.indexOf(b.service));
}

/** The builds in their order, except that one whose image is another's context, or among its `bases`, comes before that. */
export function inBuildOrder(
  builds: readonly ServiceBuild[],
  bases?: ReadonlyMap<ServiceBuild, readonly string[]>,
): Map<ServiceBuild, BuildRecipe> {
  const ordered = new Map<ServiceBuild, BuildRecipe>();
  const visit = (build: ServiceBuild, path: readonly ServiceBuild[]): void => {
    const { recipe } = build;
    if (ordered.has(build)) return;
    if ('error' in recipe) throw new SwarmdError('COMPOSE', recipe.error);
    if (path.includes(build)) {
      const cycle = [...path.slice(path.indexOf(build)), build].map(({ key }) => key).join(' -> ');
      throw buildError(build, `additional_contexts form a cycle: ${cycle}`);
    }
    const used = new Set(bases?.get(build)?.map(imageName));
    for (const base of builds) {
      const names = [base.image, ...('tags' in base.recipe ? base.recipe.tags : [])];
      // An image may be built on its own earlier version.
      if (base !== build && !path.includes(base) && names.some((name) => used.has(imageName(name))))
        visit(base, [...path, build]);
    }
    const contexts = Object.entries(recipe.additionalContexts).map(([name, place]) => {
      if (!place.startsWith('service:')) return [name, place] as const;
      const base = builds.find(({ key }) => `service:${key}` === place);
      if (base === undefined)
        throw buildError(build, `${place} is not a deployed service that has a \`build\``);
      visit(base, [...path, build]);
      return [name, `docker-image://${base.image}`] as const;
    });
    ordered.set(build, { ...recipe, additionalContexts: Object.fromEntries(contexts) });
  };
  for (const build of builds) visit(build, []);
  return ordered;
}

/** Builds every image of `plan.builds`, pushes them, and returns the plan with their exact references. */
export async function buildImages(
  cli: CliEnv,
  command: SwarmdCommand,
  api: ApiConnection,
  plan: StackPlan,
  options: BuildOptions,
): Promise<StackPlan> {
  if (plan.builds.length === 0) return plan;
  const builds = inBuildOrder(dependenciesFirst(plan));
  await requireClusterImages(api);
  if (options.dryRun === true) return await previewBuilds(cli, api, plan);
  if (!(await mayCall(api, 'image.push'))) {
    const advice = 'push the image to a registry, and name it with "image" alone';
    throw new SwarmdError(
      'PERMISSION_DENIED',
      `building ${plan.builds[0]?.image} needs the role admin, because it runs on the node's engine; ${advice}`,
    );
  }
  await runBuilds(cli, command, builds, options);
  const pushed = new Map<string, ImageView>();
  for (const build of builds.keys()) {
    const { image } = build;
    if (pushed.has(imageName(image))) continue;
    if (!options.quiet) printError(cli, `Pushing ${image} to the cluster`);
    pushed.set(imageName(image), await api.call('image.push', { image }));
  }
  return await withBuilt(api, plan, [...pushed.values()]);
}

async function withBuilt(
  api: ApiConnection,
  plan: StackPlan,
  images: readonly NamedImage[],
): Promise<StackPlan> {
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

/** The plan with the images of the last builds. One that was never built gets a placeholder, so no registry is asked. */
async function previewBuilds(cli: CliEnv, api: ApiConnection, plan: StackPlan): Promise<StackPlan> {
  const names = plan.builds.map(({ image }) => imageName(image));
  printError(
    cli,
    `would build ${names.join(', ')}; an image that comes out different also updates its services`,
  );
  const unbuilt = { id: `sha256:${'0'.repeat(64)}`, names, platform: { os: '', architecture: '' } };
  const images = [...(await listPushed(api, names)), unbuilt];
  return await withBuilt(api, plan, images);
}

async function runBuilds(
  cli: CliEnv,
  command: SwarmdCommand,
  builds: ReadonlyMap<ServiceBuild, BuildRecipe>,
  { quiet }: BuildOptions,
): Promise<void> {
  const { chooseBuilder, requireSources } = await import('./builders.ts');
  const { enginePlatform, withEngineSocket } = await import('./engine-socket.ts');
  const { baseImages, readDockerfile } = await import('./dockerfile.ts');
  const bases = new Map<ServiceBuild, string[]>();
  for (const [build, recipe] of builds) {
    try {
      await requireSources(recipe);
      bases.set(build, baseImages(await readDockerfile(recipe), recipe.args));
    } catch (cause) {
      throw buildError(build, errorMessage(cause), cause);
    }
  }
  const platform = await enginePlatform(cli, command);
  const builder = await chooseBuilder(cli);
  await withEngineSocket(cli, command, async (socketPath) => {
    for (const [build, recipe] of inBuildOrder([...builds.keys()], bases)) {
      let held = '';
      const onOutput = (colored: string): void => {
        const text = stripVTControlCharacters(colored).replace(/\r\n?/g, '\n');
        if (quiet) held = (held + text).slice(-OUTPUT_CHARACTERS_MAX);
        else cli.terminal.stderr.write(text);
      };
      if (!quiet) printError(cli, `Building ${build.image}`);
      try {
        await builder(cli, { image: build.image, recipe, socketPath, platform, onOutput });
      } catch (error) {
        cli.interrupt.throwIfAborted();
        cli.terminal.stderr.write(held);
        throw buildError(build, `the build failed, and nothing was deployed: ${errorMessage(error)}`, error);
      }
    }
  });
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
 * one that was last pushed under its name. Throws COMPOSE if there is neither.
 */
export async function keepBuiltImages(api: ApiConnection, plan: StackPlan): Promise<StackPlan> {
  const builds = unresolvedBuilds(plan).filter(({ hasImage }) => !hasImage);
  if (builds.length === 0) return plan;
  const images = await listPushed(
    api,
    builds.map(({ image }) => image),
  );
  const deployed = await api.call('service.list', { stack: plan.name });
  const kept = builds.map((build) => {
    const name = imageName(build.image);
    const running = deployed.find(({ spec }) => spec.name === build.service)?.spec.task.container.image;
    const image =
      images.find(({ id }) => id === clusterDigest(running ?? '')) ??
      images.find(({ names }) => names.includes(name));
    if (image !== undefined) return { ...image, names: [name] };
    throw buildError(build, 'its image has not been built; use "swarmd stack deploy --build" or "swarmd up"');
  });
  return await withBuilt(api, plan, kept);
}
