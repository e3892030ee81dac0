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
  const visit = (node: YamlNode, path: string): void => {
    if (node.kind === 'sequence') {
      for (const [i, item] of node.items.entries())
        if (item.kind !== 'scalar' && !containsError(item) && !explained.has(`${path}[${i}]`))
          visit(item, `${path}[${i}]`);
    }
    if (node.kind !== 'mapping' || !(node.entries instanceof TrackedEntries)) return;
    const { reads } = node.entries;
    const keys = new Set(reads.keys);
    node.entries.forEach(({ mark, value }, key) => {
      const wasRead = reads.isWhole || keys.has(key);
      if (wasRead ? value.kind === 'scalar' : key.startsWith('x-') || isNull(value)) return;
      const at = path === '' ? key : `${path}.${key}`;
      if (explained.has(at)) return;
      if (wasRead) visit(value, at);
      else warn(warnings, mark, at, 'ignored: it has no effect here');
    });
  };
  visit(root, '');
}
