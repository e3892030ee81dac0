/**
 * Switches the files of a mounted directory at once, in the layout that programs know from Kubernetes (ADR 121):
 * `NAME` links to `..data/NAME`, and `..data` to a directory with one version of all files.
 *
 * Invariants:
 * - Containers have the directory read-only, so only this code changes it.
 * - Every step can be repeated, so the next call completes one that a crash has ended.
 * - A mount point stays a real file or directory, as do the directories that lead to it.
 */
import { randomInt } from 'node:crypto';
import { lstat, readdir, readFile, readlink, rename, rm, symlink } from 'node:fs/promises';
import { join, relative } from 'node:path/posix';
import { type ArchiveFile, filesBelow } from '../files.ts';
import { writeEntry } from '../secrets.ts';

const DATA = '..data';
const NEXT_LINK = '..data_tmp';

/** Makes `place`, where this process finds `directory`, show the directory's live files. */
export async function rewriteDirectory(place: string, directory: ArchiveFile, nowMs: number): Promise<void> {
  const { entries = [], live: files = [] } = directory;
  const nameOf = ({ path }: ArchiveFile): string => relative(directory.path, path);
  const content = filesBelow('', { ...directory, entries: files });
  let version = await readlink(join(place, DATA)).catch(() => null);
  if (version === null || !(await holds(join(place, version), content))) {
    const time = new Date(nowMs).toISOString().slice(0, 19).replaceAll(/\D/g, '_');
    version = `..${time}.${randomInt(1e9, 1e10)}`;
    for (const file of content) await writeEntry(join(place, version, file.path), file);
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

/** Whether the directory has just these entries, of which it is the first. */
async function holds(path: string, entries: readonly ArchiveFile[]): Promise<boolean> {
  if ((await readdir(path, { recursive: true })).length !== entries.length - 1) return false;
  for (const file of entries) {
    const found = await lstat(join(path, file.path)).catch(() => null);
    if (found?.uid !== file.uid || found.gid !== file.gid || (found.mode & 0o7777) !== file.mode)
      return false;
    if (found.isDirectory() !== (file.entries !== undefined)) return false;
    if (found.isFile() && !(await readFile(join(path, file.path))).equals(file.content)) return false;
  }
  return true;
}
