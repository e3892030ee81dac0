/**
 * Digests of assignments, with which a new session begins with only what its node lacks (ADR 126).
 *
 * Each item has a digest, whose highest bits name a bucket. Two sets are compared by the sums of their buckets, so the
 * sums of a union follow from those of its parts.
 * Invariant: a digest depends only on the item's content. A version that computes another one merely gets the item again.
 */
import { hash } from 'node:crypto';
import { canonicalText, membersText } from '../../base/canonical-text.ts';
import { isSharedMember } from '../shared-parts.ts';
import type { AssignmentItem, AssignmentMessage, InventoryClaim } from './messages.ts';

export const BUCKETS = 64;
export const ALL_BUCKETS: readonly number[] = Array.from({ length: BUCKETS }, (_, bucket) => bucket);
/** Digests and sums are below this, so that two of them add up exactly. */
export const DIGEST_LIMIT = 2 ** 52;
/** A node with more items claims none: their digests must fit into one request. */
export const INVENTORY_ITEMS_MAX = 400_000;
/** The `reason` of the error with which a leader asks for the digests in its `buckets`. */
export const DIGESTS_NEEDED = 'digests-needed';

/** By the value of an item, or by a part that tasks share. Both are immutable. */
const known = new WeakMap<object, number>();

function digestOfText(text: string): number {
  return Number.parseInt(hash('sha256', text).slice(0, 13), 16);
}

const digestOfPart = (part: object): number => digestOfText(canonicalText(part));

/** A task's `meta` changes with each report of its node, which does not use it. */
function taskMemberText(name: string, value: unknown): string {
  if (name === 'meta') return '';
  return isSharedMember(name)
    ? String(known.getOrInsertComputed(value as object, digestOfPart))
    : canonicalText(value);
}

export function itemDigest({ kind, id, value }: AssignmentItem): number {
  if (kind === 'task' || kind === 'prepull')
    return digestOfText(`${kind}/${id}${membersText(value, taskMemberText)}`);
  let digest = known.get(value);
  if (digest === undefined) known.set(value, (digest = digestOfText(`${kind}/${id}${canonicalText(value)}`)));
  return digest;
}

export function bucketOf(digest: number): number {
  return Math.floor(digest / (DIGEST_LIMIT / BUCKETS));
}

export function added(sum: number, digest: number): number {
  return sum + digest < DIGEST_LIMIT ? sum + digest : sum + digest - DIGEST_LIMIT;
}

/** A set of items, by bucket. */
export class Inventory {
  readonly sums: readonly number[];
  readonly #items: readonly AssignmentItem[];
  readonly #digests: number[] = [];
  /** The positions of each bucket's items. Most comparisons need only the sums. */
  #buckets: Map<number, number[]> | undefined;

  constructor(items: readonly AssignmentItem[]) {
    const sums = Array<number>(BUCKETS).fill(0);
    for (const item of items) {
      const digest = itemDigest(item);
      const bucket = bucketOf(digest);
      this.#digests.push(digest);
      sums[bucket] = added(sums[bucket] ?? 0, digest);
    }
    this.#items = items;
    this.sums = sums;
  }

  #positionsIn(bucket: number): readonly number[] {
    this.#buckets ??= Map.groupBy(this.#digests.keys(), (at) => bucketOf(this.#digests[at] ?? 0));
    return this.#buckets.get(bucket) ?? [];
  }

  digestsIn(bucket: number): readonly number[] {
    return this.#positionsIn(bucket).map((at) => this.#digests[at] ?? 0);
  }

  /** The bucket's items whose digests are not among `except`. */
  itemsIn(bucket: number, except: ReadonlySet<number>): AssignmentItem[] {
    return this.#positionsIn(bucket)
      .filter((at) => !except.has(this.#digests[at] ?? 0))
      .map((at) => this.#items[at] as AssignmentItem);
  }

  /** What a node tells the leader of these items, with the digests in the buckets `listed`. */
  claim(listed: readonly number[]): InventoryClaim {
    return { sums: this.sums, digests: listed.flatMap((bucket) => this.digestsIn(bucket)) };
  }

  /** The message with the items that the leader left out of it, because they were claimed. */
  completed(message: AssignmentMessage): AssignmentMessage {
    if (message.keepsAllBut === undefined) return message;
    const dropped = new Set(message.keepsAllBut);
    const kept = this.#items.filter((_, at) => !dropped.has(this.#digests[at] ?? 0));
    return { ...message, put: [...kept, ...message.put] };
  }
}
