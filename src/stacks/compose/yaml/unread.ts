/**
 * Makes it impossible to drop a key in silence: the readers get a tree that records which keys they look at, and every
 * other key is reported. A reader that forgets a key of its table therefore causes a warning.
 */
import { containsError } from '../collect-errors.ts';
import { isNull, warn, type Warnings } from './reader.ts';
import type { MappingEntry, MappingNode, YamlNode } from './tree.ts';

/** The keys of a mapping that were read. */
interface Reads {
  isWhole: boolean;
  readonly keys: string[];
}

/** `get` marks one entry as read, and iterating over values marks all. `has`, `keys` and `forEach` mark none. */
class TrackedEntries extends Map<string, MappingEntry> {
  reads: Reads = { isWhole: false, keys: [] };

  override get(key: string): MappingEntry | undefined {
    const entry = super.get(key);
    if (entry !== undefined && !this.reads.isWhole) this.reads.keys.push(key);
    return entry;
  }

  override [Symbol.iterator](): MapIterator<[string, MappingEntry]> {
    return this.entries();
  }

  override entries(): MapIterator<[string, MappingEntry]> {
    this.reads.isWhole = true;
    return super.entries();
  }

  override values(): MapIterator<MappingEntry> {
    this.reads.isWhole = true;
    return super.values();
  }
}

/** A copy of a mapping with one more entry. Copying reads nothing, and what is read from the copy counts for both. */
export function withEntry(node: MappingNode, key: string, entry: MappingEntry): MappingNode {
  const entries = new TrackedEntries();
  if (node.entries instanceof TrackedEntries) entries.reads = node.entries.reads;
  node.entries.forEach((value, name) => entries.set(name, value));
  return { ...node, entries: entries.set(key, entry) };
}

/** A copy of the tree that records what is read. */
export function tracked(node: MappingNode): MappingNode {
  const entries = new TrackedEntries();
  for (const [key, { mark, value }] of node.entries) entries.set(key, { mark, value: trackedValue(value) });
  return { ...node, entries };
}

function trackedValue(node: YamlNode): YamlNode {
  if (node.kind === 'scalar') return node;
  return node.kind === 'mapping' ? tracked(node) : { ...node, items: node.items.map(trackedValue) };
}

/** Warns about each key of a {@link tracked} tree that has a value, was not read, and has no warning yet. */
export function warnOfUnread(root: MappingNode, warnings: Warnings): void {
  const explained = new Set(warnings.filter((one) => one.unsetVariable === undefined).map(({ key }) => key));
  walkReadKeys(root, '', {
    isSettled: (item, path) => containsError(item) || explained.has(path),
    keysRead: ({ entries }) =>
      entries instanceof TrackedEntries
        ? new Set(entries.reads.isWhole ? entries.keys() : entries.reads.keys)
        : null,
    needsReading: ({ value }, path) => !isNull(value) && !explained.has(path),
    onUnread: ({ mark }, path, key) => {
      if (!key.startsWith('x-')) warn(warnings, mark, path, 'ignored: it has no effect here; remove the key');
    },
  });
}

/** What a file format knows about the reading of its tree. */
interface Reading {
  /** Whether an item of a list was dealt with as a whole. */
  isSettled(item: YamlNode, path: string): boolean;
  /** Null if the mapping is not to be examined. */
  keysRead(node: MappingNode): ReadonlySet<string> | null;
  /** Called once for each entry that is reached. */
  needsReading(entry: MappingEntry, path: string, wasRead: boolean): boolean;
  onUnread(entry: MappingEntry, path: string, key: string, read: ReadonlySet<string>): void;
}

/** Descends through the keys that were read, and reports the outermost ones that were not. */
export function walkReadKeys(node: YamlNode, path: string, reading: Reading): void {
  if (node.kind === 'scalar') return;
  if (node.kind === 'sequence') {
    for (const [i, item] of node.items.entries())
      if (item.kind !== 'scalar' && !reading.isSettled(item, `${path}[${i}]`))
        walkReadKeys(item, `${path}[${i}]`, reading);
    return;
  }
  const read = reading.keysRead(node);
  if (read === null) return;
  node.entries.forEach((entry, key) => {
    const at = path === '' ? key : `${path}.${key}`;
    if (!reading.needsReading(entry, at, read.has(key))) return;
    if (read.has(key)) walkReadKeys(entry.value, at, reading);
    else reading.onUnread(entry, at, key, read);
  });
}
