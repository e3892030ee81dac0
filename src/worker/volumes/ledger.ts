/** What a node must remember of its volumes through a crash. One file, so that one write commits an activation. */
import type { Stats } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { syncDirectory, writeFileAtomically } from '../../base/durable-files.ts';
import { ignoreMissing, SwarmdError } from '../../base/errors.ts';
import { isObject } from '../../base/is-object.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { VolumeRef } from '../../model/volumes/steps.ts';
import { decodeWorkerFile, encodeWorkerFile } from '../store.ts';
import { NEVER } from './disk.ts';
import type { Epochs } from './step-server.ts';

/** The inode tells whether it has happened. */
export interface Rename {
  readonly from: string;
  readonly to: string;
  readonly inode: string;
}

export type Attributes = Pick<Stats, 'uid' | 'gid' | 'mode' | 'mtimeMs'>;

/** The replacement of a host path's contents. Its paths have no links. */
export interface Swap {
  readonly path: string;
  readonly isFile: boolean;
  readonly staged: string;
  readonly kept: string;
  /** Null if the path did not exist. */
  readonly before: Attributes | null;
  /** How many entries `kept` has once the contents are saved. */
  readonly entries: number;
  /** An undo needs these, which may be mounted after the daemon starts. */
  readonly mounts: readonly string[];
}

/** How to undo an activation that is not committed. */
export interface Journal {
  readonly created: readonly Pick<VolumeRef, 'name' | 'runtime'>[];
  readonly renames: readonly Rename[];
  readonly swaps?: readonly Swap[];
  /** The earlier contents of all swaps are saved. */
  readonly isFilling?: boolean;
}

/** Lists of host paths: the scratch directories to remove, and those that were captured as single files. */
type PathList = 'scratches' | 'files';

interface Content extends Partial<Record<PathList, readonly string[]>> {
  /** By volume id. `keptAs` is present while the data that was activated for the epoch is in place. */
  readonly volumes: Readonly<Record<string, { readonly epoch: number; readonly keptAs?: readonly string[] }>>;
  readonly journal: Journal | null;
}

/** Unlike the worker's other files it is not set aside, because tasks could then start on half of a restore. */
function contentOf(path: string, text: string): Content {
  try {
    const content = decodeWorkerFile(path, text);
    if (
      isObject(content) &&
      isObject(content['volumes']) &&
      (content['journal'] === null || isObject(content['journal']))
    )
      return content as unknown as Content;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
  }
  throw new SwarmdError(
    'CORRUPT',
    `${path} is damaged; delete it and start the daemon again. It holds no data, but if a restore was replacing a volume on this node, restore that volume again: its earlier data may be in a volume NAME.kept-TIME`,
  );
}

export class Ledger implements Epochs {
  readonly #path: string;
  readonly #writes = new Semaphore(1);
  #content: Content;

  static async open(path: string): Promise<Ledger> {
    const text = await readFile(path, 'utf8').catch(ignoreMissing);
    return new Ledger(path, text === undefined ? { volumes: {}, journal: null } : contentOf(path, text));
  }

  private constructor(path: string, content: Content) {
    this.#path = path;
    this.#content = content;
  }

  get journal(): Journal | null {
    return this.#content.journal;
  }

  epochOf(volumeId: string): number {
    return this.#content.volumes[volumeId]?.epoch ?? 0;
  }

  /** The result of the activation for this epoch, if there was one. */
  activated({ id, epoch }: VolumeRef): readonly string[] | undefined {
    return this.epochOf(id) === epoch ? this.#content.volumes[id]?.keptAs : undefined;
  }

  async raise(volumes: readonly VolumeRef[]): Promise<void> {
    for (const { id, epoch } of volumes)
      if (epoch > this.epochOf(id)) await this.write({ volumes: { [id]: { epoch } } });
  }

  marked(list: PathList): readonly string[] {
    return this.#content[list] ?? [];
  }

  async mark(list: PathList, path: string, isMarked: boolean): Promise<void> {
    if (this.marked(list).includes(path) === isMarked) return;
    await this.#update(() => ({
      [list]: [...this.marked(list).filter((one) => one !== path), ...(isMarked ? [path] : [])],
    }));
  }

  /** Other volumes keep their entries. */
  write(change: Partial<Content>): Promise<void> {
    return this.#update(() => change);
  }

  #update(changeOf: () => Partial<Content>): Promise<void> {
    return this.#writes.run(NEVER, async () => {
      const change = changeOf();
      const next = { ...this.#content, ...change, volumes: { ...this.#content.volumes, ...change.volumes } };
      await writeFileAtomically(this.#path, encodeWorkerFile(next));
      this.#content = next;
      await syncDirectory(dirname(this.#path));
    });
  }
}
