/** Compares the paths that a project has bound on this node with the files that it is about to send (ADR 157). */
import { constants, lstat, open, opendir } from 'node:fs/promises';
import { join } from 'node:path';
import { SENT_BYTES_MAX, SENT_FILES_MAX } from '../../../model/stack/bundle.ts';
import type { SameTree, TreeQuery } from '../../../model/stack/project.ts';
import { treeDigest } from '../../../model/stack/tree-digest.ts';
import { blobId, checkoutFiles } from '../../volumes/paths/git-index.ts';

/** A path differs if it cannot be read, or has more than a project can send. */
export async function sameTrees(queries: readonly TreeQuery[], signal: AbortSignal): Promise<SameTree[]> {
  const same: SameTree[] = [];
  for (const query of queries) {
    try {
      const { uid, gid } = await lstat(query.path);
      const files = await filesOf(query, signal);
      if (files !== null && (treeDigest(files) === query.digest || (await isCheckedOut(query, files))))
        same.push({ path: query.path, uid, gid });
    } catch {
      signal.throwIfAborted();
    }
  }
  return same;
}

interface TreeFile {
  readonly name: string;
  readonly data: string;
}

/** Whether git has every file, so that no service has written one. They may be of another commit than the query's. */
async function isCheckedOut({ path, names }: TreeQuery, files: readonly TreeFile[]): Promise<boolean> {
  const sent = new Set(names);
  // Someone may have committed a service's files on the node, and not pushed them.
  if (files.length === 0 || !files.every(({ name }) => sent.has(name))) return false;
  const { pushed } = await checkoutFiles(path);
  return files.every(({ name, data }) => pushed.get(name)?.id === blobId(Buffer.from(data, 'latin1')));
}

async function filesOf({ path, skipped }: TreeQuery, signal: AbortSignal): Promise<TreeFile[] | null> {
  const names = [''];
  const files: TreeFile[] = [];
  let bytes = 0;
  for (const name of names) {
    signal.throwIfAborted();
    const stats = await lstat(join(path, name));
    if (stats.isDirectory()) {
      for await (const child of await opendir(join(path, name))) {
        if (child.name !== '.git' && !skipped.includes(join(name, child.name)))
          names.push(join(name, child.name));
        if (names.length > SENT_FILES_MAX) return null;
      }
    } else if (stats.isFile()) {
      bytes += stats.size;
      if (bytes > SENT_BYTES_MAX) return null;
      // A container may have put a link or a pipe in its place by now.
      await using file = await open(join(path, name), constants.O_NOFOLLOW | constants.O_NONBLOCK);
      const { buffer, bytesRead } = await file.read(Buffer.alloc(stats.size + 1));
      files.push({ name, data: buffer.toString('latin1', 0, bytesRead) });
    } else if (name === '') return null;
  }
  return files;
}
