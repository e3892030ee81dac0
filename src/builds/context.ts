/** Packs a build context for the engine's API, without the files that `.dockerignore` excludes. */
import { createReadStream, type Dirent } from 'node:fs';
import { lstat, readdir, readFile, readlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { pack } from 'tar-stream';
import { systemErrorCode } from '../base/errors.ts';
import { parseDockerignore, type Verdict } from './dockerignore.ts';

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
  const rules = parseDockerignore(ignored);
  async function* walk(parent: string, above?: Verdict): AsyncGenerator<string> {
    const entries = await list(join(directory, parent));
    for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      const path = parent === '' ? entry.name : `${parent}/${entry.name}`;
      const verdict = rules.judge(path, above);
      if (!verdict.isExcluded) yield path;
      // An excluded directory may be huge or unreadable, so it is entered only if an exception can match in it.
      if (entry.isDirectory() && (!verdict.isExcluded || rules.mayKeepBelow(path)))
        yield* walk(path, verdict);
    }
  }
  yield* walk('');
}

/** An exception in `.dockerignore` can keep a file without its directory, which would then get the node's umask. */
export function withParents(name: string): string[] {
  return name === '.' ? [] : [...withParents(dirname(name)), name];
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
