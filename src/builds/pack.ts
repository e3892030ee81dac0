/**
 * Turns the builds of a commit into archives and recipes that a node can build. It runs in the limited child process.
 * Invariants:
 * - Every file is read through `ProjectFiles`, so no path and no link leads to a file of the host.
 * - An archive has no times and no owners, so equal files give an equal id.
 */
import { createHash } from 'node:crypto';
import { open, rename, statfs, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path/posix';
import { errorMessage, hasCode, SwarmdError } from '../base/errors.ts';
import { buildLimits, indexFileOf, type PackedBuild } from '../model/images/builds.ts';
import type { BuildRecipe } from '../model/images/recipe.ts';
import { imageName } from '../model/images/reference.ts';
import type { ServiceSpec } from '../model/spec.ts';
import { readTarget, realPath, statTarget } from '../projects/files.ts';
import type { ProjectFiles } from '../projects/ports.ts';
import { isRemoteContext, type ServiceBuild } from '../stacks/compose/service/build.ts';
import { type Entry, tarOf } from '../worker/runtime/artifacts/entries.ts';
import { digestsOf, indexArchive } from './archive-index.ts';
import { contextPaths, type Listing, withParents } from './context.ts';
import { usedImages } from './dockerfile.ts';
import { buildError, buildLabel, inBuildOrder } from '../projects/build-order.ts';

const WRITE_BYTES = 2 ** 20;

/** Writes each archive and its index into `directory`, by its id. Returns the builds in their order. Throws COMPOSE, or RESOURCE_EXHAUSTED at a limit. */
export async function packBuilds(
  builds: readonly ServiceBuild[],
  files: ProjectFiles,
  directory: string,
  services: readonly ServiceSpec[] = [],
): Promise<PackedBuild[]> {
  const excess = builds[buildLimits.imagesPerCommit];
  if (excess !== undefined) {
    const cause = overLimit(`a commit builds at most ${buildLimits.imagesPerCommit} images`);
    throw buildError(excess, cause.message, cause);
  }
  const packer = new Packer(files, directory);
  const packed = new Map<ServiceBuild, Sources>();
  for (const [build, recipe] of inBuildOrder(builds)) {
    const sources = await packer.pack(recipe).catch((cause: unknown) => {
      // A full disk is not the commit's fault.
      throw hasCode(cause, 'UNAVAILABLE') || (cause instanceof Error && 'syscall' in cause)
        ? cause
        : buildError(build, errorMessage(cause), cause);
    });
    packed.set(build, sources);
  }
  const used = new Map(
    Array.from(packed, ([build, { recipe }]) => [build, usedImages(recipe, recipe.dockerfileInline ?? '')]),
  );
  const ordered: PackedBuild[] = [];
  for (const build of inBuildOrder(builds, used).keys()) {
    const names = new Set(used.get(build)?.map(imageName));
    const bases = ordered.filter(({ image, recipe }) =>
      [image, ...recipe.tags].some((name) => names.has(imageName(name))),
    );
    ordered.push({
      ...(packed.get(build) as Sources),
      label: buildLabel(build),
      image: build.image,
      bases: bases.map(({ image }) => image),
      from: createHash('sha256')
        .update([...(used.get(build) ?? []), ...bases.map(({ from }) => from)].sort().join())
        .digest('hex'),
      placement: services.find(({ name }) => name === build.service)?.task.placement,
    });
  }
  return ordered;
}

type Sources = Pick<PackedBuild, 'recipe' | 'secrets'>;

function overLimit(message: string): SwarmdError {
  return new SwarmdError('RESOURCE_EXHAUSTED', message);
}

/** Returns the SHA-256. An archive has three chunks for each file, and a write for each would take most of the time. */
async function writeHashed(path: string, chunks: AsyncIterable<Uint8Array>): Promise<string> {
  await using file = await open(path, 'w', 0o600);
  const hash = createHash('sha256');
  let [held, heldBytes]: [Uint8Array[], number] = [[], 0];
  const flush = async (): Promise<void> => {
    const data = held.length === 1 ? (held[0] as Uint8Array) : Buffer.concat(held);
    [held, heldBytes] = [[], 0];
    hash.update(data);
    await file.appendFile(data);
  };
  for await (const chunk of chunks) {
    if (heldBytes + chunk.length > WRITE_BYTES) await flush();
    held.push(chunk);
    heldBytes += chunk.length;
  }
  await flush();
  return hash.digest('hex');
}

class Packer {
  readonly #files: ProjectFiles;
  readonly #directory: string;
  /** By directory and patterns: services often share a context. */
  readonly #ids = new Map<string, Promise<string>>();
  readonly #total = { files: 0, bytes: 0 };

  constructor(files: ProjectFiles, directory: string) {
    this.#files = files;
    this.#directory = directory;
  }

  async pack(recipe: BuildRecipe): Promise<Sources> {
    const hasFile = recipe.dockerfileInline === undefined && !isRemoteContext(recipe.context);
    const path = resolve('/', recipe.context, recipe.dockerfile);
    const context = await this.#context(
      recipe.context,
      hasFile ? this.#text(`${path}.dockerignore`) : undefined,
    );
    const text = hasFile ? this.#text(path) : undefined;
    if (hasFile && text === undefined) throw new Error(`there is no Dockerfile at ${path}`);
    const others: [string, string][] = [];
    for (const [name, place] of Object.entries(recipe.additionalContexts))
      others.push([name, await this.#context(place)]);
    const secrets = recipe.secrets.map((secret) => {
      const data = 'file' in secret ? this.#read(secret.file) : Buffer.from(secret.value);
      if (data === undefined) throw new Error(`the file of the secret "${secret.id}" is missing`);
      return [secret.id, Buffer.from(data).toString('base64')] as const;
    });
    return {
      recipe: {
        ...recipe,
        ...(text !== undefined && { dockerfile: 'Dockerfile', dockerfileInline: text }),
        context,
        additionalContexts: Object.fromEntries(others),
        secrets: [],
      },
      secrets: Object.fromEntries(secrets),
    };
  }

  #read(path: string): Uint8Array | undefined {
    const stat = statTarget(this.#files, path);
    if (stat?.type !== 'file') return undefined;
    if (stat.size > buildLimits.fileBytes)
      throw overLimit(`${path} is larger than ${buildLimits.fileBytes / 1024} KiB`);
    return readTarget(this.#files, path);
  }

  /** Without a byte order mark. */
  #text(path: string): string | undefined {
    const data = this.#read(path);
    return data && new TextDecoder().decode(data);
  }

  async #context(place: string, ownPatterns?: string): Promise<string> {
    if (isRemoteContext(place)) return place;
    if (statTarget(this.#files, place)?.type !== 'directory')
      throw new Error(`the context ${place} is not a directory of the repository`);
    const root = realPath(this.#files, place);
    const ignored = ownPatterns ?? this.#text(join(root, '.dockerignore')) ?? '';
    return await this.#ids.getOrInsertComputed(`${root}\0${ignored}`, async () =>
      this.#write(root, await this.#measure(root, ignored)),
    );
  }

  /** The paths of a context. A context that is too large is refused before any file is read. */
  async #measure(root: string, ignored: string): Promise<string[]> {
    const { contextFiles, contextBytes } = buildLimits;
    const tooLarge = (limit: string): Error =>
      overLimit(
        `the build contexts have more than ${limit}; list what the build does not need in .dockerignore`,
      );
    const list: Listing = (directory) => {
      const names = this.#files.list(directory, contextFiles);
      if (names.length > contextFiles) throw tooLarge(`${contextFiles} files`);
      return names.map((name) => ({
        name,
        isDirectory: () => this.#files.stat(join(directory, name))?.type === 'directory',
      }));
    };
    return await Array.fromAsync(contextPaths(root, ignored, list), (name) => {
      this.#total.files += 1;
      this.#total.bytes += this.#files.stat(join(root, name))?.size ?? 0;
      if (this.#total.files > contextFiles) throw tooLarge(`${contextFiles} files`);
      if (this.#total.bytes > contextBytes) throw tooLarge(`${contextBytes / 2 ** 20} MiB`);
      return name;
    });
  }

  *#entries(root: string, names: readonly string[]): Generator<Entry> {
    for (const name of new Set(names.flatMap(withParents))) {
      const path = join(root, name);
      const { type, mode = 0 } = this.#files.stat(path) ?? {};
      const header = { name, mode, mtime: new Date(0) };
      if (type === 'directory') yield { ...header, type };
      else if (type === 'symlink') yield { ...header, type, linkname: this.#files.readlink(path) };
      else if (type === 'file') yield { ...header, type, data: this.#files.read(path) };
    }
  }

  async #write(root: string, names: readonly string[]): Promise<string> {
    const { bavail, bsize } = await statfs(this.#directory);
    const bytes = names.reduce((sum, name) => sum + (this.#files.stat(join(root, name))?.size ?? 0), 0);
    if (bavail * bsize < bytes + buildLimits.freeBytes)
      throw new SwarmdError('UNAVAILABLE', "the leader's disk has no room for the build context", {
        details: { sourceProblem: 'BuildInterrupted' },
      });
    const partial = join(this.#directory, 'context.partial');
    const digests: [string, string][] = [];
    const entries = this.#entries(root, names).map((entry) => {
      digests.push(digestsOf(entry));
      return entry;
    });
    const id = await writeHashed(partial, tarOf(entries));
    await writeFile(join(this.#directory, indexFileOf(id)), JSON.stringify(indexArchive(partial, digests)));
    await rename(partial, join(this.#directory, id));
    return id;
  }
}
