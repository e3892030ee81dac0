/** Paths of a container's secrets and configs, and the tar archive that uploads them to the engine. */
import { constants } from 'node:fs';
import { normalize } from 'node:path/posix';
import { buffer } from 'node:stream/consumers';

export interface ArchiveFile {
  /** Absolute path in the container. */
  readonly path: string;
  readonly uid: number;
  readonly gid: number;
  /** Permission bits. */
  readonly mode: number;
  readonly content: Uint8Array;
}

export function isExecutable({ mode }: ArchiveFile): boolean {
  return (mode & 0o111) !== 0;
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

/** Largest uid or gid that tar-stream writes into a ustar header. It clamps larger ones, so those go in a PAX record. */
const USTAR_ID_MAX = 0o777777;

/** A tar archive of the files, with paths relative to the root directory. Loads tar-stream on first use. */
export async function tarArchive(files: readonly ArchiveFile[]): Promise<Buffer> {
  const { pack } = await import('tar-stream');
  const archive = pack();
  for (const { path, uid, gid, mode, content } of files) {
    const header = {
      name: path.slice(1),
      uid,
      gid,
      // Without the type bit, tar-stream would replace a mode of 0 by 0644.
      mode: constants.S_IFREG | (mode & 0o7777),
      mtime: new Date(0),
      ...(Math.max(uid, gid) > USTAR_ID_MAX ? { pax: { uid, gid } } : {}),
    };
    archive.entry(header, Buffer.from(content));
  }
  archive.finalize();
  return buffer(archive);
}
