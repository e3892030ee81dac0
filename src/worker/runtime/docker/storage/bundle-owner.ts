/** Gives the files of a new volume to the user of the container that writes there, and later files too (ADR 172). */
import type { BundleEntry } from '../../../../model/stack/bundle.ts';
import { type BundleVolume, RECORD, textEntry } from './bundles.ts';
import { numericUser, type UserIds } from './users.ts';

/** `UID:GID`. A volume without it keeps the owners that its bundles state. */
export const OWNER_RECORD = 'owner';

/**
 * @param prefix where the volume keeps its records.
 * @param writer the container's user; null if that is root, or if the container only reads.
 */
export async function withWriterAsOwner(
  volume: BundleVolume,
  prefix: string,
  entries: readonly BundleEntry[],
  writer: () => Promise<UserIds | null>,
): Promise<readonly BundleEntry[]> {
  let owner = numericUser((await volume.read(prefix + OWNER_RECORD))?.content.toString() ?? '');
  if (owner === null && (await volume.read(prefix + RECORD)) === null) {
    owner = await writer();
    if (owner !== null) await volume.write([textEntry(prefix + OWNER_RECORD, `${owner.uid}:${owner.gid}`)]);
  }
  // A file that has another owner than its directory was given that owner on purpose.
  const usual = entries[0]?.uid;
  return owner === null
    ? entries
    : entries.map((one) => (one.uid === usual && one.uid !== owner.uid ? { ...one, ...owner } : one));
}
