/**
 * Digests what a command's build was made from, so that a lost cache does not give the stack another image (ADR 175).
 * Invariants:
 * - The digest has no times, owners or absolute paths, so it is the same in another directory or on another machine.
 * - There is no digest if a file has changed since the build began: the image may have either content.
 */
import { createHash, type Hash, hash } from 'node:crypto';
import {
  createReadStream,
  lstatSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  type Stats,
  statSync,
} from 'node:fs';
import { join, relative, resolve } from 'node:path';
import type { ImageInfo } from '../model/image-origin.ts';
import type { BuildRecipe } from '../model/images/recipe.ts';
import { CLUSTER_IMAGE_PREFIX } from '../model/images/reference.ts';
import { isRemoteContext } from '../stacks/compose/service/build.ts';
import { baseImages, platformArgs } from './base-images.ts';
import { contextPaths, type Listing, readIgnored } from './context.ts';
import { type BuilderReport, readPrefixes, WHOLE_CONTEXT } from './context-use.ts';
import { readDockerfile, usedImages } from './dockerfile.ts';

/** Of one context. More would delay each `up` by seconds, although the builder has its cache. */
const FILES_MAX = 20_000;
const BYTES_MAX = 512 * 2 ** 20;
/** A larger file is streamed. */
const SMALL_BYTES = 2 ** 20;
/** An editor may rename a file, or set its mode, this long after writing it. */
const SAVE_MS = 100;

export interface FinishedBuild {
  readonly recipe: BuildRecipe;
  /** The engine's. */
  readonly platform: string;
  /** By this machine's wall clock. */
  readonly startedAt: number;
  readonly report: BuilderReport;
  /** Null if the engine has no such image. */
  inspect(image: string): Promise<ImageInfo | null>;
}

/** Undefined if the inputs cannot be told. As in the builder's cache, the values of secrets do not count. */
export async function digestInputs(build: FinishedBuild): Promise<string | undefined> {
  // The build has succeeded, so a file that cannot be read is no reason to fail.
  return await inputsOf(build).then(
    (inputs) => hash('sha256', JSON.stringify(inputs)),
    () => undefined,
  );
}

/**
 * Names the copy of the contexts that BuildKit may reuse for a build. Undefined if the inputs cannot be told.
 *
 * BuildKit updates its copy by each file's size, mode and mtime. It misses `chmod 700 dir`, and an edit followed by
 * `touch -r`, even with `--no-cache`. The outdated image would then be recorded with the new inputs, and kept forever.
 * So the key covers what BuildKit cannot see: the modes of directories, and the files whose mtime is not the time of
 * their last change. An ordinary edit keeps the key, so that only the edited file is sent.
 */
export async function contextKey(recipe: BuildRecipe): Promise<string | undefined> {
  try {
    const prefixes = readPrefixes(await readDockerfile(recipe), recipe.args);
    if (prefixes === null) return undefined;
    const dockerfile = dockerfilePath(recipe);
    const digest = createHash('sha256');
    const add = async (root: string, entries: readonly Entry[]): Promise<void> => {
      const { mode } = statSync(root);
      digest.update(`${mode}\n`);
      for (const entry of entries)
        if (entry.stats.isDirectory() ? entry.stats.mode !== mode : isBackdated(entry.stats))
          await addEntry(digest, root, entry);
    };
    await add(recipe.context, await listContext(recipe.context, dockerfile, prefixes));
    for (const place of Object.values(recipe.additionalContexts))
      if (!place.startsWith('docker-image://'))
        await add(place, await listContext(place, null, WHOLE_CONTEXT));
    // The builder copies these files in the same way.
    for (const path of ownFiles(recipe.context, dockerfile)) {
      const stats = statSync(path, { throwIfNoEntry: false });
      if (stats !== undefined && isBackdated(stats)) await addFile(digest, path, stats.size);
    }
    return digest.digest('hex');
  } catch {
    return undefined;
  }
}

const isBackdated = ({ ctimeMs, mtimeMs }: Stats): boolean => Math.abs(ctimeMs - mtimeMs) > SAVE_MS;

const dockerfilePath = ({ context, dockerfile, dockerfileInline }: BuildRecipe): string | null =>
  dockerfileInline === undefined ? resolve(context, dockerfile) : null;

/** The files that describe a build. Not all of them exist. */
function ownFiles(root: string, dockerfile: string | null): string[] {
  return [
    join(root, '.dockerignore'),
    ...(dockerfile === null ? [] : [dockerfile, `${dockerfile}.dockerignore`]),
  ];
}

