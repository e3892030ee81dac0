/** A Deployment whose rollout passes its `progressDeadlineSeconds`, under `stack deploy` and the writes of `kubectl rollout`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { waitForStack } from '../../../../src/cli/commands/stack/after-deploy.ts';
import { TestCli } from '../../../support/cli.ts';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { at, ReadCluster, running } from '../../../support/fixtures/kubernetes-reader.ts';

const STALL = /its rollout has made no progress for 8s/;
const web = (image: string, more: object = {}) =>
  running('Deployment', 'web', image, { replicas: 2, progressDeadlineSeconds: 8, ...more });

async function deploy(cluster: ReadCluster, image: string, atomic: boolean) {
  const documents = [{ document: web(image), file: 'web.yaml', lines: 1 }];
  const target = { stack: 'shop', definition: null, revision: null, prune: false, manifests: { documents } };
  const timeoutMs = 300_000;
  await cluster.apply(target, atomic ? { atomicTimeoutMs: timeoutMs } : {});
  const clock = new ManualClock(cluster.log.nowMs);
  let printed = '';
  const cli = new TestCli().cliEnv((_, text) => void (printed += text));
  const revision = cluster.store.get('stack', 'shop')?.revision ?? 0;
  const waiting = waitForStack(
    { ...cli, clock },
    { call: cluster.call.bind(cluster) } as never,
    { stack: 'shop', services: ['shop_web'], changed: new Set(['shop_web']), before: new Map(), revision },
    { atomic, detach: false, timeoutMs } as never,
  );
  for (let second = 0; second < 30; second++) {
    await cluster.run(1);
    clock.advance(1_000);
  }
  return { exitCode: await waiting, printed };
}

async function serving(): Promise<ReadCluster> {
  const cluster = new ReadCluster();
  await cluster.elect();
  assert.equal((await deploy(cluster, 'app:1', false)).exitCode, 0);
  return cluster;
}

async function progress(cluster: ReadCluster): Promise<unknown> {
  return at(await cluster.get('Deployment', 'web'), 'status.conditions.1.reason');
}

const sets = async (cluster: ReadCluster): Promise<string[]> =>
  (await cluster.rows('ReplicaSet', 'Images', 'Current', 'Ready')).sort();

test('--atomic rolls back at the deadline, and the pods that stayed keep their template', async () => {
  const cluster = await serving();
  const pods = await cluster.names('Pod');
  for (let round = 0; round < 2; round++) {
    const { exitCode, printed } = await deploy(cluster, 'stuck', true);
    assert.equal(exitCode, 1);
    assert.match(printed, STALL);
    assert.match(printed, /Stack shop was rolled back/);
    assert.equal(await progress(cluster), 'NewReplicaSetAvailable');
    assert.deepEqual(await cluster.names('Pod'), pods);
  }
  await deploy(cluster, 'stuck', false);
  assert.deepEqual(await sets(cluster), ['app:1 2 2', 'stuck 1 0']);
});

test('--detach=false fails at the deadline, and the rollout can be paused, resumed and undone', async () => {
  const cluster = await serving();
  const pods = await cluster.names('Pod');
  const { exitCode, printed } = await deploy(cluster, 'stuck', false);
  assert.equal(exitCode, 1);
  assert.match(printed, STALL);
  assert.equal(await progress(cluster), 'ProgressDeadlineExceeded');
  for (const [document, seconds, reason] of [
    [web('stuck', { paused: true }), 20, 'DeploymentPaused'],
    [web('stuck'), 4, 'ReplicaSetUpdated'],
    [web('stuck'), 8, 'ProgressDeadlineExceeded'],
    [web('app:1'), 2, 'NewReplicaSetAvailable'],
  ] as const) {
    await cluster.put({ ...document, metadata: { name: 'web', namespace: 'default' } });
    await cluster.run(seconds);
    assert.equal(await progress(cluster), reason);
  }
  assert.deepEqual(await cluster.names('Pod'), pods);
});
