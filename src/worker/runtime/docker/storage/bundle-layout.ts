/**
 * Where a volume keeps the files and the records of its bundle (ADR 100).
 *
 * `shop_files.media` has `files/logo.svg` and `sent.json`. `shop_bind.media` was empty at first, so services mount its
 * root. It has `logo.svg` and `.swarmd/sent.json`. It has no records before its first file, since databases refuse a
 * new directory with anything in it.
 */
import { join } from 'node:path/posix';
import { failedPrecondition } from '../../../../base/errors.ts';
import type { Mount } from '../../../../model/spec.ts';
import { BUNDLE_RECORDS, BUNDLE_ROOT, type BundleEntry, parentsOf } from '../../../../model/stack/bundle.ts';
import { isBindName, pathInside } from '../../../../model/volumes/directories.ts';
import { type BundleVolume, RECORD } from './bundles.ts';

/** Translates a path of the first layout to the second. */
export function flatPath(path: string): string {
  return pathInside(BUNDLE_ROOT, path) ?? join(BUNDLE_RECORDS, path);
}

export function showsRecords({ type, source = '', volume }: Mount): boolean {
  return type === 'volume' && isBindName(source) && volume?.subpath === undefined;
}

/**
 * An empty directory over the records, which a web server would otherwise serve with the files that commits
 * have removed. It is writable, so that `chown -R` succeeds.
 */
export function recordsCover({ target, readOnly }: Mount): Mount {
  const tmpfs = { sizeBytes: 4096, mode: 0o755 };
  return { type: 'tmpfs', target: join(target, BUNDLE_RECORDS), readOnly, tmpfs };
}

/** Shows a volume of the second layout as one of the first. */
export async function flatVolume(volume: BundleVolume): Promise<BundleVolume> {
  const records = await volume.read(BUNDLE_RECORDS);
  if (records !== null && records.type !== 'directory')
    throw failedPrecondition(
      `cannot update the files of a volume whose ${BUNDLE_RECORDS} is not a directory; rename it`,
    );
  // The engine cannot create the cover's mount point in a read-only mount.
  if (records === null) await volume.write([{ name: BUNDLE_RECORDS, type: 'directory', mode: 0o755 }]);
  return {
    read: async (path) => {
      if (path === BUNDLE_ROOT) return { type: 'directory', content: Buffer.alloc(0) };
      const file = await volume.read(flatPath(path));
      // The volume is not new: without a record, all its files are those of services.
      return file ?? (path === RECORD ? { type: 'file', content: Buffer.from('[]') } : null);
    },
    write: (entries) => volume.write(entries.map((one) => ({ ...one, name: flatPath(one.name) }))),
    remove: (path) => volume.remove(flatPath(path)),
  };
}

/** Whether a volume of the second layout has records once it has the entries. */
export async function needsRecords(volume: BundleVolume, entries: readonly BundleEntry[]): Promise<boolean> {
  return entries.some(({ type }) => type !== 'directory') || (await volume.read(BUNDLE_RECORDS)) !== null;
}

/** Creates the missing directories in a volume without records, and none below a link or a file. */
export async function createDirectories(
  volume: BundleVolume,
  entries: readonly BundleEntry[],
): Promise<void> {
  const types = new Map<string, string | null>([['', 'directory']]);
  for (const name of new Set(entries.flatMap((one) => [...parentsOf(one.name), one.name]))) {
    if (name === '') continue;
    const parent = types.get(parentsOf(name).at(-1) ?? '');
    if (parent === null) types.set(name, null);
    else if (parent === 'directory') types.set(name, (await volume.read(name))?.type ?? null);
  }
  const missing = entries.filter(({ name }) => types.get(name) === null);
  if (missing.length > 0)
    await volume.write(missing.map(({ name, type, mode, uid, gid }) => ({ name, type, mode, uid, gid })));
}
