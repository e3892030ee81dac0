/**
 * Where a volume keeps the files and the records of its bundle (ADR 100).
 *
 * `shop_files.media` has `files/logo.svg` and `sent.json`. `shop_bind.media` was empty at first, so services mount its
 * root. It has `logo.svg` and `.swarmd/sent.json`.
 */
import { join } from 'node:path/posix';
import { failedPrecondition } from '../../../../base/errors.ts';
import { BUNDLE_RECORDS, BUNDLE_ROOT } from '../../../../model/stack/bundle.ts';
import { pathInside } from '../../../../model/volumes/directories.ts';
import type { Entry } from '../../artifacts/entries.ts';
import { type BundleVolume, RECORD } from './bundles.ts';

/** Translates a path of the first layout to the second. */
export function flatPath(path: string): string {
  return pathInside(BUNDLE_ROOT, path) ?? join(BUNDLE_RECORDS, path);
}

/** A service that walks its directory must not fail on the records. `incoming/0` is a sent file on its way. */
function flatEntry(entry: Entry): Entry {
  const mode = entry.type === 'directory' ? 0o755 : 0o644;
  return { ...entry, name: flatPath(entry.name), ...(!entry.name.includes('/') && { mode }) };
}

/** Shows a volume of the second layout as one of the first. */
export async function flatVolume(volume: BundleVolume): Promise<BundleVolume> {
  const records = await volume.read(BUNDLE_RECORDS);
  if (records !== null && records.type !== 'directory')
    throw failedPrecondition(
      `cannot update the files of a volume whose ${BUNDLE_RECORDS} is not a directory; rename it`,
    );
  return {
    read: async (path) => {
      if (path === BUNDLE_ROOT) return { type: 'directory', content: Buffer.alloc(0) };
      const file = await volume.read(flatPath(path));
      // The volume is not new: without a record, all its files are those of services.
      return file ?? (path === RECORD ? { type: 'file', content: Buffer.from('[]') } : null);
    },
    write: (entries) => volume.write(entries.map(flatEntry)),
    remove: (path) => volume.remove(flatPath(path)),
  };
}
