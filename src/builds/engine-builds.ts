/**
 * Builds the images of a stack for a command, on the daemon's engine (ADR 175).
 * Invariants:
 * - A result has a private tag until the cluster knows its digest, so no other command can replace it.
 * - Only the bases of later builds are stored before every build has succeeded.
 */
import { randomUUID } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { errorMessage } from '../base/errors.ts';
import type { BuiltBase } from '../model/images/builds.ts';
import type { PushedBuild } from '../model/images/messages.ts';
import type { BuildRecipe } from '../model/images/recipe.ts';
import { imageName } from '../model/images/reference.ts';
import type { NamedImage } from '../model/images/resolve.ts';
import { isRemoteContext, type ServiceBuild } from '../stacks/compose/service/build.ts';
import { withBuiltBases } from './base-images.ts';
import { type BuildJob, type BuildUser, chooseBuilder, requireSources } from './builders.ts';
import { readIgnored } from './context.ts';
import { BuilderReport } from './context-use.ts';
import { readDockerfile, usedImages } from './dockerfile.ts';
import { privateTag, untagImage } from './engine-tags.ts';
import { contextKey, digestInputs, type FinishedBuild } from './inputs.ts';
import { buildError, inBuildOrder } from '../projects/build-order.ts';

const CLEANUP_TIMEOUT_MS = 10_000;

export interface BuildResult extends Pick<PushedBuild, 'inputs' | 'isFresh'> {
  /** Its private tag. */
  readonly tag: string;
  readonly image: string;
  readonly tags: readonly string[];
}

export interface EngineSite
  extends Pick<BuildJob, 'engineHost' | 'platform'>,
    Pick<FinishedBuild, 'inspect'> {
  readonly user: BuildUser;
  /** The stack's earlier builds of these images, where the engine's name may mean another stack's build. */
  earlierBuilds(images: readonly string[]): Promise<readonly BuiltBase[]>;
  /** Runs a build, and shows its output. */
  showing(image: string, run: (onOutput: BuildJob['onOutput']) => Promise<void>): Promise<void>;
  /** Makes a cluster image of a result. */
  store(result: BuildResult): Promise<NamedImage>;
}

/** Throws COMPOSE if a build fails. */
export async function buildOnEngine(
  site: EngineSite,
  builds: readonly ServiceBuild[],
): Promise<NamedImage[]> {
  const { user, engineHost, platform } = site;
  const used = await imagesUsedBy(builds);
  const builder = await chooseBuilder(user);
  const results = new Map<string, BuildResult>();
  const stored = new Map<BuildResult, Promise<NamedImage>>();
  const store = (result: BuildResult): Promise<NamedImage> =>
    stored.getOrInsertComputed(result, () => site.store(result));
  await using cleanup = new AsyncDisposableStack();
  for (const [build, written] of inBuildOrder(builds, used)) {
    const { image } = build;
    const wanted = new Set(used.get(build)?.map(imageName));
    const bases = [...(await site.earlierBuilds([...wanted].filter((name) => !results.has(name))))];
    for (const result of results.values())
      if ([result.image, ...result.tags].some((name) => wanted.has(imageName(name))))
        bases.push({ ...result, digest: (await store(result)).id });
    const recipe = { ...(await withExactBases(written, bases, platform, cleanup)), tags: [] };
    const tag = privateTag(randomUUID());
    // A build that failed has no image.
    cleanup.defer(() => untagImage(engineHost, tag, AbortSignal.timeout(CLEANUP_TIMEOUT_MS)).catch(() => {}));
    const [report, startedAt] = [new BuilderReport(), Date.now()];
    const key = await contextKey(recipe);
    await site
      .showing(image, (show) => {
        const onOutput = (text: string): void => {
          report.write(text);
          show(text);
        };
        return builder(user, { image: tag, recipe, engineHost, platform, contextKey: key, onOutput });
      })
      .catch((error: unknown) => {
        user.signal.throwIfAborted();
        throw buildError(build, `the build failed, and nothing was deployed: ${errorMessage(error)}`, error);
      });
    const inputs = await digestInputs({
      recipe,
      platform,
      startedAt,
      report,
      inspect: (one) => site.inspect(one),
    });
    // Of several builds with one name, the last gives the image.
    const tags = [...(results.get(imageName(image))?.tags ?? []), ...written.tags];
    results.set(imageName(image), { tag, image, tags, inputs, isFresh: recipe.noCache || recipe.pull });
  }
  const images: NamedImage[] = [];
  for (const [name, result] of results) images.push({ ...(await store(result)), names: [name] });
  return images;
}

async function imagesUsedBy(builds: readonly ServiceBuild[]): Promise<Map<ServiceBuild, string[]>> {
  const used = new Map<ServiceBuild, string[]>();
  for (const [build, recipe] of inBuildOrder(builds)) {
    try {
      await requireSources(recipe);
      used.set(build, usedImages(recipe, await readDockerfile(recipe)));
    } catch (cause) {
      throw buildError(build, errorMessage(cause), cause);
    }
  }
  return used;
}

/** A Dockerfile that has to change is copied, with its patterns, to a directory that `cleanup` removes. */
async function withExactBases(
  recipe: BuildRecipe,
  bases: readonly BuiltBase[],
  platform: string,
  cleanup: AsyncDisposableStack,
): Promise<BuildRecipe> {
  const { context } = recipe;
  if (bases.length === 0 || recipe.dockerfileInline !== undefined || isRemoteContext(context))
    return withBuiltBases(recipe, bases, platform);
  const written = { ...recipe, dockerfileInline: await readDockerfile(recipe) };
  const { dockerfileInline = '', ...exact } = withBuiltBases(written, bases, platform);
  const directory = await mkdtemp(join(tmpdir(), 'swarmd-'));
  cleanup.defer(() => rm(directory, { recursive: true, force: true }));
  const dockerfile = join(directory, 'Dockerfile');
  await writeFile(dockerfile, dockerfileInline);
  await writeFile(
    `${dockerfile}.dockerignore`,
    await readIgnored(context, resolve(context, recipe.dockerfile)),
  );
  return { ...exact, dockerfile };
}
