/** What the thread can do with a tree. The functions that request a job say what it is for. */
import { createHash } from 'node:crypto';
import {
  closeSync,
  constants,
  openSync,
  readlinkSync,
  readSync,
  rmdirSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { type Ages, ALL_IN_GIT } from '../../../model/volumes/objects.ts';
import { type IndexedFiles, isUnwritten } from '../paths/git-index.ts';
import { syncFileSystemOf, touchAccessTime } from './calls.ts';
import { copy } from './copy.ts';
import { isGone, opened, pathOf, type Tree } from './walk.ts';

/** A line of a listing, as JSON. `path` has NUL between its names, so that lines are sorted by it. */
export type Listed = readonly [path: string, sizeAndMtime: string, inodeAndCtime: string];

const BLOCK_BYTES = 512n;
/** The root of every btrfs subvolume has this inode number. */
const SUBVOLUME_INODE = 256n;
const LINES_PER_WRITE = 1_000;

function ifPresent(change: (at: Buffer) => void, at: Buffer): void {
  try {
    change(at);
  } catch (error) {
    if (!isGone(error)) throw error;
  }
}

function within(fromMs: number, toMs: number): (ns: bigint) => boolean {
  const [from, to] = [BigInt(Math.round(fromMs)) * 1_000_000n, BigInt(Math.round(toMs)) * 1_000_000n];
  return (ns) => ns > from && ns <= to;
}

export const jobs = {
  copy,

  remove(tree: Tree): void {
    for (const { at, stats } of tree({ onLeave: (directory) => ifPresent(rmdirSync, directory.at) }))
      if (!stats.isDirectory()) ifPresent(unlinkSync, at);
  },

  sync(_tree: Tree, path: string): void {
    const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    using _file = { [Symbol.dispose]: () => closeSync(fd) };
    syncFileSystemOf(fd);
  },

  measure(tree: Tree): number {
    const linked = new Set<bigint>();
    let blocks = 0n;
    for (const { stats } of tree({ isLenient: true })) {
      if (!linked.has(stats.ino)) blocks += stats.blocks;
      if (stats.nlink > 1n && !stats.isDirectory()) linked.add(stats.ino);
    }
    return Number(blocks * BLOCK_BYTES);
  },

  date(tree: Tree, depthMax: number, skipped?: IndexedFiles): Ages {
    const ages = { count: 0, oldestAt: Infinity, newestAt: 0 };
    for (const { names, stats } of tree({ depthMax, isLenient: true })) {
      if (!stats.isFile() || skipped?.has(pathOf(names).toString())) continue;
      ages.count++;
      ages.oldestAt = Math.min(ages.oldestAt, Number(stats.birthtimeMs));
      ages.newestAt = Math.max(ages.newestAt, Number(stats.birthtimeMs));
    }
    return { ...ages, oldestAt: Math.min(ages.oldestAt, ages.newestAt) };
  },

  digest(tree: Tree, inGit: IndexedFiles, entriesMax: number, bytesMax: number): string | undefined {
    const hash = createHash('sha256');
    let [entries, bytes] = [0, 0];
    try {
      for (const { at, names, stats } of tree()) {
        if (stats.isDirectory() || isUnwritten(inGit, pathOf(names).toString(), stats)) continue;
        const size = stats.isFile() ? Number(stats.size) : 0;
        if (++entries > entriesMax || (bytes += size) > bytesMax) return undefined;
        hash.update(JSON.stringify([names, size, stats.isSymbolicLink() && readlinkSync(at)]));
        if (size === 0) continue;
        using file = opened(at, constants.O_RDONLY);
        const content = Buffer.alloc(size);
        hash.update(content.subarray(0, readSync(file.fd, content)));
      }
    } catch {
      // The capture reports what cannot be read.
      return undefined;
    }
    return entries === 0 ? ALL_IN_GIT : hash.digest('hex');
  },

  findSubvolume(tree: Tree): string | undefined {
    const found = tree({ isLenient: true }).find(
      ({ names, stats }) => names.length > 0 && stats.isDirectory() && stats.ino === SUBVOLUME_INODE,
    );
    return found && pathOf(found.names).toString();
  },

  touchModified(tree: Tree, fromMs: number, toMs: number): void {
    const isInPeriod = within(fromMs, toMs);
    for (const { at, stats } of tree())
      if (stats.isFile() && isInPeriod(stats.mtimeNs)) ifPresent(touchAccessTime, at);
  },

  findWritten(tree: Tree, fromMs: number, toMs: number, listing: string | null): boolean {
    const isInPeriod = within(fromMs, toMs);
    using file =
      listing === null ? null : opened(listing, constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC);
    const lines: string[] = [];
    for (const { names, stats } of tree()) {
      if (isInPeriod(stats.ctimeNs) && !stats.isFIFO()) return true;
      if (file === null || !stats.isFile()) continue;
      const { size, mtimeNs, ino, ctimeNs } = stats;
      const listed: Listed = [names.join('\0'), `${size}:${mtimeNs}`, `${ino}:${ctimeNs}`];
      lines.push(`${JSON.stringify(listed)}\n`);
      if (lines.length === LINES_PER_WRITE) writeFileSync(file.fd, lines.splice(0).join(''));
    }
    if (file !== null) writeFileSync(file.fd, lines.join(''));
    return false;
  },

  removeShared(tree: Tree): void {
    // When the walk reaches a file's last name, the others are gone.
    const linked = new Set<bigint>();
    for (const { at, stats } of tree()) {
      if (stats.isFile() && stats.nlink > 1n) linked.add(stats.ino);
      if (linked.has(stats.ino)) unlinkSync(at);
    }
  },

  removeSparse(tree: Tree): void {
    for (const { at, stats } of tree())
      if (stats.isFile() && stats.blocks * BLOCK_BYTES < stats.size) unlinkSync(at);
  },
} as const;
