/**
 * The assignments of a simulated worker, which it claims in its next session. The workers of a process share equal
 * items, and so the work of hashing them, which each real node does on its own machine.
 */
import { deepEqual } from '../../src/base/deep-equal.ts';
import type { TaskStatus } from '../../src/model/objects.ts';
import { Inventory } from '../../src/model/session/inventory.ts';
import type { AssignmentItem, AssignmentKind, AssignmentMessage } from '../../src/model/session/messages.ts';

type Items = Map<AssignmentKind, Map<string, AssignmentItem>>;

const latest: Items = new Map();
const newTable = (): Map<string, AssignmentItem> => new Map();

function shared(item: AssignmentItem): AssignmentItem {
  if (item.kind === 'task') return item;
  const table = latest.getOrInsertComputed(item.kind, newTable);
  const known = table.get(item.id);
  if (known !== undefined && deepEqual(known.value, item.value)) return known;
  table.set(item.id, item);
  return item;
}

export class HeldItems {
  readonly #items: Items = new Map();
  /** The messages so far of a set. */
  #partial: AssignmentMessage[] = [];

  inventory(): Inventory | null {
    this.#partial = [];
    const items = Array<AssignmentItem>().concat(...this.#items.values().map((one) => [...one.values()]));
    return this.#items.size === 0 ? null : new Inventory(items);
  }

  take(message: AssignmentMessage, claimed: Inventory | null): void {
    this.#partial.push(message);
    if (message.more) return;
    const set = this.#partial.splice(0);
    const isReplaced = message.type === 'complete' && message.keepsAllBut?.length !== 0;
    if (isReplaced) this.#items.clear();
    for (const one of set) {
      const { put, remove } = (isReplaced && claimed?.completed(one)) || one;
      for (const { kind, id } of remove) this.#items.get(kind)?.delete(id);
      for (const item of put) this.#put(shared(item));
    }
  }

  reported(taskId: string, status: TaskStatus): void {
    const item = this.#items.get('task')?.get(taskId);
    if (item?.kind === 'task') this.#put({ ...item, value: { ...item.value, status } });
  }

  #put(item: AssignmentItem): void {
    this.#items.getOrInsertComputed(item.kind, newTable).set(item.id, item);
  }
}
