/**
 * Gives the files of a new volume to the first user other than root that writes there, and later files too (ADR 172).
 * Invariant: a volume that got files without an owner's record keeps the owners that its bundles state.
 */
import type { BundleEntry } from '../../../../model/stack/bundle.ts';
import { type BundleVolume, RECORD, textEntry } from './bundles.ts';
import { numericUser, type UserIds } from './users.ts';

/** `UID:GID`, or empty while only root and readers have used the volume. */
const OWNER_RECORD = 'owner';

export interface OwnerFacts {
  /** Null for a volume that has no records, and gets none now. */
  readonly records: { readonly volume: BundleVolume; readonly prefix: string } | null;
  /** What `markIfNew` says of a volume that containers mount whole; null for any other. */
  readonly holder: UserIds | 'new' | null;
  /** The container's user; null if that is root, or if the container only reads. */
  writer(): Promise<UserIds | null>;
  /** Changes the owner of what is at the entry's place, if it still has the entry's. */
  give(entry: BundleEntry, owner: UserIds): Promise<void>;
}

/** Resolves to the entries with the owners that they get in this volume. */
export async function withWriterAsOwner(
  entries: readonly BundleEntry[],
  facts: OwnerFacts,
): Promise<readonly BundleEntry[]> {
  const { records, holder } = facts;
  const read = async (name: string): Promise<string | undefined> =>
    (await records?.volume.read(records.prefix + name))?.content.toString();
  const recorded = await read(OWNER_RECORD);
  if (recorded === undefined && (await read(RECORD)) !== undefined) return entries;
  const owner =
    numericUser(recorded ?? '') ?? (holder === null || holder === 'new' ? await facts.writer() : holder);
  // A file that has another owner than its directory was given that owner on purpose.
  const changed = new Set(entries.filter(({ uid }) => owner && uid === entries[0]?.uid && uid !== owner.uid));
  // The record comes last, so the next task completes an interrupted change.
  if (owner !== null && (recorded === '' || (recorded === undefined && holder === 'new')))
    for (const one of changed) await facts.give(one, owner);
  const text = owner === null ? '' : `${owner.uid}:${owner.gid}`;
  if (text !== recorded) await records?.volume.write([textEntry(records.prefix + OWNER_RECORD, text)]);
  return entries.map((one) => (changed.has(one) ? { ...one, ...owner } : one));
}
