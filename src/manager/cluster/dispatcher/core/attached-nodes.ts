/** An incrementally maintained index of the nodes on each network. */
import type { NetworkId, NodeId } from '../../../../model/ids.ts';
import { reverseIndex } from '../../../state/reverse-index.ts';
import type { StateView } from '../../../state/view.ts';

const attachmentIndex = reverseIndex(
  'node',
  ({ attachments }) => attachments.map(({ networkId }) => networkId),
  ['attachments'],
);

export function attachedNodes(view: StateView, id: NetworkId): Iterable<NodeId> {
  return view.derived(attachmentIndex).ids.get(id);
}
