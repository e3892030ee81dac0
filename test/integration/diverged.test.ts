/** A manager whose log contradicts its state finds that out while it starts. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { systemClock } from '../../src/base/clock.ts';
import { silentLogger } from '../../src/base/log.ts';
import { seededRandom } from '../support/fakes/seeded-random.ts';
import type { StateCheck } from '../../src/manager/state/actions.ts';
import { encodeBatch } from '../../src/manager/state/codec.ts';
import { openOnDisk } from '../../src/raft/open-on-disk.ts';
import { waitFor } from '../support/wait.ts';
import { LocalCluster } from './lib/cluster.ts';

let cluster: LocalCluster;
before(() => {
  cluster = new LocalCluster();
});
after(() => cluster.remove());

test('a daemon that cannot continue exits with the reason, also during startup', async () => {
  const manager = await cluster.init('m1');
  await manager.stop();
  const { raftId } = JSON.parse(readFileSync(join(manager.dataDir, 'identity.json'), 'utf8')) as {
    raftId: number;
  };
  const stateMachine = { apply: () => null, snapshot: () => [], restore: () => {} };
  const node = await openOnDisk(
    join(manager.dataDir, 'raft'),
    { memberId: raftId },
    {
      stateMachine,
      transport: { send: () => {} },
      clock: systemClock(),
      random: seededRandom(1),
      log: silentLogger,
      onStatus: () => {},
      onFatal: assert.fail,
    },
  );
  await waitFor('its lead', () => node.status().role === 'leader');
  const propose = async (before: StateCheck | null): Promise<number> => {
    const data = encodeBatch({ at: Date.now(), actions: [{ kind: 'check', slice: 0, before }] });
    const outcome = await node.propose(data, AbortSignal.timeout(10_000));
    assert.ok(outcome.kind === 'committed');
    return outcome.index;
  };
  await propose({ index: await propose(null), digest: `2:${'0'.repeat(64)}` });
  await node.stop();
  const { code, stderr } = await manager.attempt('daemon');
  assert.equal(code, 1);
  assert.match(stderr, /the state of this manager differs from the leader's/);
});
