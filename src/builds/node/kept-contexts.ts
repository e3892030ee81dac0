/**
 * Keeps the contexts of a node's latest builds, and brings one up to date with the entries that differ (ADR 179).
 * An unchanged file keeps its time, so BuildKit does not copy it again either.
 * Invariants:
 * - A directory is either kept or used by one build. It is kept only if all of its archive has arrived.
 * - Only memory says what a directory has, so a crash leaves nothing that could be trusted.
 */
import { hash } from 'node:crypto';
import { mkdir, mkdtemp, readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { json } from 'node:stream/consumers';
import type { ArchiveIndex, BuildOrder } from '../../model/images/builds.ts';
import { pathDigest } from '../archive-index.ts';
import { checkedArchive } from './checked-archives.ts';
import { unpackContext } from './unpack.ts';

export const KEPT_PREFIX = 'kept-';
/** About what a file takes on the disk beside its content. */
const ENTRY_BYTES = 4096;
const END_OF_ARCHIVE = new Uint8Array(1024);

export interface Leader {
  readonly messages: AsyncIterator<unknown>;
  ask(wanted: readonly number[]): Promise<void>;
}

interface Context {
  readonly root: string;
  /** The digests of the contents, by those of the paths. */
  readonly entries: ReadonlyMap<string, string>;
  readonly bytes: number;
}

/** The contexts of one build. */
export interface ContextLease {
  /** Receives the order's next archive, and returns its directory. */
  receive(): Promise<string>;
  /** Keeps them for the next build of the image, and then trims what is kept. */
  release(bytesMax: number): Promise<void>;
}

export class KeptContexts {
  readonly #directory: string;
  /** The least recently used comes first. */
  readonly #kept = new Map<string, Context>();

  constructor(directory: string) {
    this.#directory = directory;
  }

  lease({ rights, image, sendsChanges, isUploaded = false }: BuildOrder, leader: Leader): ContextLease {
    const used = new Map<string, Context>();
    return {
      receive: async () => {
        const key = hash('sha256', JSON.stringify([rights.stack, image, used.size])).slice(0, 32);
        const former = await this.#take(key);
        try {
          const context = await (sendsChanges === true
            ? update(former, leader)
            : replace(former, leader, isUploaded));
          used.set(key, context);
          return context.root;
        } catch (error) {
          await remove(former);
          throw error;
        }
      },
      release: async (bytesMax) => {
        for (const [key, context] of used) await this.#keep(key, context);
        await this.trim(bytesMax);
      },
    };
  }

  /** Removes the oldest contexts until the others fit. */
  async trim(bytesMax: number): Promise<void> {
    for (const [key, context] of this.#kept) {
      if (this.#kept.values().reduce((sum, { bytes }) => sum + bytes, 0) <= bytesMax) return;
      this.#kept.delete(key);
      await remove(context);
    }
  }

  async #take(key: string): Promise<Context> {
    const kept = this.#kept.get(key);
    this.#kept.delete(key);
    if (kept !== undefined) return kept;
    // BuildKit finds its own copy of a context by the last name of the path.
    const root = join(await mkdtemp(join(this.#directory, KEPT_PREFIX)), key);
    return { root, entries: new Map(), bytes: 0 };
  }

  async #keep(key: string, context: Context): Promise<void> {
    const dropped = context.entries.size === 0 ? context : this.#kept.get(key);
    if (dropped !== context) {
      this.#kept.delete(key);
      this.#kept.set(key, context);
    }
    if (dropped !== undefined) await remove(dropped);
  }
}

function remove({ root }: Context): Promise<void> {
  return rm(dirname(root), { recursive: true, force: true, maxRetries: 3 });
}

/** A leader of 0.4.0 sends a whole archive without an index. So does a client. */
async function replace({ root }: Context, { messages }: Leader, isUploaded: boolean): Promise<Context> {
  await rm(root, { recursive: true, force: true });
  const archive = untilNull(messages);
  await unpackContext(isUploaded ? checkedArchive(archive) : archive, root);
  return { root, entries: new Map(), bytes: 0 };
}

async function update({ root, entries: former }: Context, leader: Leader): Promise<Context> {
  const index = (await json(untilNull(leader.messages))) as ArchiveIndex;
  const entries = new Map(index.map(([path, content]) => [path, content]));
  const present = await prune(root, (path) => former.has(path) && former.get(path) === entries.get(path));
  await leader.ask(index.flatMap(([path], position) => (present.has(path) ? [] : position)));
  let missingBytes = index.reduce((sum, [path, , bytes]) => sum + (present.has(path) ? 0 : bytes), 0);
  async function* archive(): AsyncGenerator<Uint8Array> {
    for await (const chunk of untilNull(leader.messages)) {
      missingBytes -= chunk.length;
      yield chunk;
    }
    if (missingBytes !== 0) throw new Error('the context is incomplete');
    yield END_OF_ARCHIVE;
  }
  await unpackContext(archive(), root);
  return { root, entries, bytes: index.reduce((sum, [, , bytes]) => sum + bytes + ENTRY_BYTES, 0) };
}

/**
 * Removes what is outdated, and returns the digests of the remaining paths. It removes every link too: tar avoids
 * writing through a link only if it has made that link itself.
 */
async function prune(root: string, isCurrent: (pathDigest: string) => boolean): Promise<Set<string>> {
  const present = new Set<string>();
  const visit = async (parent: string): Promise<void> => {
    for (const entry of await readdir(join(root, parent), { withFileTypes: true })) {
      const path = join(parent, entry.name);
      const digest = pathDigest(path);
      if (entry.isSymbolicLink() || !isCurrent(digest)) await rm(join(root, path), { recursive: true });
      else {
        present.add(digest);
        if (entry.isDirectory()) await visit(path);
      }
    }
  };
  await mkdir(root, { recursive: true });
  await visit('');
  return present;
}

async function* untilNull(messages: AsyncIterator<unknown>): AsyncGenerator<Uint8Array> {
  for (let next = await messages.next(); next.value !== null; next = await messages.next()) {
    if (!(next.value instanceof Uint8Array)) throw new Error('the context is incomplete');
    yield next.value;
  }
}
