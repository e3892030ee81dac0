/**
 * A versioned log of the assignments common to all nodes, stored once rather than per session. It keeps the latest
 * value of each object that some session has not been sent yet.
 * Invariants: versions only increase; sessions at the same version get the identical lists, which can be encoded once.
 */
import type { AssignmentItem, AssignmentKind, SessionMessage } from '../../../model/session/messages.ts';

type AssignmentMessage = Extract<SessionMessage, { kind: 'assignments' }>;

/** The content of one message of an assignment set. */
export type Part = Pick<AssignmentMessage, 'put' | 'remove'>;

/** Approximate bytes of items in one message; the RPC message limit is well above it. */
const MESSAGE_BYTES_TARGET = 512 * 1024;
/** Assumed size of an item without a payload. */
const ITEM_BYTES_ESTIMATE = 2_048;
/** Removals per message, which makes about as many bytes as a full message of endpoints. */
const REMOVALS_MAX = 1_024;

function weightOf(item: AssignmentItem): number {
  if (item.kind === 'routedService' || item.kind === 'certificate') return JSON.stringify(item.value).length;
  return item.kind === 'secret' || item.kind === 'config' ? item.value.data.length : ITEM_BYTES_ESTIMATE;
}

/** Splits a diff into parts of bounded size. An empty diff has no parts. */
export function partsOf(put: readonly AssignmentItem[], remove: Part['remove']): readonly Part[] {
  if (put.length + remove.length === 0) return [];
  const chunks: AssignmentItem[][] = [[]];
  let bytes = 0;
  for (const item of put) {
    const weight = weightOf(item);
    if (bytes > 0 && bytes + weight > MESSAGE_BYTES_TARGET) {
      chunks.push([]);
      bytes = 0;
    }
    (chunks.at(-1) as AssignmentItem[]).push(item);
    bytes += weight;
  }
  const length = Math.max(chunks.length, Math.ceil(remove.length / REMOVALS_MAX));
  return Array.from({ length }, (_, index) => ({
    put: chunks[index] ?? [],
    remove: remove.slice(index * REMOVALS_MAX, (index + 1) * REMOVALS_MAX),
  }));
}

/** The messages of one set. All but the last have `more` set; the last carries `notes`. */
export function messages(
  type: AssignmentMessage['type'],
  sequence: number,
  parts: readonly Part[],
  notes: Pick<AssignmentMessage, 'withdrawal' | 'unrouted'>,
): AssignmentMessage[] {
  const all = parts.length === 0 ? [{ put: [], remove: [] }] : parts;
  const last = all.length - 1;
  return all.map(({ put, remove }, index) => ({
    kind: 'assignments',
    type,
    sequence,
    more: index < last,
    put,
    remove,
    ...(index === last ? notes : {}),
  }));
}

/** Parses a `kind/id` key. */
function parseKey(key: string): { readonly kind: AssignmentKind; readonly id: string } {
  const slash = key.indexOf('/');
  return { kind: key.slice(0, slash) as AssignmentKind, id: key.slice(slash + 1) };
}

/** Number of updates without a new session after which the cached full set is dropped. */
const UNREAD_UPDATES_MAX = 10_000;

interface Page {
  readonly items: Map<string, AssignmentItem>;
  /** The cached list of `items`; null after one of them changed. */
  part: Part | null;
}

/** All common assignments, in pages, so that an update invalidates the cached encoding of only one page. */
class FullSet {
  readonly #pages: Page[] = [];
  readonly #withRoom = new Set<Page>();
  readonly #pageOf = new Map<string, Page>();

  constructor(items: readonly AssignmentItem[]) {
    for (const item of items) this.put(`${item.kind}/${item.id}`, item);
  }

  get parts(): readonly Part[] {
    return this.#pages
      .filter(({ items }) => items.size > 0)
      .map((page) => (page.part ??= { put: [...page.items.values()], remove: [] }));
  }

