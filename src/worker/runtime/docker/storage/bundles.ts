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
import { firstNames } from '../../../../base/counted.ts';
import { errorMessage, failedPrecondition, invalidArgument } from '../../../../base/errors.ts';
import { tryParseJson } from '../../../../base/json.ts';
import {
  BUNDLE_BYTES_MAX,
  BUNDLE_ROOT,
  type BundleEntry,
  parentsOf,
} from '../../../../model/stack/bundle.ts';
import { bundleEntries, type SentFile, sentFilesSchema } from '../../../../model/validation/bundle.ts';
import type { Entry } from '../../artifacts/entries.ts';

/** Beside the root, where no container sees it. */
export const RECORD = 'sent.json';
/** What an update is about to write. It is emptied at the end. */
const JOURNAL = 'writing.json';
/** What was copied once. A commit may later update `data/prices.json`, which a laptop sent as data. */
const SEEDS = 'seeds.json';
export const DIRECTORY = 'directory';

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
  /** Whether a change now could destroy what a container is writing. */
  isBusy?(): Promise<boolean>;
}

export async function readBundle(parts: readonly Uint8Array[]): Promise<BundleEntry[]> {
  try {
    const bytes = await promisify(gunzip)(Buffer.concat(parts), { maxOutputLength: BUNDLE_BYTES_MAX });
    return [...bundleEntries(bytes.toString())].sort((a, b) => (a.name < b.name ? -1 : 1));
  } catch (error) {
    throw invalidArgument(`invalid bundle of files; run "swarmd up" again: ${errorMessage(error)}`);
  }
}

export function storedFileDigest({ type, content }: StoredFile): string {
  return type === 'directory' ? DIRECTORY : `${type}:${hash('sha256', content, 'base64')}`;
}

function sentFile({ type, data, mode }: BundleEntry): SentFile {
  return { digest: storedFileDigest({ type, content: Buffer.from(data, 'latin1') }), mode };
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
  return firstNames(names, 3) || 'the file';
}

function conflictText(names: readonly string[]): string {
  return `no file was updated, because ${listed(names)} changed both on the node and in the project. Undo the edit and deploy again. Or delete the node's copy`;
}

function interruptionText(names: readonly string[]): string {
  return `no file was updated, because ${listed(names)} may be incomplete after an interrupted update. Move the node's copy away`;
}

const BUSY_TEXT =
  'no file was updated, because another container can write to the volume, and swarmd lacks root access to its directory. Run "swarmd compose stop", then "swarmd up"';

function recordIn(file: StoredFile | null): Map<string, SentFile> {
  return new Map(sentFilesSchema.safeParse(tryParseJson(file?.content.toString() ?? '')).data);
}

export function textEntry(name: string, text: string): Entry {
  return { name, type: 'file', mode: 0o600, content: fileContent(Buffer.from(text)) };
}

export function recordEntry(name: string, files: Iterable<[string, unknown]>): Entry {
  return textEntry(name, JSON.stringify([...files]));
}

