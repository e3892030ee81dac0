/** A cluster that was off for longer than its certificates last. */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { decodeCheckpoint } from '../../src/manager/state/codec.ts';
import { readSnapshotFile } from '../../src/membership/recovery/snapshot-file.ts';
import { issueNodeCertificate } from '../../src/pki/certificate-authority.ts';
import { createSigningRequest } from '../../src/pki/signing-request.ts';
import type { Daemon } from '../e2e/lib/daemon.ts';
import { waitFor } from '../support/wait.ts';
import { addressOf, LocalCluster, NODE_FLAGS } from './lib/cluster.ts';

const DAY_MS = 86_400_000;

let cluster: LocalCluster;
before(() => {
  cluster = new LocalCluster();
});
after(() => cluster.remove());

test('managers with expired certificates form a cluster again, and workers are readmitted or join anew', async () => {
  const first = await cluster.init('m1');
  const managers: readonly Daemon[] = [first, await cluster.join('m2', first, 'manager')];
  const areTogether = async (): Promise<boolean> => {
    const infos = await Promise.all(managers.map((manager) => manager.call('info', {}, 2_000)));
    return infos.every(({ raft }) => raft?.members === 2 && raft.leaderNodeId !== null);
  };
  await waitFor('two managers', areTogether);
  const file = join(first.dataDir, '..', 'state.snap');
  await first.run('snapshot', 'save', file);
  const contents = decodeCheckpoint((await readSnapshotFile(file)).state);
  assert.ok(contents.ok);
  const [state] = contents.value.tables.cluster;
  assert.ok(state !== undefined);
  const worker = await cluster.join('w1', first, 'worker');
  const returning = await cluster.join('w2', first, 'worker');
  await first.run('node', 'update', '--label-add', 'rack=7', (await returning.call('info', {})).nodeId);
  const nodes: readonly Daemon[] = [...managers, worker, returning];
  const nodeIds = await Promise.all(nodes.map(async (manager) => (await manager.call('info', {})).nodeId));
  await Promise.all(nodes.map((node) => node.stop()));

  const authority = { certificatePem: state.rootCertificatePem, privateKeyPem: state.rootKeyPem };
  for (const [index, { dataDir }] of nodes.entries()) {
    const csrPem = await createSigningRequest(readFileSync(join(dataDir, 'node.key'), 'utf8'));
    const nodeId = nodeIds[index] ?? '';
    const role = index < managers.length ? 'manager' : 'worker';
    const who = { csrPem, nodeId, role, clusterId: state.id } as const;
    const ended = await issueNodeCertificate(authority, {
      ...who,
      nowMs: Date.now() - DAY_MS,
      lifetimeMs: 3_600_000,
    });
    assert.ok(ended.ok);
    assert.ok(new X509Certificate(ended.value).validToDate.getTime() < Date.now());
    writeFileSync(join(dataDir, 'node.crt'), ended.value);
  }

  await Promise.all(managers.map((manager) => manager.start('daemon')));
  await waitFor('two managers again', areTogether);

  const ref = nodeIds[3] ?? '';
  const isReady = async (): Promise<boolean> =>
    (await first.call('node.inspect', { ref })).status.state === 'ready';
  await returning.start('daemon');
  await waitFor('the advice', async () =>
    (await first.attempt('node', 'ls')).stderr.includes(`swarmd node readmit ${ref}`),
  );
  assert.equal(await isReady(), false);
  await first.run('node', 'readmit', ref);
  await waitFor('the readmitted worker', isReady);
  const { spec, readmission } = await first.call('node.inspect', { ref });
  assert.deepEqual([spec.labels, readmission], [{ rack: '7' }, undefined]);

  const { worker: token } = await first.call('cluster.tokens', { rotate: null });
  await worker.start('join', '--token', token, await addressOf(first), ...NODE_FLAGS);
  assert.notEqual((await worker.call('info', {})).nodeId, nodeIds[2]);
});