async function inputsOf(build: FinishedBuild): Promise<unknown> {
  const { recipe, startedAt } = build;
  const { context, args, labels, target, network, extraHosts, platform = build.platform } = recipe;
  const dockerfile = await readDockerfile(recipe);
  const prefixes = readPrefixes(dockerfile, args);
  if (prefixes === null || build.report.hasTriggers)
    throw new Error('the Dockerfile does not settle the image');
  const files = await digestContext(context, dockerfilePath(recipe), prefixes, startedAt);
  const others: Record<string, string> = {};
  for (const [name, place] of Object.entries(recipe.additionalContexts))
    others[name] = place.startsWith('docker-image://')
      ? place
      : await digestContext(place, null, WHOLE_CONTEXT, startedAt);
  const maps = [args, labels, others].map((map) => Object.entries(map).sort(([a], [b]) => (a < b ? -1 : 1)));
  const secrets = recipe.secrets.map(({ id }) => id).sort();
  const bases = await baseDigests(build, dockerfile);
  return [dockerfile, files, maps, target, network, extraHosts, platform, secrets, bases];
}

/** A pulled image counts by its registry's digest, which BuildKit also reports once the engine has lost the image. */
async function baseDigests(build: FinishedBuild, dockerfile: string): Promise<string[]> {
  const { recipe, platform, report } = build;
  const automatic = platformArgs({ BUILD: platform, TARGET: recipe.platform ?? platform });
  const digests = new Set(report.digests);
  for (const image of new Set([
    ...baseImages(dockerfile, recipe.args, automatic),
    ...usedImages(recipe, ''),
  ])) {
    // These names have their digests in them.
    if (image.includes('@')) digests.add(image.replace(/.*@/, ''));
    if (image.includes('@') || image.startsWith(CLUSTER_IMAGE_PREFIX)) continue;
    const info = await build.inspect(image);
    const digest = info?.RepoDigests?.[0]?.replace(/.*@/, '') ?? info?.Id;
    if (digest !== undefined) digests.add(digest);
  }
  return [...digests].sort();
}

interface Entry {
  readonly name: string;
  readonly stats: Stats;
}

async function listContext(
  root: string,
  dockerfile: string | null,
  prefixes: readonly string[],
): Promise<Entry[]> {
  if (isRemoteContext(root)) throw new Error('what a URL serves may have changed');
  const ignored = await readIgnored(root, dockerfile);
  const list: Listing = (directory) =>
    readdirSync(directory, { withFileTypes: true }).filter(({ name }) => {
      const path = `${join(relative(root, directory), name)}/`;
      return prefixes.some((prefix) => path.startsWith(prefix) || prefix.startsWith(path));
    });
  const names = await Array.fromAsync(contextPaths(root, ignored, list), (name, index) => {
    if (index >= FILES_MAX) throw new Error('the context has too many files');
    return name;
  });
  const entries = names.map((name) => ({ name, stats: lstatSync(join(root, name)) }));
  // `COPY` follows a link that it names, to any file of the context.
  if (!prefixes.includes('') && entries.some(({ stats }) => stats.isSymbolicLink()))
    return await listContext(root, dockerfile, WHOLE_CONTEXT);
  if (entries.reduce((sum, { stats }) => sum + stats.size, 0) > BYTES_MAX)
    throw new Error('the context is too large');
  return entries;
}

async function digestContext(
  root: string,
  dockerfile: string | null,
  prefixes: readonly string[],
  startedAt: number,
): Promise<string> {
  const requireSettled = ({ ctimeMs } = { ctimeMs: 0 }): void => {
    if (Math.floor(ctimeMs) > startedAt) throw new Error('a file has changed during the build');
  };
  const digest = createHash('sha256');
  for (const entry of await listContext(root, dockerfile, prefixes)) {
    await addEntry(digest, root, entry);
    requireSettled(lstatSync(join(root, entry.name)));
  }
  for (const path of [root, ...ownFiles(root, dockerfile)])
    requireSettled(statSync(path, { throwIfNoEntry: false }));
  return digest.digest('hex');
}

async function addEntry(digest: Hash, root: string, { name, stats }: Entry): Promise<void> {
  const path = join(root, name);
  const content = stats.isSymbolicLink() ? readlinkSync(path) : stats.isFile() && stats.size;
  digest.update(JSON.stringify([name, stats.mode, content]));
  if (stats.isFile()) await addFile(digest, path, stats.size);
}

async function addFile(digest: Hash, path: string, bytes: number): Promise<void> {
  if (bytes <= SMALL_BYTES) digest.update(readFileSync(path));
  else for await (const chunk of createReadStream(path)) digest.update(chunk as Buffer);
}
