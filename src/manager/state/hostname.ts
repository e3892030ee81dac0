/** How messages name a node. */
import type { StateView } from './view.ts';

/** Its id if the node was removed. */
export function hostnameOf(view: StateView, nodeId: string): string {
  return view.get('node', nodeId)?.description.hostname ?? nodeId;
}
