/** Splits assignment sets into messages of bounded size. */
import type { AssignmentItem, AssignmentMessage } from '../../../../model/session/messages.ts';

/** The content of one message of an assignment set. */
export type Part = Pick<AssignmentMessage, 'put' | 'remove'>;

/** Approximate bytes of items in one message. The leader keeps a TLS buffer of its size for each node. */
const MESSAGE_BYTES_TARGET = 256 * 1024;
/** Assumed size of an item without a payload. */
const ITEM_BYTES_ESTIMATE = 2_048;
/** Removals per message. */
const REMOVALS_MAX = 512;
/** The least that an endpoint, member or peer counts for, so that a message has at most 512 of them. */
const RECORD_BYTES_MIN = 512;

/** These records are in the lists of many nodes, and are measured once. */
const recordBytes = new WeakMap<AssignmentItem, number>();
const measure = (item: AssignmentItem): number => Math.max(RECORD_BYTES_MIN, JSON.stringify(item).length);

function weightOf(item: AssignmentItem): number {
  if (item.kind === 'endpoint' || item.kind === 'member' || item.kind === 'peer')
    return recordBytes.getOrInsertComputed(item, measure);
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
  notes: Pick<AssignmentMessage, 'withdrawal' | 'unrouted' | 'keepsAllBut'>,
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
