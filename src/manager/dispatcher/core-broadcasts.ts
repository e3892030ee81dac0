/**
 * PURE: what all nodes are told alike, kept once instead of once a node.
 *
 * Data owned: the newest value of each object that some session has not been told of yet. Invariants: numbers of news
 * only rise; sessions that were told the same so far get the very same lists, so that they can be encoded once.
 */
import type { AssignmentItem, AssignmentKind, SessionMessage } from '../../model/wire.ts';

type AssignmentMessage = Extract<SessionMessage, { kind: 'assignments' }>;

/** What one message of a set carries. */
export type Part = Pick<AssignmentMessage, 'put' | 'remove'>;

/** Approximate bytes of items in one message; the RPC message limit is well above it. */
const MESSAGE_BYTES_TARGET = 512 * 1024;
/** What an item without a payload is taken to weigh. */
const ITEM_BYTES_ESTIMATE = 2_048;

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
  return chunks.map((chunk, index) => ({ put: chunk, remove: index === 0 ? remove : [] }));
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

/** The news of one term of leadership. */
export class Broadcasts {
  /** Number of the newest news. */
  version = 0;
  /** Oldest news first; null: removed. */
  readonly #news = new Map<string, { readonly version: number; readonly item: AssignmentItem | null }>();
  /** Parts by the version after which they begin, for the present `version`. */
  readonly #parts = new Map<number, readonly Part[]>();

  /** Tells all nodes of an object by its key `kind/id`; what they were to be told of it before is void. */
  put(key: string, item: AssignmentItem | null): void {
    this.version += 1;
    this.#news.delete(key);
    this.#news.set(key, { version: this.version, item });
    this.#parts.clear();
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
