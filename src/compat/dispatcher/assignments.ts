/** Assignments in the forms that older workers understand. */
import { peersOf } from '../../manager/cluster/dispatcher/core/assignments.ts';
import type { StateView } from '../../manager/state/view.ts';
import type { NodeId } from '../../model/ids.ts';
import { withPeers } from '../../model/network/peers.ts';
import type { AssignmentMessage } from '../../model/session/messages.ts';

/** Converts a message for an older worker, which has no `peer` items and expects peers inside each network. */
export function withPeersInside(
  view: StateView,
  nodeId: NodeId,
  message: AssignmentMessage,
): AssignmentMessage {
  // Preserve the identity of shared lists, so that they are encoded only once.
  if (![...message.put, ...message.remove].some(({ kind }) => kind === 'peer' || kind === 'network'))
    return message;
  const put = message.put
    .filter(({ kind }) => kind !== 'peer')
    .map((item) =>
      item.kind === 'network'
        ? { ...item, value: withPeers(item.value, peersOf(view, item.id), nodeId) }
        : item,
    );
  return { ...message, put, remove: message.remove.filter(({ kind }) => kind !== 'peer') };
}

/** Converts a message for an older worker, which refuses a set with a kind that it does not know. */
export function withoutMembers(message: AssignmentMessage): AssignmentMessage {
  const isKnown = ({ kind }: { readonly kind: string }): boolean => kind !== 'member';
  // Preserve the identity of shared lists, so that they are encoded only once.
  if (message.put.every(isKnown) && message.remove.every(isKnown)) return message;
  return { ...message, put: message.put.filter(isKnown), remove: message.remove.filter(isKnown) };
}
