/**
 * Updates the volume of a bundle while containers may write to it (ADR 100).
 *
 * Invariants:
 * - A file leaves its place only by a rename into `replaced`, and takes one only by a link, which overwrites nothing.
 * - A replaced file is deleted only if it is unchanged after all containers that could have it open have ended.
 * - Its name has the digest that was compared, so a crash forgets nothing.
 */
import { hash, randomBytes } from 'node:crypto';
import { access, constants, link, open, readdir, readFile, readlink, rename, rmdir } from 'node:fs/promises';
import { join } from 'node:path/posix';
import { failedPrecondition, systemErrorCode } from '../../../../base/errors.ts';
import { tryParseJson } from '../../../../base/json.ts';
import { BUNDLE_ROOT, parentsOf, SENT_BYTES_MAX } from '../../../../model/stack/bundle.ts';
import { writersSchema } from '../../../../model/validation/bundle.ts';
import type { Entry } from '../../artifacts/entries.ts';
import { flatPath } from './bundle-layout.ts';
import {
  type BundleVolume,
  DIRECTORY,
  RECORD,
  recordEntry,
  type StoredFile,
  storedFileDigest,
} from './bundles.ts';
import { atPath, O_PATH, openBeneath, removeBeneath } from './host-mounts.ts';

/** Holds `UPDATE-INDEX-DIGEST-NAME` for each file. */
const REPLACED = 'replaced';
const INCOMING = 'incoming';
/** For each update, the containers that may have its replaced files open. */
const WRITERS = 'writers.json';
const ATTEMPTS_MAX = 100;
const NAME_LENGTH_MAX = 150;

interface VolumeDirectory {
  readonly root: string;
  /** Whether services mount the root itself; see `bundle-layout.ts`. */
  readonly isFlat: boolean;
}

function locate({ root, isFlat }: VolumeDirectory, path: string): [root: string, subpath: string] {
  return [root, isFlat ? flatPath(path) : path];
}

const shortDigest = (digest = ''): string => hash('sha256', digest).slice(0, 24);
const isSent = ({ name }: Entry): boolean => name.split('/')[0] === BUNDLE_ROOT;

/** Resolves to false if `work` fails with one of `codes`. */
function succeeds(work: Promise<unknown>, ...codes: string[]): Promise<boolean> {
  return work.then(
    () => true,
    (error: unknown) =>
      codes.includes(systemErrorCode(error) ?? '') ? false : Promise.reject(error as Error),
  );
}

/** Whether the volume at `directory` has been in use, and this process can move them. */
export function canKeepReplaced(directory: string, isFlat: boolean): Promise<boolean> {
  return access(isFlat ? directory : join(directory, RECORD), constants.W_OK).then(
    () => process.getuid?.() === 0,
    () => false,
  );
}

/** Runs `update` on a view of `volume` that destroys no file. `writers` lists the containers that can write to it now. */
export async function keepingReplaced<T>(
  volume: BundleVolume,
  root: string,
  writers: () => Promise<string[]>,
  update: (volume: BundleVolume) => Promise<T>,
  isFlat = false,
): Promise<T> {
  const directory = { root, isFlat };
  const result = await update(new KeepingVolume(volume, directory));
  for (const name of await namesIn(directory, INCOMING))
    await removeBeneath(...locate(directory, join(INCOMING, name)));
  const replaced = await namesIn(directory, REPLACED);
  if (replaced.length === 0) return result;
  const record = (await readBeneath(directory, WRITERS))?.content.toString() ?? '';
  const earlier = new Map(writersSchema.safeParse(tryParseJson(record)).data);
  const now = await writers();
  const next = new Map<string, string[]>();
  for (const [id, names] of Map.groupBy(replaced, (name) => name.split('-')[0] ?? '')) {
    const left = (earlier.get(id) ?? now).filter((one) => now.includes(one));
    next.set(id, left);
    for (const name of left.length === 0 ? names : [])
      if (!(await isChanged(directory, name)))
        await removeBeneath(...locate(directory, join(REPLACED, name)));
  }
  await volume.write([recordEntry(WRITERS, next)]);
  return result;
}

/** The paths on this node of the replaced files that a service wrote after they were compared. */
export async function lateWrites(root: string, isFlat = false): Promise<string[]> {
  const directory = { root, isFlat };
  const paths: string[] = [];
  for (const name of await namesIn(directory, REPLACED))
    if (await isChanged(directory, name)) paths.push(join(...locate(directory, join(REPLACED, name))));
  return paths;
}