  put(key: string, item: AssignmentItem | null): void {
    const page = this.#pageOf.get(key) ?? this.#withRoom.values().next().value ?? this.#newPage();
    page.part = null;
    if (item === null) {
      page.items.delete(key);
      this.#pageOf.delete(key);
    } else {
      page.items.set(key, item);
      this.#pageOf.set(key, page);
    }
    if (page.items.size * ITEM_BYTES_ESTIMATE < MESSAGE_BYTES_TARGET) this.#withRoom.add(page);
    else this.#withRoom.delete(page);
  }

  #newPage(): Page {
    const page = { items: new Map(), part: null };
    this.#pages.push(page);
    return page;
  }
}

/** The broadcast log of one leadership term. */
export class Broadcasts {
  /** Version of the latest update. */
  version = 0;
  /** Updates by key, oldest first. A null item is a removal. */
  readonly #updates = new Map<string, { readonly version: number; readonly item: AssignmentItem | null }>();
  /** Cached results of `since`, valid for the current `version`. */
  readonly #parts = new Map<number, readonly Part[]>();
  #fullSet: FullSet | null = null;
  /** The `version` at which the full set was last read. */
  #fullSetReadAt = 0;

  /** Records an update to the object with key `kind/id`, superseding any earlier one. */
  put(key: string, item: AssignmentItem | null): void {
    this.version += 1;
    this.#updates.delete(key);
    this.#updates.set(key, { version: this.version, item });
    this.#parts.clear();
    if (this.version - this.#fullSetReadAt > UNREAD_UPDATES_MAX) this.#fullSet = null;
    this.#fullSet?.put(key, item);
  }

  /** The full set, for a new session. `read` loads it from the state if it is not cached. */
  fullSet(read: () => readonly AssignmentItem[]): readonly Part[] {
    this.#fullSetReadAt = this.version;
    this.#fullSet ??= new FullSet(read());
    return this.#fullSet.parts;
  }

  /** All updates after `version`. */
  since(version: number): readonly Part[] {
    if (version === this.version) return [];
    const known = this.#parts.get(version);
    if (known !== undefined) return known;
    const put: AssignmentItem[] = [];
    const remove: ReturnType<typeof parseKey>[] = [];
    for (const [key, update] of this.#updates) {
      if (update.version <= version) continue;
      if (update.item === null) remove.push(parseKey(key));
      else put.push(update.item);
    }
    const parts = partsOf(put, remove);
    this.#parts.set(version, parts);
    return parts;
  }

  /** Discards the updates up to a version that every session has been sent. */
  forget(upTo: number): void {
    for (const [key, { version }] of this.#updates) {
      if (version > upTo) return;
      this.#updates.delete(key);
    }
  }
}

/** Largest number of recipients for which urgent broadcasts are not delayed. */
const UNDELAYED_NODES_MAX = 50;
/** Delay between broadcasts, per recipient, above that size. */
const DELAY_PER_NODE_MS = 0.5;
/** Minimum delay for non-urgent changes (new services, which have no endpoints yet). They wait four times as long. */
const NON_URGENT_DELAY_MIN_MS = 100;

/**
 * Rate limit for broadcasts to all nodes. Small clusters get each change at once. In large ones, changes are batched
 * for a while after each broadcast; otherwise a thousand new services would cost a million messages.
 */
export class BroadcastPace {
  #urgentAtMs = 0;
  #nonUrgentAtMs = NON_URGENT_DELAY_MIN_MS;

  /** Records a broadcast to `nodes` recipients. A non-urgent broadcast does not delay urgent ones. */
  recordBroadcast(nowMs: number, nodes: number, wasUrgent: boolean): void {
    const delayMs = nodes > UNDELAYED_NODES_MAX ? nodes * DELAY_PER_NODE_MS : 0;
    if (wasUrgent) this.#urgentAtMs = nowMs + delayMs;
    this.#nonUrgentAtMs = nowMs + Math.max(NON_URGENT_DELAY_MIN_MS, 4 * delayMs);
  }

  /** The earliest time for the next broadcast. */
  nextMs(isUrgent: boolean): number {
    return isUrgent ? this.#urgentAtMs : this.#nonUrgentAtMs;
  }
}
