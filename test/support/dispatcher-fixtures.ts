/** A state for the dispatcher's core, and a worker's view of what it is told. */
import assert from 'node:assert/strict';
import type { Action } from '../../src/manager/state/actions.ts';
import { Store } from '../../src/manager/state/store.ts';
import type { Task } from '../../src/model/objects.ts';
import type { AssignmentItem } from '../../src/model/session/messages.ts';
import type { AssignmentMessage } from '../../src/worker/core/assignments.ts';
import { aNode } from './builders.ts';

/** A worker's view: applies messages as the wire says. */
export class Mirror {
  items = new Map<string, AssignmentItem>();
  #sequence = 0;

  take(message: AssignmentMessage): void {
    if (message.type === 'complete') {
      this.items = new Map();
      this.#sequence = 1;
    } else {
      assert.ok(
        message.sequence === this.#sequence + 1 || message.sequence === this.#sequence,
        'sequence has a gap',
      );
      this.#sequence = message.sequence;
    }
    for (const { kind, id } of message.remove) this.items.delete(`${kind}/${id}`);
    for (const item of message.put) this.items.set(`${item.kind}/${item.id}`, item);
  }
}

/** What a worker acts on: statuses and versions are not part of an assignment. */
export function normal(items: readonly AssignmentItem[]): unknown {
  const plain = items.map((item) =>
    item.kind === 'task' ? { ...item, value: { ...item.value, status: null, meta: null } } : item,
  );
  return plain.sort((a, b) => (`${a.kind}/${a.id}` < `${b.kind}/${b.id}` ? -1 : 1));
}

export function clusterOf(...actions: Action[]): Store {
  const store = new Store();
  assert.equal(store.apply(1, { at: 1, actions }).result.ok, true);
  return store;
}

export const created = (object: Task): Action => ({ kind: 'create', table: 'task', object });
export const node = (id: string, over: Parameters<typeof aNode>[1] = {}): Action => ({
  kind: 'create',
  table: 'node',
  object: aNode(id, over),
});
export const HEARTBEAT = { heartbeatMs: 1_000, nowMs: 0 };