async function isChanged(directory: VolumeDirectory, name: string): Promise<boolean> {
  const file = await readBeneath(directory, join(REPLACED, name));
  return file !== null && shortDigest(storedFileDigest(file)) !== name.split('-')[2];
}

async function namesIn(directory: VolumeDirectory, subpath: string): Promise<string[]> {
  try {
    await using handle = await openBeneath(...locate(directory, subpath));
    return await readdir(`/proc/self/fd/${handle.fd}`);
  } catch {
    return [];
  }
}

/** What cannot be read has the type `other`. */
function readBeneath(directory: VolumeDirectory, subpath: string): Promise<StoredFile | null> {
  const other: StoredFile = { type: 'other', content: Buffer.alloc(0) };
  return atPath(...locate(directory, subpath), async (path): Promise<StoredFile> => {
    await using handle = await open(path, O_PATH | constants.O_NOFOLLOW);
    const stats = await handle.stat();
    if (stats.isSymbolicLink()) return { type: 'symlink', content: await readlink(path, 'buffer') };
    if (!stats.isFile() || stats.size > SENT_BYTES_MAX) return other;
    return { type: 'file', content: await readFile(`/proc/self/fd/${handle.fd}`) };
  }).catch((error: unknown) => (systemErrorCode(error) === 'ENOENT' ? null : other));
}

class KeepingVolume implements BundleVolume {
  readonly #volume: BundleVolume;
  readonly #directory: VolumeDirectory;
  readonly #id = randomBytes(6).toString('hex');
  /** The digests of what the update has read, by path. */
  readonly #compared = new Map<string, string>();
  #count = 0;

  constructor(volume: BundleVolume, directory: VolumeDirectory) {
    this.#volume = volume;
    this.#directory = directory;
  }

  async read(path: string): Promise<StoredFile | null> {
    const file = await this.#volume.read(path);
    if (file !== null) this.#compared.set(path, storedFileDigest(file));
    return file;
  }

  /** The engine writes the files, since it translates their owners. The records before and after them keep their order. */
  async write(entries: readonly Entry[]): Promise<void> {
    const files = entries.filter((one) => isSent(one) && one.type !== 'directory');
    if (files.length === 0) return await this.#volume.write(entries);
    const end = entries.findLastIndex(isSent) + 1;
    const parents = new Set(files.flatMap(({ name }) => parentsOf(name).slice(1)));
    await this.#volume.write([
      ...[...parents]
        .filter((name) => this.#compared.get(name) !== DIRECTORY)
        .map((name): Entry => ({ name, type: 'directory', mode: 0o755 })),
      ...new Set(entries.slice(0, end)).difference(new Set(files)),
      ...files.map((one, index) => ({ ...one, name: `${INCOMING}/${index}` })),
    ]);
    for (const [index, { name }] of files.entries()) await this.#place(`${INCOMING}/${index}`, name);
    await this.#volume.write(entries.slice(end));
  }

  remove(path: string): Promise<boolean> {
    const isDirectory = this.#compared.get(path) === DIRECTORY;
    return atPath(...locate(this.#directory, path), (at) =>
      isDirectory ? rmdir(at) : this.#keep(path, at),
    ).then(
      () => true,
      () => false,
    );
  }

  #place(incoming: string, path: string): Promise<void> {
    return atPath(...locate(this.#directory, incoming), (from) =>
      atPath(...locate(this.#directory, path), async (to) => {
        for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
          if (await succeeds(link(from, to), 'EEXIST')) return;
          await this.#keep(path, to);
        }
        throw failedPrecondition(
          `${path} cannot be updated while a service keeps creating it; stop that service`,
        );
      }),
    );
  }

  /** `at` is where this process finds `path`. */
  async #keep(path: string, at: string): Promise<void> {
    if (this.#count++ === 0) await this.#volume.write([{ name: REPLACED, type: 'directory', mode: 0o700 }]);
    const readable = path.replaceAll(/[^\w.-]/g, '_').slice(-NAME_LENGTH_MAX);
    const name = [this.#id, this.#count, shortDigest(this.#compared.get(path)), readable].join('-');
    await atPath(...locate(this.#directory, join(REPLACED, name)), (to) =>
      succeeds(rename(at, to), 'ENOENT'),
    );
  }
}
