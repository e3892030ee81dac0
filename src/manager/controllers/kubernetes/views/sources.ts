/**
 * Keeps the catalogs equal to what their sources produce. A source is a function from the state to a few views, and runs
 * again only when something that it has read changes.
 */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { SetMap } from '../../../../base/set-map.ts';
import { Catalog, type Entry, withVersion } from './catalog.ts';
import type { View } from './view.ts';

/** `read` declares a topic on which the views depend. */
export type Producer = (read: (topic: string) => void) => readonly View[];

/** A source that throws keeps its views, so that one odd object does not take the others with it. */
export type OnFailure = (source: string, error: unknown) => void;

interface Source {
  readonly produce: Producer;
  readonly topics: readonly string[];
  readonly entries: readonly Entry[];
}

const nameOf = ({ document: { kind, metadata } }: View): string => `${kind}/${metadata.name}`;

export class Sources {
  readonly #catalogs = new Map<string, Catalog>();
  readonly #sources = new Map<string, Source>();
  readonly #readers = new SetMap<string>();
  /** The sources to run, by id. Null removes one. */
  readonly #due = new Map<string, Producer | null>();
  /** The version at which a kind without a catalog was known to have no views. */
  readonly #since: number;
  readonly #onFailure: OnFailure;

  constructor(version: number, onFailure: OnFailure) {
    this.#since = version;
    this.#onFailure = onFailure;
  }

  catalog(kind: string): Catalog {
    return this.#catalogs.getOrInsertComputed(kind, () => new Catalog(this.#since));
  }

  set(id: string, produce: Producer | null): void {
    this.#due.set(id, produce);
  }

  changed(topic: string): void {
    for (const id of this.#readers.get(topic))
      this.#due.getOrInsert(id, this.#sources.get(id)?.produce ?? null);
  }

  /** Runs the sources that are due. What has changed gets `version`. */
  commit(version: number, nowMs: number): void {
    for (const [id, produce] of this.#due) this.#run(id, produce, version);
    this.#due.clear();
    for (const catalog of this.#catalogs.values()) catalog.commit(version, nowMs);
  }

  #run(id: string, produce: Producer | null, version: number): void {
    const before = this.#sources.get(id);
    const topics: string[] = [];
    let views: readonly View[] = before?.entries ?? [];
    try {
      views = produce?.((topic) => void topics.push(topic)) ?? [];
    } catch (error) {
      this.#onFailure(id, error);
    }
    for (const topic of before?.topics ?? []) this.#readers.set(topic, id, false);
    for (const topic of topics) this.#readers.set(topic, id, true);
    const left = new Map(before?.entries.map((entry) => [nameOf(entry), entry]));
    const entries = [...new Map(views.map((view) => [nameOf(view), view]))].map(([name, view]): Entry => {
      const old = left.get(name);
      left.delete(name);
      if (old !== undefined && isSame(old, view)) return old;
      const entry = { ...view, served: withVersion(view.document, version) };
      this.catalog(view.document.kind).replace(old, entry);
      return entry;
    });
    for (const old of left.values()) this.catalog(old.document.kind).replace(old, undefined);
    if (produce === null) this.#sources.delete(id);
    else this.#sources.set(id, { produce, topics, entries });
  }
}

function isSame(a: View, b: View): boolean {
  return (
    a.order === b.order &&
    a.stack === b.stack &&
    a.taskId === b.taskId &&
    a.claimStack === b.claimStack &&
    a.serviceId === b.serviceId &&
    a.owner?.isPrivate === b.owner?.isPrivate &&
    a.owner?.heldSince === b.owner?.heldSince &&
    deepEqual(a.document, b.document)
  );
}
