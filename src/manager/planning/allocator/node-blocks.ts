/**
 * Each node's address as a /32. An overlay subnet that contained one would shadow the route to that node, so the nodes
 * would refuse to create the network. One in a network of a node's machine would hide its neighbours.
 */
import type { ClusterNode } from '../../../model/objects.ts';
import type { Change } from '../../state/actions.ts';
import type { DerivedState, StateView } from '../../state/view.ts';
import { type Ipv4Block, parseBlock, parseIpv4 } from './ipv4.ts';

export interface NodeBlock {
  readonly block: Ipv4Block;
  readonly name: string;
}

class NodeBlockCache implements DerivedState<'node'> {
  readonly tables = ['node'] as const;
  blocks: readonly NodeBlock[] | null = null;

  changed({ before, after }: Change<'node'>): void {
    const isSame =
      before?.status.address === after?.status.address &&
      before?.description.hostname === after?.description.hostname;
    if (!isSame) this.blocks = null;
  }
}

const nodeBlockCache = (): NodeBlockCache => new NodeBlockCache();

export function nodeBlocks(view: StateView): readonly NodeBlock[] {
  const cache = view.derived(nodeBlockCache);
  cache.blocks ??= [...view.all('node')].flatMap(addressBlock);
  return cache.blocks;
}

type Host = Pick<ClusterNode, 'status' | 'description'>;

function addressBlock({ status, description }: Host): NodeBlock[] {
  const first = parseIpv4(status.address);
  return first === null ? [] : [{ block: { first, prefixLength: 32 }, name: description.hostname }];
}

/** A prefix this short covers a whole private range, and says nothing of where machines are. */
const FLAT_PREFIX = 8;

/** The networks of the nodes' machines, each once, and then the nodes' addresses. */
export function hostBlocks(nodes: Iterable<Host>): NodeBlock[] {
  const all = [...nodes];
  const networks = new Map<string, NodeBlock>();
  for (const { description } of all) {
    for (const text of description.hostNetworks ?? []) {
      const block = networks.has(text) ? null : parseBlock(text);
      if (block?.ok === true && block.value.prefixLength > FLAT_PREFIX)
        networks.set(text, { block: block.value, name: description.hostname });
    }
  }
  return [...networks.values(), ...all.flatMap(addressBlock)];
}
