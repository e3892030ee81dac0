/** Copies a tree with its owners, modes, times, holes, hard links and attributes. */
import {
  chmodSync,
  constants,
  fchmodSync,
  fchownSync,
  ftruncateSync,
  lchownSync,
  linkSync,
  lstatSync,
  mkdirSync,
  readlinkSync,
  readSync,
  symlinkSync,
  writeSync,
} from 'node:fs';
import { cloneContents, copyAttributes, copyTimes, hasAttributes, makeSpecialFile } from './calls.ts';
import { type Entry, opened, pathOf, type Tree } from './walk.ts';

const ZEROS = Buffer.alloc(65_536);

/** `destination` must not exist, and no task may reach it. */
export function copy(tree: Tree, destination: string, clones: boolean): void {
  const root = Buffer.from(destination).toString('latin1');
  const placeOf = ({ names }: Entry): Buffer => pathOf([root, ...names]);
  const linked = new Map<bigint, Buffer>();
  // A directory's metadata comes last: new files would change its time, and inherit its ACL.
  for (const entry of tree({ onLeave: (directory) => copyMetadata(directory, placeOf(directory)) })) {
    const [{ stats }, to] = [entry, placeOf(entry)];
    const twin = linked.get(stats.ino);
    if (stats.isDirectory()) mkdirSync(to, 0o700);
    else if (twin !== undefined) linkSync(twin, to);
    else {
      if (stats.isFile()) copyFile(entry, to, clones);
      else copyOther(entry, to);
      if (stats.nlink > 1n) linked.set(stats.ino, to);
    }
  }
  // A walk skips a root that is missing.
  lstatSync(destination);
}

function copyOther(entry: Entry, to: Buffer): void {
  if (entry.stats.isSymbolicLink()) symlinkSync(readlinkSync(entry.at, 'buffer'), to);
  else makeSpecialFile(entry.stats, to);
  copyMetadata(entry, to);
}

/** Tasks are paused meanwhile, so it sets the metadata through the descriptor, which is faster. */
function copyFile({ at, stats }: Entry, to: Buffer, clones: boolean): void {
  using source = opened(at, constants.O_RDONLY);
  using target = opened(to, constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL);
  (clones ? cloneContents : copyContents)(source.fd, target.fd);
  fchownSync(target.fd, Number(stats.uid), Number(stats.gid));
  if (hasAttributes(source.fd)) copyAttributes(at, to);
  fchmodSync(target.fd, Number(stats.mode & 0o7777n));
  copyTimes(stats, target.fd);
}

function copyContents(fromFd: number, toFd: number): void {
  const block = Buffer.allocUnsafe(ZEROS.length);
  for (let at = 0; ;) {
    const size = readSync(fromFd, block, 0, block.length, at);
    if (size === 0) return ftruncateSync(toFd, at);
    at += block.compare(ZEROS, 0, size, 0, size) === 0 ? size : writeSync(toFd, block, 0, size, at);
  }
}

/** The owner comes first, because changing it clears capabilities and the setuid bit. */
function copyMetadata({ at, stats }: Entry, to: Buffer): void {
  lchownSync(to, Number(stats.uid), Number(stats.gid));
  copyAttributes(at, to);
  if (!stats.isSymbolicLink()) chmodSync(to, Number(stats.mode & 0o7777n));
  copyTimes(stats, to);
}
