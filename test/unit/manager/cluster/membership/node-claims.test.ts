/** Copies of a node, and the nodes that a new one replaces. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../../../src/base/errors.ts';
import {
  DUPLICATE_METHOD,
  nodeFates,
  rejectDuplicate,
} from '../../../../../src/manager/cluster/membership/node-claims.ts';
import type { StateView } from '../../../../../src/manager/state/view.ts';
import type { ClusterNode } from '../../../../../src/model/objects.ts';
import { RESTORED } from '../../../../../src/model/status/texts.ts';
import type { RpcConnection } from '../../../../../src/rpc/types.ts';
import { formerNodes } from '../../../../../src/worker/core/former-nodes.ts';
import { aCluster, aNode } from '../../../../support/fixtures/builders.ts';

function viewOf(nodes: readonly ClusterNode[], blocked: readonly string[] = []): StateView {
  const cluster = { ...aCluster(), blockedNodes: blocked.map((id) => ({ id })) };
  const view = {
    all: () => [cluster],
    get: (_table: string, id: string) => nodes.find((node) => node.id === id),
  };
  return view as unknown as StateView;
}

/** A daemon of node n1 that answers every call with `answer`. */
function daemonAt(host: string, answer: string | SwarmdError): RpcConnection & { readonly calls: string[] } {
  const calls: string[] = [];
  const call = (method: string): Promise<string> => {
    calls.push(method);
    return typeof answer === 'string' ? Promise.resolve(answer) : Promise.reject(answer);
  };
  return { peer: { nodeId: 'n1' }, remoteAddress: `${host}:40000`, call, calls } as never;
}

function open(held: RpcConnection, connection: RpcConnection, previousSession = ''): Promise<void> {
  const context = { connection, signal: new AbortController().signal };
  return rejectDuplicate({ connectionOf: () => held }, viewOf([aNode('n1')]), { previousSession }, context);
}

test('a second daemon is refused and told where the first one runs, which may be of 0.1.0', async () => {
  for (const answer of ['first', new SwarmdError('INVALID_ARGUMENT', 'no such call')]) {
    const [original, copy] = [daemonAt('192.0.2.1', answer), daemonAt('192.0.2.2', 'second')];
    await assert.rejects(open(original, copy), /node n1 is already running on \S+ \(192\.0\.2\.1\)/);
    assert.deepEqual(
      [original, copy].map(({ calls }) => calls.includes(DUPLICATE_METHOD)),
      [false, true],
    );
  }
});

test('a node that moved, or reconnects, replaces its own session', async () => {
  const silent = daemonAt('192.0.2.1', new SwarmdError('TIMEOUT', 'no answer'));
  await open(silent, daemonAt('192.0.2.1', 'first'), 'session');
  assert.deepEqual(silent.calls, []);
  await open(silent, daemonAt('192.0.2.2', 'second'));
  await open(daemonAt('192.0.2.1', 'first'), daemonAt('192.0.2.2', 'first'), 'session');
});

test('a node is gone when it was removed, was a manager before a restore, or had the address of the caller', () => {
  const down = (id: string, message: string): ClusterNode => ({
    ...aNode(id),
    status: { state: 'down', message, address: '' },
  });
  const nodes = [
    {
      ...aNode('restored'),
      status: { state: 'down', reason: 'Restored', message: 'any', address: '' },
    } as const,
    down('restored by 0.1.0', RESTORED),
    down('stopped', 'heartbeat failure'),
    { ...aNode('replaced'), rpcAddress: 'a:2377' },
  ];
  const nodeIds = ['removed', 'restored', 'restored by 0.1.0', 'replaced', 'stopped', 'foreign'];
  const fates = nodeFates(viewOf(nodes, ['removed']), { nodeIds, rpcAddress: 'a:2377' });
  assert.deepEqual(fates, ['gone', 'gone', 'gone', 'gone', 'member', 'unknown']);
});

test('only what belongs to a node that will not return is removed, and never while its daemon runs', () => {
  const remnants = [
    { nodeId: 'wiped', clusterId: 'other', isFromOwnDirectory: true },
    { nodeId: 'removed', isFromOwnDirectory: false },
    { nodeId: 'after the snapshot', clusterId: 'own', isFromOwnDirectory: false },
    { nodeId: 'stopped', clusterId: 'own', isFromOwnDirectory: false },
    { nodeId: 'foreign', clusterId: 'other', isFromOwnDirectory: false },
  ];
  const fates = new Map([
    ['removed', 'gone'],
    ['after the snapshot', 'unknown'],
    ['stopped', 'member'],
    ['foreign', 'unknown'],
  ] as const);
  const former = (live: readonly string[]): string[] => [
    ...formerNodes(remnants, { clusterId: 'own', live: new Set(live), fates }),
  ];
  assert.deepEqual(former([]), ['wiped', 'removed', 'after the snapshot']);
  assert.deepEqual(former(remnants.map(({ nodeId }) => nodeId)), []);
});
