/** A StatefulSet with `OrderedReady` scales only while its pods are ready. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { ReadCluster, running } from '../../../support/fixtures/kubernetes-reader.ts';
import { LEVEL_0_4 } from '../../../../src/base/feature-level.ts';

class Members extends ReadCluster {
  /** These return the ordinals of the pods afterwards. */
  async ordinals(): Promise<string> {
    await this.run(4);
    return (await this.names('Pod')).join('').replaceAll('db-', '');
  }

  async scale(replicas: number, spec: object = {}): Promise<string> {
    await this.put(running('StatefulSet', 'db', 'app:1', { replicas, ...spec }));
    return await this.ordinals();
  }

  async unready(...ordinals: number[]): Promise<string> {
    for (const { id, nodeId, slot, status } of this.store.all('task')) {
      const next = { ...status, at: this.log.nowMs, healthy: !ordinals.includes(slot - 1) };
      if (status.state === 'running') this.log.apply([{ kind: 'report-task', id, nodeId, status: next }]);
    }
    return await this.ordinals();
  }
}

test('a pod appears in its turn, also if it cannot start', async () => {
  const set = new Members(LEVEL_0_4);
  await set.scale(1);
  await set.unready(0);
  set.changeNodes((node) => ({ ...node, spec: { ...node.spec, availability: 'pause' } }));
  assert.deepEqual([await set.scale(3), await set.unready()], ['0', '01']);
});

test('scaling down waits for the pods that stay, and says so', async () => {
  const set = new Members(LEVEL_0_4);
  await set.scale(3);
  await set.unready(0);
  assert.equal(await set.scale(1), '012');
  assert.match(JSON.stringify((await set.get('StatefulSet', 'db')).status), /waits until pod db-0 is ready/);
  assert.equal(await set.unready(), '0');
  assert.doesNotMatch(JSON.stringify((await set.get('StatefulSet', 'db')).status), /waits/);
});

test('an unready pod goes once no lower pod is unready, and a deleted one holds up none', async () => {
  const set = new Members(LEVEL_0_4);
  await set.scale(3);
  await set.unready(0, 1, 2);
  assert.equal(await set.scale(0), '012');
  await set.as(LOCAL_ADMIN, 'task.remove', { ref: (await set.get('Pod', 'db-1')).metadata.uid });
  assert.deepEqual([await set.ordinals(), await set.unready(2)], ['02', '']);
});

test('neither a deletion nor a parallel set waits', async () => {
  for (const [podManagementPolicy, left] of Object.entries({ OrderedReady: '012', Parallel: '0' })) {
    const set = new Members(LEVEL_0_4);
    await set.scale(3, { podManagementPolicy });
    await set.unready(0, 1, 2);
    assert.equal(await set.scale(1, { podManagementPolicy }), left);
    await set.delete(running('StatefulSet', 'db', ''));
    assert.equal(await set.ordinals(), '');
  }
});

test('commands on services and stacks stop a set whose pods are all unready', async () => {
  const deploy = (set: Members, replicas: number) =>
    set.deployFiles('shop', [running('StatefulSet', 'db', 'app:1', { replicas })]);
  const scale = (set: Members): Promise<unknown> => {
    const { id: ref, meta, spec } = set.service('shop_db');
    const mode = { kind: 'replicated', replicas: 0 };
    return set.as(LOCAL_ADMIN, 'service.update', { ref, version: meta.version, spec: { ...spec, mode } });
  };
  const target = { stack: 'shop', definition: null, revision: 1, prune: false, digest: null };
  const commands: Record<string, (set: Members) => Promise<unknown>> = {
    scale,
    reflected: (set) => scale(set).then(() => set.keep()),
    deploy: (set) => deploy(set, 0),
    rollback: (set) => set.as(LOCAL_ADMIN, 'stack.apply', target),
    remove: (set) => set.as(LOCAL_ADMIN, 'service.remove', { ref: 'shop_db' }),
  };
  for (const [name, command] of Object.entries(commands)) {
    const set = new Members(LEVEL_0_4);
    for (const replicas of [0, 3]) await deploy(set, replicas);
    await set.run(4);
    assert.equal(await set.unready(0, 1, 2), '012');
    await command(set);
    assert.equal(await set.ordinals(), '', name);
  }
});
