/** Packs a build context for the engine's API, without the files that `.dockerignore` excludes. */
import { createReadStream, type Dirent } from 'node:fs';
import { lstat, readdir, readFile, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import library from '@balena/dockerignore';
import { pack } from 'tar-stream';
import { systemErrorCode } from '../base/errors.ts';

/** The package is CommonJS and exports the function itself; its typings declare a default export. */
const dockerignore = library as unknown as typeof library.default;

/** The Dockerfile's name in the archive. The real one may be inline, ignored, or outside the context. */
export const PACKED_DOCKERFILE = '.swarmd.Dockerfile';

/** The patterns that apply: those beside the Dockerfile (`Dockerfile.dockerignore`), or else the context's. */
export async function readIgnored(directory: string, dockerfile: string | null): Promise<string> {
  const own = dockerfile === null ? [] : [`${dockerfile}.dockerignore`];
  for (const path of [...own, join(directory, '.dockerignore')]) {
    try {
      return (await readFile(path, 'utf8')).replace(/^\uFEFF/, '');
    } catch (error) {
      if (systemErrorCode(error) !== 'ENOENT') throw error;
    }
  }
  return '';
}

type Listed = Pick<Dirent, 'name' | 'isDirectory'>[];
export type Listing = (directory: string) => Listed | Promise<Listed>;

/** The paths to send, relative and sorted, parents first. Links are not followed. */
export async function* contextPaths(
  directory: string,
  ignored: string,
  list: Listing = (path) => readdir(path, { withFileTypes: true }),
): AsyncGenerator<string> {
  const lines = ignored.split(/\r?\n/).map((line) => line.trim());
  const filter = dockerignore({ ignorecase: false }).add(lines);
  const exceptions = lines.flatMap((line) =>
    line.startsWith('!') ? [line.replace(/^!\s*(\.?\/)*/, '')] : [],
  );
  // An excluded directory may be huge or unreadable, so it is entered only if an exception can match in it.
  const mayHaveException = (path: string): boolean =>
    exceptions.some((pattern) => {
      const literal = pattern.replace(/[*?[\\].*$/, '');
      return literal.startsWith(`${path}/`) || (literal !== pattern && `${path}/`.startsWith(literal));
    });
  async function* walk(parent: string): AsyncGenerator<string> {
    const entries = await list(join(directory, parent));
    for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      const path = parent === '' ? entry.name : `${parent}/${entry.name}`;
      const isIgnored = filter.ignores(path);
      if (!isIgnored) yield path;
      if (entry.isDirectory() && (!isIgnored || mayHaveException(path))) yield* walk(path);
    }
  }
  yield* walk('');
}

/** The context as a tar archive. Files belong to root, as in Docker's own client. */
export function packContext(
  directory: string,
  ignored: string,
  dockerfile: string,
): AsyncIterable<Uint8Array> {
  const archive = pack();
  const fill = async (): Promise<void> => {
    archive.entry({ name: PACKED_DOCKERFILE }, dockerfile);
    // The engine removes these two from the context if they are listed here.
    archive.entry({ name: '.dockerignore' }, `.dockerignore\n${PACKED_DOCKERFILE}\n`);
    for await (const name of contextPaths(directory, ignored)) {
      if (name === '.dockerignore' || name === PACKED_DOCKERFILE) continue;
      const path = join(directory, name);
      const stats = await lstat(path);
      const header = { name, mode: stats.mode & 0o7777, mtime: stats.mtime };
      if (stats.isDirectory()) archive.entry({ ...header, type: 'directory' });
      else if (stats.isSymbolicLink())
        archive.entry({ ...header, type: 'symlink', linkname: await readlink(path) });
      else if (stats.isFile()) {
        const file = createReadStream(path).once('error', (error) => archive.destroy(error));
        await pipeline(file, archive.entry({ ...header, size: stats.size }));
      }
    }
    archive.finalize();
  };
  fill().catch((error: unknown) => archive.destroy(error as Error));
  return archive as AsyncIterable<Uint8Array>;
}
