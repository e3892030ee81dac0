/** Workloads with fields that take effect only at feature level 9, and which were stored before that. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { toDefinition } from '../../../../../src/stacks/compose/definition.ts';
import { readManifests } from '../../../../../src/stacks/formats/detect.ts';
import { loadManifests } from '../../../../../src/stacks/formats/load.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { ReadCluster } from '../../../../support/fixtures/kubernetes-reader.ts';

const SHOP = { namespace: 'shop' };
const LOGINS = ['one', 'two'];
const login = (name: string) => {
  const stringData = { '.dockercfg': JSON.stringify({ 'docker.io': { username: name, password: 'p' } }) };
  return object('Secret', name, { type: 'kubernetes.io/dockercfg', stringData }, SHOP);
};
const pod = (image: string, restartPolicy: string) =>
  podSpec(
    { image, stdin: true, stdinOnce: true, terminationMessagePolicy: 'FallbackToLogsOnError' },
    {
      restartPolicy,
      dnsPolicy: 'None',
      dnsConfig: { nameservers: ['192.0.2.1'] },
      imagePullSecrets: LOGINS.map((name) => ({ name })),
    },
  );
const POLICIES = {
  completionMode: 'Indexed',
  completions: 2,
  backoffLimitPerIndex: 0,
  maxFailedIndexes: 1,
  successPolicy: { rules: [{ succeededCount: 1 }] },
  podFailurePolicy: { rules: [{ action: 'FailJob', onExitCodes: { operator: 'In', values: [3] } }] },
};

function upgrade(cluster: ReadCluster): void {
  cluster.changeNodes((node) => ({ ...node, description: { ...node.description, featureLevel: LEVEL_0_4 } }));
  cluster.log.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
}

test('neither the upgrade nor a write after it runs a Job again, or replaces a pod', async () => {
  const cluster = new ReadCluster(LEVEL_0_3);
  const files = [
    ...LOGINS.map(login),
    ...['done', 'crash', 'stuck'].map((name) => workload('Job', name, POLICIES, pod(name, 'Never'), SHOP)),
    ...['Deployment', 'StatefulSet', 'DaemonSet'].map((kind) =>
      workload(kind, kind.toLowerCase(), {}, pod('app', 'Always'), SHOP),
    ),
    ...['app', 'once'].map((name) => object('Pod', name, { spec: pod(name, 'Never') }, SHOP)),
  ];
  const settled = async () => {
    await cluster.keep();
    await cluster.run(30);
    return {
      tasks: Array.from(cluster.store.all('task'), ({ id, desiredState }) => [id, desiredState]),
      runs: Array.from(cluster.store.all('service'), ({ jobRuns }) => jobRuns),
    };
  };
  await cluster.deployFiles('shop', files);
  const before = await settled();
  upgrade(cluster);
  assert.deepEqual(await settled(), before);
  await cluster.put(object('ConfigMap', 'other', { data: { a: 'b' } }));
  assert.deepEqual(await settled(), before);
  await cluster.deployFiles('shop', files);
  assert.deepEqual(await settled(), before);
  assert.equal(cluster.service('shop_done').spec.job?.successCount, 1);
});

test('a Job of 0.2.0 with a policy does not expire after the upgrade, and so run again', async () => {
  const cluster = new ReadCluster(LEVEL_0_3);
  const settings = { ...POLICIES, ttlSecondsAfterFinished: 10 };
  const job = workload('Job', 'seed', settings, podSpec({}, { restartPolicy: 'Never' }), SHOP);
  const files = readManifests([{ file: 'old.yaml', text: JSON.stringify(job) }]) ?? assert.fail();
  const definition = toDefinition(loadManifests(files, 'shop', undefined, LEVEL_0_3 - 1));
  await cluster.deployFiles('shop', [], { manifests: undefined, definition });
  const deployed = async () => {
    await cluster.deployFiles('shop', [job]);
    await cluster.run(60);
    return Array.from(cluster.store.all('task'), ({ id }) => id);
  };
  const before = await deployed();
  assert.equal(before.length, 2);
  upgrade(cluster);
  assert.deepEqual(await deployed(), before);
  assert.deepEqual(await deployed(), before);
});
