/**
 * The simulated workers of a process decode equal compressed lists once, which each real node does on its own machine.
 * Every worker still receives and decrypts all of its bytes, so the leader does the same work.
 */
import { isObject } from '../../src/base/is-object.ts';
import { ok, type Result } from '../../src/base/result.ts';
import type { AssignmentItem, SessionMessage } from '../../src/model/session/messages.ts';
import { parseSessionMessage } from '../../src/worker/connection/session-message.ts';

const LISTS_MAX = 256;
/** Newest last. */
const lists: { readonly bytes: Buffer; readonly put: readonly AssignmentItem[] }[] = [];

export function parseSharingLists(value: unknown): Result<SessionMessage> {
  if (!isObject(value) || !(value['compressed'] instanceof Uint8Array)) return parseSessionMessage(value);
  const { compressed, ...rest } = value;
  const known = lists.findLast(({ bytes }) => bytes.length === compressed.length && bytes.equals(compressed));
  const message = parseSessionMessage(known === undefined ? value : rest);
  if (!message.ok || message.value.kind !== 'assignments') return message;
  if (known !== undefined) return ok({ ...message.value, put: known.put });
  if (lists.push({ bytes: Buffer.from(compressed), put: message.value.put }) > LISTS_MAX) lists.shift();
  return message;
}
