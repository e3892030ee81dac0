/**
 * Each node's address as a /32. An overlay subnet that contained one would shadow the route to that node, so the nodes
 * would refuse to create the network.
 */
import type { Change } from '../../state/actions.ts';
import type { Follower, StateView } from '../../state/view.ts';
import { type Ipv4Block, parseIpv4 } from './ipv4.ts';

export interface NodeBlock {
  readonly block: Ipv4Block;
  readonly name: string;
}

class NodeBlockCache implements Follower {
  blocks: readonly NodeBlock[] | null = null;

  changed({ table, before, after }: Change): void {
    if (table !== 'node') return;
    const isSame =
      before?.status.address === after?.status.address &&
      before?.description.hostname === after?.description.hostname;
    if (!isSame) this.blocks = null;
  }
}

const nodeBlockCache = (): NodeBlockCache => new NodeBlockCache();

export function nodeBlocks(view: StateView): readonly NodeBlock[] {
  const cache = view.derived(nodeBlockCache);
  cache.blocks ??= [...view.all('node')].flatMap(({ status, description }) => {
    const first = parseIpv4(status.address);
    return first === null ? [] : [{ block: { first, prefixLength: 32 }, name: description.hostname }];
  });
  return cache.blocks;
}
