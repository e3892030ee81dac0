/**
 * Unpacks a build context.
 * Invariant: links are created after all files and directories, so nothing is written through a link.
 */
import { chmod, mkdir, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { SwarmdError } from '../../base/errors.ts';
import { tarEntries } from '../../worker/runtime/artifacts/entries.ts';

/** Files get the current time: BuildKit takes a file with the size and time of the last build for unchanged. */
export async function unpackContext(archive: AsyncIterable<Uint8Array>, root: string): Promise<void> {
  const directories = new Set([dirname(root)]);
  const create = async (path: string): Promise<void> => {
    if (directories.has(path)) return;
    await create(dirname(path));
    await mkdir(path);
    // The daemon's umask must not reach the image.
    await chmod(path, 0o755);
    directories.add(path);
  };
  await create(root);
  const links = new Map<string, string>();
  for await (const { name, type, mode, linkname = '', content } of tarEntries(archive)) {
    if (name.split('/').some((part) => ['', '.', '..'].includes(part)))
      throw new SwarmdError('COMPOSE', `invalid path in the context: ${name}`);
    const path = join(root, name);
    await create(type === 'directory' ? path : dirname(path));
    if (type === 'symlink') links.set(path, linkname);
    if (content === undefined) continue;
    await writeFile(path, content.chunks, { flag: 'wx' });
    await chmod(path, mode & 0o777);
  }
  for (const [path, target] of links) await symlink(target, path);
}
