/**
 * The assignments of a simulated worker, which it claims in its next session. The workers of a process share equal
 * items and lists, and so the work of storing and hashing them, which each real node does on its own machine.
 * A worker only notes the lists that it gets, and works out its items when it needs them.
 */
import { deepEqual } from '../../src/base/deep-equal.ts';
import type { TaskStatus } from '../../src/model/objects.ts';
import { Inventory } from '../../src/model/session/inventory.ts';
import type { AssignmentItem, AssignmentKind, AssignmentMessage } from '../../src/model/session/messages.ts';

/** One for each kind and id. */
interface Key {
  latest: Write | null;
  /** The last pass of `#current` that met it. */
  seenIn: number;
}

/** A null item is a removal. */
interface Write {
  readonly key: Key;
  readonly item: AssignmentItem | null;
}

const keys = new Map<AssignmentKind, Map<string, Key>>();
const lists = new WeakMap<readonly AssignmentItem[], readonly Write[]>();
let passes = 0;

function writeOf(kind: AssignmentKind, id: string, item: AssignmentItem | null): Write {
  const table = keys.getOrInsertComputed(kind, () => new Map<string, Key>());
  const key = table.getOrInsertComputed(id, () => ({ latest: null, seenIn: 0 }));
  if (key.latest === null || !deepEqual(key.latest.item, item)) key.latest = { key, item };
  return key.latest;
}

export class HeldItems {
  readonly #tasks = new Map<string, AssignmentItem>();
  /** Everything but tasks, oldest first. */
  #log: (readonly Write[])[] = [];
  /** The messages so far of a set. */
  #partial: AssignmentMessage[] = [];

  inventory(): Inventory | null {
    this.#partial = [];
    const items = this.#current();
    return items.length === 0 ? null : new Inventory(items);
  }

  #current(): AssignmentItem[] {
    const items = [...this.#tasks.values()];
    const pass = ++passes;
    for (const writes of this.#log.toReversed())
      for (const { key, item } of writes) {
        if (key.seenIn !== pass && item !== null) items.push(item);
        key.seenIn = pass;
      }
    return items;
  }

  take(message: AssignmentMessage, claimed: Inventory | null): void {
    this.#partial.push(message);
    if (message.more) return;
    const isReplaced = message.type === 'complete' && message.keepsAllBut?.length !== 0;
    if (isReplaced) {
      this.#tasks.clear();
      this.#log = [];
    }
    for (const one of this.#partial.splice(0)) {
      const { put, remove } = (isReplaced && claimed?.completed(one)) || one;
      for (const { kind, id } of remove) if (kind === 'task') this.#tasks.delete(id);
      if (remove.length > 0) this.#log.push(remove.map(({ kind, id }) => writeOf(kind, id, null)));
      if (put.length > 0) this.#log.push(lists.get(put) ?? this.#read(put));
    }
  }

  #read(put: readonly AssignmentItem[]): readonly Write[] {
    const writes: Write[] = [];
    for (const item of put) {
      if (item.kind === 'task') this.#tasks.set(item.id, item);
      else writes.push(writeOf(item.kind, item.id, item));
    }
    if (writes.length === put.length) lists.set(put, writes);
    return writes;
  }

  reported(taskId: string, status: TaskStatus): void {
    const item = this.#tasks.get(taskId);
    if (item?.kind === 'task') this.#tasks.set(taskId, { ...item, value: { ...item.value, status } });
  }
}
