/**
 * Unpacks a bundle into its volume, which records what it was given (ADR 100).
 *
 * Invariants:
 * - A file is replaced or removed only if it still has the content that was sent.
 * - Nothing is read, written or removed through a link.
 * - If one file cannot be replaced, none is: the files may be a database, of which two copies must not be mixed.
 */
import { hash } from 'node:crypto';
import { join } from 'node:path/posix';
import { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { errorMessage, invalidArgument } from '../../../../base/errors.ts';
import { tryParseJson } from '../../../../base/json.ts';
import {
  BUNDLE_BYTES_MAX,
  BUNDLE_ROOT,
  type BundleEntry,
  parentsOf,
  SENT_FILES_MAX,
} from '../../../../model/stack/bundle.ts';
import { bundleEntrySchema, type SentFile, sentFilesSchema } from '../../../../model/validation/bundle.ts';
import type { Entry } from '../../artifacts/entries.ts';

/** Beside the root, where no container sees it. */
const RECORD = 'sent.json';
const DIRECTORY = 'directory';

export interface StoredFile {
  /** `other`: a special file, or one that is too large to have been sent. */
  readonly type: Entry['type'] | 'other';
  readonly content: Buffer;
}

export interface BundleVolume {
  read(path: string): Promise<StoredFile | null>;
  write(entries: readonly Entry[]): Promise<void>;
  /** Removes a file or an empty directory. Resolves to whether it could. */
  remove(path: string): Promise<boolean>;
}

export async function readBundle(parts: readonly Uint8Array[]): Promise<BundleEntry[]> {
  try {
    const bytes = await promisify(gunzip)(Buffer.concat(parts), { maxOutputLength: BUNDLE_BYTES_MAX });
    const lines = bytes.toString().split('\n', 2 * SENT_FILES_MAX);
    if (lines.pop() !== '') throw new Error('it is incomplete or has too many files');
    return lines
      .map((line) => bundleEntrySchema.parse(tryParseJson(line)))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  } catch (error) {
    throw invalidArgument(`invalid bundle of files; run "swarmd up" again: ${errorMessage(error)}`);
  }
}

function digestOf({ type, content }: StoredFile): string {
  return type === 'directory' ? DIRECTORY : `${type}:${hash('sha256', content, 'base64')}`;
}

function sentFile({ type, data, mode }: BundleEntry): SentFile {
  return { digest: digestOf({ type, content: Buffer.from(data, 'latin1') }), mode };
}

function fileContent(bytes: Buffer): NonNullable<Entry['content']> {
  return { size: bytes.length, chunks: Readable.from([bytes]) };
}

function archiveEntry({ name, data, isSeed: _isSeed, ...rest }: BundleEntry): Entry {
  const bytes = Buffer.from(data, 'latin1');
  return {
    ...rest,
    name: join(BUNDLE_ROOT, name),
    ...(rest.type === 'file' && { content: fileContent(bytes) }),
    ...(rest.type === 'symlink' && { linkname: bytes.toString() }),
  };
}

function listed(names: readonly string[]): string {
  const more = names.length > 3 ? ` and ${names.length - 3} more` : '';
  return (names.slice(0, 3).join(', ') || 'the file') + more;
}

function conflictText(names: readonly string[]): string {
  return `no file was updated, because ${listed(names)} changed both on the node and in the project. Undo the edit, or delete one of the two copies, then run "swarmd up --force-recreate"`;
}

/** `entries` has parents first. Resolves to warnings. */
export async function unpackBundle(volume: BundleVolume, entries: readonly BundleEntry[]): Promise<string[]> {
  const stored = await volume.read(RECORD);
  const record = new Map(sentFilesSchema.safeParse(tryParseJson(stored?.content.toString() ?? '')).data);
  const found = new Map<string, string | null>();
  const digestAt = async (name: string): Promise<string | null> => {
    if (!found.has(name)) {
      const parent = parentsOf(name).at(-1);
      const isBelowNothing = parent !== undefined && (await digestAt(parent)) !== DIRECTORY;
      const file = isBelowNothing ? null : await volume.read(join(BUNDLE_ROOT, name));
      found.set(name, file && digestOf(file));
    }
    return found.get(name) ?? null;
  };
  const next = new Map(record);
  const writes: BundleEntry[] = [];
  const conflicts = new Set<string>();
  const retyped: string[] = [];
  for (const entry of entries) {
    const { name, isSeed } = entry;
    if (isSeed) next.delete(name);
    if (isSeed && stored !== null) continue;
    const [before, wanted] = [record.get(name), sentFile(entry)];
    if (before?.digest === wanted.digest && before.mode === wanted.mode) continue;
    const now = await digestAt(name);
    // What a service wrote stays its own, also once the project has a copy of it. Without a record, none has run yet.
    const isOfService =
      stored !== null && now === wanted.digest && now !== before?.digest && now !== DIRECTORY;
    if (!isSeed && !isOfService) next.set(name, wanted);
    // A directory keeps the owner and mode that the service gave it.
    if (now === DIRECTORY && wanted.digest === DIRECTORY) continue;
    const obstacle = parentsOf(name).find((one) => (found.get(one) ?? DIRECTORY) !== DIRECTORY);
    if (obstacle !== undefined && !retyped.includes(obstacle)) conflicts.add(obstacle);
    else if (now === null || now === before?.digest) writes.push(entry);
    else if (now !== wanted.digest && before?.digest !== wanted.digest) conflicts.add(name);
    if (now !== null && now === before?.digest && [now, wanted.digest].includes(DIRECTORY))
      retyped.push(name);
  }
  if (conflicts.size > 0) return [conflictText([...conflicts])];
  // What is outside the bundle's directories may belong to a service of another profile.
  const names = new Set(entries.map(({ name }) => name));
  const gone = [...record.keys()].filter(
    (name) => !names.has(name) && parentsOf(name).some((parent) => names.has(parent)),
  );
  const kept = await removeUnchanged(volume, [...gone, ...retyped], record, digestAt);
  if (retyped.some((name) => kept.includes(name))) return [conflictText(retyped)];
  for (const name of gone) next.delete(name);
  const text = Buffer.from(JSON.stringify([...next]));
  if (stored?.content.equals(text) !== true)
    await volume.write([
      ...writes.map(archiveEntry),
      { name: RECORD, type: 'file', mode: 0o600, content: fileContent(text) },
    ]);
  return kept.length === 0 ? [] : [`the node keeps ${listed(kept)}, which the project no longer has`];
}

/** Removes none if a service has changed one. Resolves to those that stay. */
async function removeUnchanged(
  volume: BundleVolume,
  names: readonly string[],
  record: ReadonlyMap<string, SentFile>,
  digestAt: (name: string) => Promise<string | null>,
): Promise<string[]> {
  const present: [name: string, digest: string][] = [];
  for (const name of names.toSorted()) {
    const digest = await digestAt(name);
    if (digest !== null) present.push([name, digest]);
  }
  const isUnchanged = present.every(([name, digest]) => digest === record.get(name)?.digest);
  const kept: string[] = [];
  for (const [name] of present.toReversed()) {
    const isRemoved = isUnchanged && (await volume.remove(join(BUNDLE_ROOT, name)));
    if (!isRemoved) kept.push(name);
  }
  return kept;
}
