/**
 * PURE: what all nodes are told alike, kept once instead of once a node.
 *
 * Data owned: the newest value of each object that some session has not been told of yet. Invariants: numbers of news
 * only rise; sessions that were told the same so far get the very same lists, so that they can be encoded once.
 */
import type { AssignmentItem, AssignmentKind, SessionMessage } from '../../../model/session/messages.ts';

type AssignmentMessage = Extract<SessionMessage, { kind: 'assignments' }>;

/** What one message of a set carries. */
export type Part = Pick<AssignmentMessage, 'put' | 'remove'>;

/** Approximate bytes of items in one message; the RPC message limit is well above it. */
const MESSAGE_BYTES_TARGET = 512 * 1024;
/** What an item without a payload is taken to weigh. */
const ITEM_BYTES_ESTIMATE = 2_048;
/** Removals in one message: about as many bytes as a message of endpoints has. */
const REMOVALS_MAX = 1_024;

function weightOf(item: AssignmentItem): number {
  return item.kind === 'secret' || item.kind === 'config' ? item.value.data.length : ITEM_BYTES_ESTIMATE;
}

/** Cuts a difference into parts of bounded size; none when there is nothing in it. */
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

/** The messages of one set: all but the last say that more follow, the last carries the notes. */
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

/** The object that a key `kind/id` names. */
function keyed(key: string): { readonly kind: AssignmentKind; readonly id: string } {
  const slash = key.indexOf('/');
  return { kind: key.slice(0, slash) as AssignmentKind, id: key.slice(slash + 1) };
}

/** News without a new session after which the whole set is not kept up any more. */
const NEWS_UNASKED_MAX = 10_000;

interface Page {
  readonly items: Map<string, AssignmentItem>;
  /** Null since an item changed. */
  part: Part | null;
}

/** Everything that all nodes hold, in pages: news between two new sessions has only its own page encoded again. */
class WholeSet {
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

/** The news of one term of leadership. */
export class Broadcasts {
  /** Number of the newest news. */
  version = 0;
  /** Oldest news first; null: removed. */
  readonly #news = new Map<string, { readonly version: number; readonly item: AssignmentItem | null }>();
  /** Parts by the version after which they begin, for the present `version`. */
  readonly #parts = new Map<number, readonly Part[]>();
  #whole: WholeSet | null = null;
  /** `version` when it was asked for last. */
  #wholeAsked = 0;

  /** Tells all nodes of an object by its key `kind/id`; what they were to be told of it before is void. */
  put(key: string, item: AssignmentItem | null): void {
    this.version += 1;
    this.#news.delete(key);
    this.#news.set(key, { version: this.version, item });
    this.#parts.clear();
    if (this.version - this.#wholeAsked > NEWS_UNASKED_MAX) this.#whole = null;
    this.#whole?.put(key, item);
  }

  /** Everything as of now, for a new session. `read` takes it from the state, where it is not at hand. */
  whole(read: () => readonly AssignmentItem[]): readonly Part[] {
    this.#wholeAsked = this.version;
    this.#whole ??= new WholeSet(read());
    return this.#whole.parts;
  }

  /** Everything after news number `version`. */
  since(version: number): readonly Part[] {
    if (version === this.version) return [];
    const known = this.#parts.get(version);
    if (known !== undefined) return known;
    const put: AssignmentItem[] = [];
    const remove: ReturnType<typeof keyed>[] = [];
    for (const [key, news] of this.#news) {
      if (news.version <= version) continue;
      if (news.item === null) remove.push(keyed(key));
      else put.push(news.item);
    }
    const parts = partsOf(put, remove);
    this.#parts.set(version, parts);
    return parts;
  }

  /** Forgets what every session was told. */
  forget(upTo: number): void {
    for (const [key, { version }] of this.#news) {
      if (version > upTo) return;
      this.#news.delete(key);
    }
  }
}
