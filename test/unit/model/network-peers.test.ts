import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withPeers } from '../../../src/model/network/peers.ts';
import type { NetworkRecord, PeerRecord } from '../../../src/model/session/messages.ts';

const network = { id: 'app' } as NetworkRecord;
const node = (nodeId: string, host: number, down?: true) =>
  ({
    nodeId,
    address: `192.0.2.${host}`,
    attachments: [{ networkId: network.id, address: `10.16.1.${host}/24` }],
    ...(down ? { down } : {}),
  }) as unknown as PeerRecord;

test('a node whose machine joined again is not a peer of its successor or of any other node', () => {
  const nodes = [node('former', 1, true), node('successor', 1), node('other', 2), node('lost', 3, true)];
  const peersOf = (own: string) => withPeers(network, nodes, own).peers.map(({ nodeId }) => nodeId);
  assert.deepEqual(peersOf('successor'), ['lost', 'other']);
  assert.deepEqual(peersOf('other'), ['lost', 'successor']);
});
