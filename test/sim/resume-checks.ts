/**
 * Checks the beginning of every session. Invariants:
 * - The node then holds exactly its complete set, as computed from the whole state when the leader opened the session.
 * - It was sent no item that it had claimed.
 */
import { canonicalText } from '../../src/base/canonical-text.ts';
import { Routers } from '../../src/manager/cluster/dispatcher/core/routers.ts';
import { DispatcherCore } from '../../src/manager/cluster/dispatcher/core/sessions.ts';
import { ALL_BUCKETS, type Inventory } from '../../src/model/session/inventory.ts';
import type { AssignmentItem } from '../../src/model/session/messages.ts';
import { ManagerLink, type ManagerLinkDependencies } from '../../src/worker/connection/manager-link.ts';
import { completeSet } from '../support/fixtures/needed-records.ts';

/** By session id, for the sessions whose first set has not arrived. */
const expected = new Map<string, readonly AssignmentItem[]>();
const EXPECTED_MAX = 1_000;

const { open } = DispatcherCore.prototype;
DispatcherCore.prototype.open = function (this: DispatcherCore, view, node, sessionId, ...rest) {
  const routers = new Routers(view, { mark: () => {} });
  expected.delete(sessionId);
  expected.set(sessionId, [...completeSet(view, node), ...routers.open(node)]);
  const [oldest = ''] = expected.keys();
  if (expected.size > EXPECTED_MAX) expected.delete(oldest);
  return open.call(this, view, node, sessionId, ...rest);
};

/** Without the tasks' members `ignored`. */
function textsOf(items: readonly AssignmentItem[], ignored: object = { meta: null }): Set<string> {
  const isTask = ({ kind }: AssignmentItem): boolean => kind === 'task' || kind === 'prepull';
  return new Set(
    items.map((item) =>
      canonicalText(isTask(item) ? { ...item, value: { ...item.value, ...ignored } } : item),
    ),
  );
}

function itemsOf(inventory: Inventory | null | undefined): AssignmentItem[] {
  return ALL_BUCKETS.flatMap((bucket) => inventory?.itemsIn(bucket, new Set()) ?? []);
}

export class ResumeChecks {
  readonly seen = { sessionsResumed: 0, itemsKept: 0, itemsDropped: 0 };
  readonly Link: typeof ManagerLink;
  readonly #violation: (what: string) => void;

  constructor(violation: (what: string) => void) {
    this.#violation = violation;
    const watched = (dependencies: ManagerLinkDependencies): ManagerLinkDependencies => ({
      ...dependencies,
      onMessage: this.#watching(dependencies),
    });
    this.Link = class extends ManagerLink {
      constructor(dependencies: ManagerLinkDependencies, addresses: readonly string[]) {
        super(watched(dependencies), addresses);
      }
    };
  }

  #watching({
    onMessage,
    inventory,
    nodeAddress,
  }: ManagerLinkDependencies): ManagerLinkDependencies['onMessage'] {
    let sessionId = '';
    let sent: AssignmentItem[] = [];
    const check = (problem: string, [first]: Set<string>): void => {
      if (first !== undefined) this.#violation(`resume: ${nodeAddress} ${problem}: ${first}`);
    };
    return (message, claimed) => {
      const applied = onMessage(message, claimed);
      if (message.kind === 'welcome') [sessionId, sent] = [message.sessionId, []];
      if (message.kind !== 'assignments' || message.type !== 'complete') return applied;
      sent.push(...message.put);
      const complete = expected.get(sessionId);
      if (message.more || complete === undefined) return applied;
      expected.delete(sessionId);
      const kept = claimed?.completed({ ...message, put: [] }).put ?? [];
      check('got another set', textsOf([...kept, ...sent]).symmetricDifference(textsOf(complete)));
      check('was sent what it has', textsOf(sent).intersection(textsOf(itemsOf(claimed))));
      // An inventory has the node's own statuses.
      const [held, wanted] = [itemsOf(inventory?.()), complete].map((items) =>
        textsOf(items, { meta: null, status: null }),
      );
      check('holds another set', held?.symmetricDifference(wanted ?? new Set()) ?? new Set());
      this.seen.sessionsResumed += Number(message.keepsAllBut !== undefined);
      this.seen.itemsKept += kept.length;
      this.seen.itemsDropped += message.keepsAllBut?.length ?? 0;
      return applied;
    };
  }
}
