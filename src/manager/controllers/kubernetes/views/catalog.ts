/**
 * The current views of one kind by name, and their recent changes.
 * Invariants:
 * - A view keeps its version and its served document until its content changes.
 * - The history has every change with a version above `floor`, oldest first.
 */
import type { KubernetesDocument } from '../../../../model/kubernetes/document.ts';
import { byRank, type View } from './view.ts';

/** The history keeps this many changes of a kind, for this long. A large object counts as several. */
export const HISTORY_CHANGES_MAX = 20_000;
export const HISTORY_MS = 5 * 60_000;
const BYTES_PER_CHANGE = 2_048;

export interface Entry extends View {
  /** The document with its version. */
  readonly served: KubernetesDocument;
}

/** What one log entry did to the namesakes of one name. */
export interface NameChange {
  readonly version: number;
  readonly namespace: string;
  readonly name: string;
  readonly before: readonly Entry[];
  readonly after: readonly Entry[];
  readonly atMs: number;
  readonly weight: number;
}

/** By namespace and name. */
type Names = Map<string, Map<string, readonly Entry[]>>;

const NONE: readonly Entry[] = [];

function sortedKeys(...maps: readonly (ReadonlyMap<string, unknown> | undefined)[]): string[] {
  return [...new Set(maps.flatMap((map) => [...(map?.keys() ?? [])]))].sort();
}

export function withVersion(document: KubernetesDocument, version: number): KubernetesDocument {
  return { ...document, metadata: { ...document.metadata, resourceVersion: String(version) } };
}

export class Catalog {
  floor: number;
  /** Each is called after a log entry that changed something here. */
  readonly listeners = new Set<() => void>();
  readonly #names: Names = new Map();
  /** The namesakes before the current log entry, by `NAMESPACE/NAME`. */
  readonly #touched = new Map<string, Pick<NameChange, 'namespace' | 'name' | 'before'>>();
  #history: NameChange[] = [];
  /** The position of the oldest change that is kept. */
  #first = 0;
  #weight = 0;

  constructor(version: number) {
    this.floor = version;
  }

  namesakes(namespace: string, name: string): readonly Entry[] {
    return this.#names.get(namespace)?.get(name) ?? NONE;
  }

  /** The namesakes of each name, by namespace and name, as they were at a version from `floor` on. */
  *select(
    namespace: string | null,
    name: string | undefined,
    version = Infinity,
  ): Generator<readonly Entry[]> {
    const former: Names = new Map();
    for (let at = this.#history.length - 1; at >= this.#first; at--) {
      const change = this.#history[at] as NameChange;
      if (change.version <= version) break;
      former.getOrInsertComputed(change.namespace, () => new Map()).set(change.name, change.before);
    }
    for (const one of namespace === null ? sortedKeys(this.#names, former) : [namespace])
      for (const own of name === undefined ? sortedKeys(this.#names.get(one), former.get(one)) : [name])
        yield former.get(one)?.get(own) ?? this.namesakes(one, own);
  }

  /** Replaces an entry by one of the same name. */
  replace(removed: Entry | undefined, added: Entry | undefined): void {
    const { namespace = '', name } = ((removed ?? added) as Entry).document.metadata;
    const before = this.namesakes(namespace, name);
    this.#touched.getOrInsert(`${namespace}/${name}`, { namespace, name, before });
    const after = before.filter((entry) => entry !== removed);
    if (added !== undefined) after.push(added);
    const names = this.#names.getOrInsertComputed(namespace, () => new Map());
    if (after.length > 0) names.set(name, after.sort(byRank));
    else names.delete(name);
    if (names.size === 0) this.#names.delete(namespace);
  }

  /** Ends a log entry. */
  commit(version: number, atMs: number): void {
    const isChanged = this.#touched.size > 0 && version > this.floor;
    for (const touched of isChanged ? this.#touched.values() : []) {
      const after = this.namesakes(touched.namespace, touched.name);
      const weight = 1 + Math.floor((touched.before[0]?.bytes ?? 0) / BYTES_PER_CHANGE);
      this.#history.push({ ...touched, after, version, atMs, weight });
      this.#weight += weight;
    }
    this.#touched.clear();
    this.#trim(version, atMs);
    if (isChanged) for (const listener of this.listeners) listener();
  }

  /** The changes of the first log entry that has some, and whose version is at least `version`. */
  changesFrom(version: number): readonly NameChange[] {
    const history = this.#history;
    let [low, high] = [this.#first, history.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((history[middle] as NameChange).version < version) low = middle + 1;
      else high = middle;
    }
    while (high < history.length && history[high]?.version === history[low]?.version) high++;
    return history.slice(low, high);
  }

  /** The changes of the last entry stay, however many they are: open watches have yet to send them. */
  #trim(version: number, nowMs: number): void {
    for (;;) {
      const oldest = this.#history[this.#first];
      if (oldest === undefined || oldest.version === version) break;
      const isKept = this.#weight <= HISTORY_CHANGES_MAX && nowMs - oldest.atMs <= HISTORY_MS;
      if (isKept && oldest.version > this.floor) break;
      this.floor = oldest.version;
      this.#weight -= oldest.weight;
      this.#first++;
    }
    if (this.#first * 8 <= this.#history.length) return;
    this.#history = this.#history.slice(this.#first);
    this.#first = 0;
  }
}
