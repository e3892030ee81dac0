/**
 * Reads what git has checked out in a directory, from the index (gitformat-index(5)). The daemon does not run git
 * there, because the checkout's settings can make git run commands.
 */
import { hash } from 'node:crypto';
import type { BigIntStats } from 'node:fs';
import { lstat, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pathInside } from '../../../model/volumes/directories.ts';

const INDEX_BYTES_MAX = 2 ** 25;
const HEADER_BYTES = 12;
/** Offsets in an entry. */
const [MTIME_AT, SIZE_AT, ID_AT, FLAGS_AT, NAME_AT] = [8, 36, 40, 60, 62];
const HAS_MORE_FLAGS = 0x4000;

export interface IndexedFile {
  readonly id: string;
  /** The file's size and time of modification when git last read or wrote it. */
  readonly size: number;
  readonly mtimeNs: bigint;
}

/** By their paths from the directory. */
export type IndexedFiles = ReadonlyMap<string, IndexedFile>;

/** The id that git gives a file's content. */
export function blobId(content: Buffer): string {
  return hash('sha1', Buffer.concat([Buffer.from(`blob ${content.length}\0`), content]));
}

/** Whether git has the file as it is now. `name` is its path from the directory. */
export function isUnwritten(files: IndexedFiles, name: string, { size, mtimeNs }: BigIntStats): boolean {
  const known = files.get(name);
  return known?.mtimeNs === mtimeNs && known.size === Number(size);
}

export interface CheckoutFiles {
  readonly tracked: IndexedFiles;
  /** The same, but none if the checkout has work of its own, which may be a service's. */
  readonly pushed: IndexedFiles;
}

export const NO_CHECKOUT: CheckoutFiles = { tracked: new Map(), pushed: new Map() };

/** The files below `directory`. There are none if the index cannot be read, or has another format than the default. */
export async function checkoutFiles(directory: string): Promise<CheckoutFiles> {
  try {
    const checkout = await checkoutAround(directory);
    if (checkout === null) return NO_CHECKOUT;
    const { root, index } = checkout;
    const below = pathInside(root, directory);
    const tracked = new Map(entriesOf(index, below ? `${below}/` : ''));
    const isShared = tracked.size > 0 && isCommitted(index) && (await isPushed(join(root, '.git')));
    return { tracked, pushed: isShared ? tracked : NO_CHECKOUT.pushed };
  } catch {
    return NO_CHECKOUT;
  }
}

interface Checkout {
  readonly root: string;
  readonly index: Buffer;
}

async function checkoutAround(directory: string): Promise<Checkout | null> {
  for (let root = directory; root !== dirname(root); root = dirname(root)) {
    const path = join(root, '.git/index');
    const stats = await lstat(path).catch(() => undefined);
    if (stats === undefined) continue;
    return stats.isFile() && stats.size <= INDEX_BYTES_MAX ? { root, index: await readFile(path) } : null;
  }
  return null;
}

/** The extension TREE starts with the root's number of entries, which `git add` sets to -1 until the next commit. */
function isCommitted(index: Buffer): boolean {
  return /TREE.{4}\0\d/s.test(index.toString('latin1'));
}

/** Whether the branch is at the same commit as its namesake at `origin`. */
async function isPushed(gitDirectory: string): Promise<boolean> {
  const textOf = async (name: string): Promise<string> => {
    const path = join(gitDirectory, name);
    const stats = await lstat(path).catch(() => undefined);
    return stats?.isFile() && stats.size <= INDEX_BYTES_MAX ? await readFile(path, 'utf8') : '';
  };
  const packed = (await textOf('packed-refs')).split('\n').map((line) => line.split(' '));
  const commitOf = async (ref: string): Promise<string | undefined> =>
    (await textOf(ref)).trim() || packed.find(([, name]) => name === ref)?.[0];
  const branch = /^ref: refs\/heads\/(.+)/.exec(await textOf('HEAD'))?.[1];
  const own = branch && (await commitOf(`refs/heads/${branch}`));
  return own !== undefined && own === (await commitOf(`refs/remotes/origin/${branch}`));
}

/** Those whose names start with `prefix`, without it. */
function* entriesOf(index: Buffer, prefix: string): Generator<readonly [name: string, file: IndexedFile]> {
  if (index.toString('latin1', 0, 4) !== 'DIRC' || ![2, 3].includes(index.readUInt32BE(4))) return;
  for (let left = index.readUInt32BE(8), at = HEADER_BYTES; left > 0; left--) {
    const start = at + NAME_AT + (index.readUInt16BE(at + FLAGS_AT) & HAS_MORE_FLAGS ? 2 : 0);
    const end = index.indexOf(0, start);
    if (end < 0) return;
    const name = index.toString('utf8', start, end);
    if (name.startsWith(prefix)) yield [name.slice(prefix.length), fileAt(index, at)];
    // Null bytes fill the entry up to a multiple of eight.
    at += (end - at + 8) & ~7;
  }
}

function fileAt(index: Buffer, at: number): IndexedFile {
  const numberAt = (offset: number): number => index.readUInt32BE(at + offset);
  const mtimeNs = BigInt(numberAt(MTIME_AT)) * 1_000_000_000n + BigInt(numberAt(MTIME_AT + 4));
  return { id: index.toString('hex', at + ID_AT, at + FLAGS_AT), size: numberAt(SIZE_AT), mtimeNs };
}
