/**
 * Switches the files of a mounted directory at once, in the layout that programs know from Kubernetes (ADR 121):
 * `NAME` links to `..data/NAME`, and `..data` to a directory with one version of all files.
 *
 * Invariants:
 * - Containers have the directory read-only, so only this code changes it.
 * - Every step can be repeated, so the next call completes one that a crash has ended.
 * - A mount point stays a real file or directory, as do the directories that lead to it.
 */
import { createHash } from 'node:crypto';
import { lstat, readdir, readlink, rename, rm, symlink } from 'node:fs/promises';
import { join, relative } from 'node:path/posix';
import { type ArchiveFile, filesBelow } from '../files.ts';
import { writeEntry } from '../secrets.ts';

const DATA = '..data';
const NEXT_LINK = '..data_tmp';

/** Makes `place`, where this process finds `directory`, show the directory's live files. */
export async function rewriteDirectory(place: string, directory: ArchiveFile, nowMs: number): Promise<void> {
  const { entries = [], live: files = [] } = directory;
  const nameOf = ({ path }: ArchiveFile): string => relative(directory.path, path);
  const digest = digestOf(files);
  let version = await readlink(join(place, DATA)).catch(() => '');
  if (!version.endsWith(digest)) {
    version = `..${new Date(nowMs).toISOString().slice(0, 19).replaceAll(/\D/g, '_')}.${digest}`;
    await rm(join(place, version), { recursive: true, force: true });
    for (const file of filesBelow(`/${version}`, { ...directory, entries: files }))
      await writeEntry(join(place, file.path), file);
    await link(place, DATA, version);
  }
  const own = new Set(files.map(nameOf));
  const mountPoints = entries.map(nameOf).filter((name) => !own.has(name));
  const leadsToMount = (name: string): boolean => mountPoints.some((one) => one.startsWith(`${name}/`));
  const links = new Set<string>();
  for (const name of own) {
    let path = '';
    for (const part of name.split('/')) {
      path = join(path, part);
      if (!leadsToMount(path)) break;
    }
    links.add(path);
  }
  for (const name of links) {
    const target = `${'../'.repeat(name.split('/').length - 1)}${DATA}/${name}`;
    const found = await lstat(join(place, name)).catch(() => null);
    if (found?.isSymbolicLink() === true) continue;
    if (found?.isDirectory() === true) await rm(join(place, name), { recursive: true });
    await link(place, name, target);
  }
  const kept = new Set([DATA, version, ...links, ...mountPoints]);
  const removeOthers = async (parent: string): Promise<void> => {
    for (const child of await readdir(join(place, parent))) {
      const name = join(parent, child);
      if (kept.has(name)) continue;
      if (leadsToMount(name)) await removeOthers(name);
      else await rm(join(place, name), { recursive: true, force: true });
    }
  };
  await removeOthers('');
}

async function link(place: string, name: string, target: string): Promise<void> {
  await rm(join(place, NEXT_LINK), { force: true });
  await symlink(target, join(place, NEXT_LINK));
  await rename(join(place, NEXT_LINK), join(place, name));
}

/** In decimal digits, like the fraction of a second in Kubernetes' names. */
function digestOf(files: readonly ArchiveFile[]): string {
  const digest = createHash('sha256');
  for (const { path, uid, gid, mode, content } of files.toSorted((a, b) => (a.path < b.path ? -1 : 1)))
    digest.update(JSON.stringify([path, uid, gid, mode, content.length])).update(content);
  return String(digest.digest().readBigUInt64BE()).padStart(20, '0');
}
