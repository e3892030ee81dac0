import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { ENDPOINT_METHOD, PeerLinks, RAFT_METHOD } from '../../../src/raft/thread/peer-links.ts';
import { asNode, createCluster, TestNet } from '../rpc/cluster.ts';
import { waitFor } from '../../support/wait.ts';

const patient = { timeoutMs: 60_000 };

it('a manager that connects is dialed at once, without waiting for the backoff', async () => {
  const cluster = await createCluster('cluster1');
  const own = await cluster.issue('m1', 'manager');
  const net = new TestNet();
  let asked = 0;
  let isDirect = false;
  const ended: number[] = [];
  const frames: number[] = [];
  const server = await net.listen(await cluster.issue('m2', 'manager'), {
    handlers: {
      calls: {
        [ENDPOINT_METHOD]: async (_params, { connection }) => {
          asked += 1;
          if (asked === 1) throw new SwarmdError('UNAVAILABLE', 'Raft is not running on this node yet');
          // This connection is closed once the direct one stands; only the loss of that one is examined.
          void connection.closed.then(() => (isDirect = true));
          return { port: server.address.port };
        },
      },
      streams: {},
      notifications: { [RAFT_METHOD]: (frame) => void frames.push(frame[0] ?? -1) },
    },
  });
  const member = { id: 2, nodeId: 'm2', address: `127.0.0.1:${server.address.port}`, voter: true };
  // Time stands still: no wait ends by itself.
  const links = new PeerLinks({
    credentials: () => asNode(own, { expectRole: 'manager' }),
    clock: new ManualClock(Date.now()),
    random: seededRandom(1),
    log: silentLogger,
    onEnded: (memberId) => ended.push(memberId),
  });
  try {
    links.connect([member]);
    await waitFor('the first attempt', () => asked === 1, patient);
    links.peerConnected('m2');
    await waitFor('the direct connection', () => isDirect, patient);
    await waitFor(
      'a frame that arrives',
      () => {
        links.send(member, [Uint8Array.of(7)]);
        return frames.length > 0;
      },
      patient,
    );
    assert.equal(asked, 2);
    assert.deepEqual(ended, []);
    await server.close();
    await waitFor('the end of its process', () => ended.length > 0, patient);
    assert.deepEqual(ended, [2]);
  } finally {
    await links.close();
    await net.stop();
  }
});