/** `entries` has parents first. `mounted` are the task's subpaths of the volume. Resolves to warnings. */
export async function unpackBundle(
  volume: BundleVolume,
  entries: readonly BundleEntry[],
  mounted: readonly string[] = [],
  service = 'SERVICE',
): Promise<string[]> {
  const stored = await volume.read(RECORD);
  const record = recordIn(stored);
  const unfinished = recordIn(await volume.read(JOURNAL));
  const seeds = recordIn(await volume.read(SEEDS));
  const found = new Map<string, string | null>();
  const digestAt = async (name: string): Promise<string | null> => {
    if (!found.has(name)) {
      const parent = parentsOf(name).at(-1);
      const isBelowNothing = parent !== undefined && (await digestAt(parent)) !== DIRECTORY;
      const file = isBelowNothing ? null : await volume.read(join(BUNDLE_ROOT, name));
      found.set(name, file && storedFileDigest(file));
    }
    return found.get(name) ?? null;
  };
  // What is mounted and absent would become an empty directory.
  const needed = new Set(mounted.flatMap((path) => [...parentsOf(path), path]));
  const absent = new Set<string>();
  for (const { name } of entries)
    if (needed.has(join(BUNDLE_ROOT, name)) && (await digestAt(name)) === null) absent.add(name);
  const giveUp = (text: string): string[] => {
    if (absent.size > 0) throw failedPrecondition(text);
    return [text];
  };
  const refuse = (names: readonly string[]): string[] => {
    const cut = names.filter((name) => unfinished.has(name));
    const text = cut.length > 0 ? interruptionText(cut) : conflictText(names);
    // Not `up`, which would replace the commit of a followed stack with somebody's checkout.
    return giveUp(`${text}, then run "swarmd service update --force ${service}"`);
  };
  const known = new Map([...seeds, ...record]);
  const next = new Map(record);
  const writes: BundleEntry[] = [];
  const conflicts = new Set<string>();
  const retyped: string[] = [];
  for (const entry of entries) {
    const { name, isSeed } = entry;
    const before = (isSeed ? record : known).get(name);
    if (before !== undefined) {
      (isSeed ? next : seeds).delete(name);
      (isSeed ? seeds : next).set(name, before);
    }
    const isSettled = stored !== null && !unfinished.has(name);
    if (isSeed && isSettled && ![...parentsOf(name), name].some((one) => absent.has(one))) continue;
    const wanted = sentFile(entry);
    const isUnedited = isSettled && before?.digest === wanted.digest;
    if (isUnedited && before.mode === wanted.mode) continue;
    const now = await digestAt(name);
    // What a service wrote stays its own, also once the project has a copy of it. Without a record, none has run yet.
    const isOfService = isSettled && now === wanted.digest && now !== before?.digest && now !== DIRECTORY;
    if (!isSeed && !isOfService) next.set(name, wanted);
    // A directory keeps the owner and mode that the service gave it.
    if (now === DIRECTORY && wanted.digest === DIRECTORY) continue;
    const obstacle = parentsOf(name).find((one) => (found.get(one) ?? DIRECTORY) !== DIRECTORY);
    if (obstacle !== undefined && !retyped.includes(obstacle)) conflicts.add(obstacle);
    else if (now === null || now === before?.digest) writes.push(entry);
    else if (now !== wanted.digest && !isUnedited) conflicts.add(name);
    if (now !== null && now === before?.digest && [now, wanted.digest].includes(DIRECTORY))
      retyped.push(name);
  }
  if (conflicts.size > 0) return refuse([...conflicts]);
  // What is outside the bundle's directories may belong to a service of another profile.
  const names = new Set(entries.map(({ name }) => name));
  const gone = [...record.keys()].filter(
    (name) => !names.has(name) && parentsOf(name).some((parent) => names.has(parent)),
  );
  if (stored !== null && writes.length + gone.length > 0 && (await volume.isBusy?.()))
    return giveUp(BUSY_TEXT);
  const kept = await removeUnchanged(volume, [...gone, ...retyped], known, digestAt);
  if (retyped.some((name) => kept.includes(name))) return refuse(retyped);
  for (const name of gone) next.delete(name);
  for (const one of writes) if (one.isSeed) seeds.set(one.name, sentFile(one));
  const journal = writes.map((one): [string, SentFile] => [one.name, sentFile(one)]);
  if (writes.length + unfinished.size > 0 || stored?.content.toString() !== JSON.stringify([...next]))
    await volume.write([
      recordEntry(JOURNAL, new Map([...unfinished, ...journal])),
      ...writes.map(archiveEntry),
      recordEntry(SEEDS, seeds),
      recordEntry(RECORD, next),
      recordEntry(JOURNAL, []),
    ]);
  return [
    ...(kept.length === 0 ? [] : [`the node keeps ${listed(kept)}, which the project no longer has`]),
    ...unrestoredSeeds(entries, record, seeds),
  ];
}

/** A rollback from a commit to a laptop's `./data` turns committed files into data, which stays. */
function unrestoredSeeds(
  entries: readonly BundleEntry[],
  record: ReadonlyMap<string, SentFile>,
  seeds: ReadonlyMap<string, SentFile>,
): string[] {
  const turned = new Set(entries.flatMap(({ name, isSeed }) => (isSeed && record.has(name) ? name : [])));
  const names = entries
    .filter(({ name, type }) => type !== 'directory' && parentsOf(name).some((one) => turned.has(one)))
    .filter((one) => seeds.get(one.name)?.digest !== sentFile(one).digest)
    .map(({ name }) => name);
  if (names.length === 0) return [];
  return [
    `the node did not update ${listed(names)}, which this version treats as data; use "swarmd compose cp"`,
  ];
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
