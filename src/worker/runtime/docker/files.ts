/** Paths of a container's secrets and configs, and the tar archive that uploads them to the engine. */
import { normalize } from 'node:path/posix';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { type Entry, tarOf } from '../artifacts/entries.ts';

export interface ArchiveFile {
  /** Absolute path in the container. */
  readonly path: string;
  readonly uid: number;
  readonly gid: number;
  /** Permission bits. */
  readonly mode: number;
  readonly content: Uint8Array;
  /** The directory of secrets and configs that it belongs to. */
  readonly directory?: string;
  /** Makes it a directory with this content. */
  readonly entries?: readonly ArchiveFile[];
  /** Of a live directory: the entries that may change. The others are mount points. */
  readonly live?: readonly ArchiveFile[];
  /** It does not change with the live directory that it lies in. */
  readonly isFixed?: true;
}

export function isExecutable({ mode, entries }: ArchiveFile): boolean {
  return entries === undefined && (mode & 0o111) !== 0;
}

/** A secret's path in the container: `/run/secrets/NAME`, unless the name is absolute. */
export function secretPath(name: string): string {
  return normalize(name.startsWith('/') ? name : `/run/secrets/${name}`);
}

/** A config's path in the container: `/NAME`, unless the name is absolute. */
export function configPath(name: string): string {
  return normalize(name.startsWith('/') ? name : `/${name}`);
}

/** This prefix plus the task id names the volume that holds a task's files when a tmpfs cannot be used. */
export const FILES_VOLUME_PREFIX = 'swarmd-files-';

/** The file as `name`, or the directory with everything in it. Parents come first. */
export function filesBelow(name: string, file: ArchiveFile): ArchiveFile[] {
  const all = new Map([[name, { ...file, path: name }]]);
  for (const entry of file.entries ?? []) {
    const path = name + entry.path.slice(file.path.length);
    for (const { index } of path.matchAll(/\//g)) {
      const parent = path.slice(0, index);
      if (index > name.length) all.getOrInsert(parent, { ...file, path: parent });
    }
    all.set(path, { ...entry, path });
  }
  return [...all.values()];
}

/** A tar archive of the files, with paths relative to the root directory. */
export function tarArchive(files: readonly ArchiveFile[]): Promise<Buffer> {
  const entries = files.map(({ path, uid, gid, mode, content, entries: inner }): Entry => {
    const common = { name: path.slice(1), uid, gid, mode: mode & 0o7777, mtime: new Date(0) };
    if (inner !== undefined) return { ...common, type: 'directory' };
    return {
      ...common,
      type: 'file',
      content: { size: content.byteLength, chunks: Readable.from([content]) },
    };
  });
  return buffer(tarOf(entries));
}
