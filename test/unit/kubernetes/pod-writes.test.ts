/** Labels and annotations on single pods, and a deletion that waits for pods. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../src/base/feature-level.ts';
import { remove } from '../../../src/kubernetes/server/deletions.ts';
import { patch } from '../../../src/kubernetes/server/writes.ts';
import { selectedTasks } from '../../../src/manager/state/selector-index.ts';
import { FIRST_IMAGE_LABEL } from '../../../src/model/workload/run-labels.ts';
import { object, podSpec } from '../../support/fixtures/kubernetes.ts';
import { deployerOf } from '../../support/fixtures/kubernetes-cluster.ts';
import { at, ReadCluster, running, viewerOf } from '../../support/fixtures/kubernetes-reader.ts';
import { callOf } from '../../support/fixtures/kubernetes-requests.ts';

const web = running('Deployment', 'web', 'app:1', { replicas: 2 });
const policy = (matchLabels: object) =>
  object('NetworkPolicy', 'only', {
    apiVersion: 'networking.k8s.io/v1',
    spec: { podSelector: { matchLabels } },
  });

async function started(workload: object) {
  const cluster = new ReadCluster(LEVEL_0_4);
  await cluster.put(workload);
  await cluster.put(
    object('Service', 'main', { spec: { selector: { role: 'main' }, ports: [{ port: 80 }] } }),
  );
  await cluster.run(10);
  const [name] = await cluster.names('Pod');
  const change = (metadata: object, rest: object = {}) =>
    patch(callOf(cluster, `Pod/${name}`, { metadata, ...rest }, { caller: deployerOf('shop') }));
  return { cluster, name, change };
}

test('a pod gets labels and annotations in place, and a Service follows them', async () => {
  for (const workload of [web, object('Pod', 'web', { spec: podSpec() })]) {
    const { cluster, name, change } = await started(workload);
    const tasks = () => Array.from(cluster.store.all('task'), ({ id, desiredState }) => [id, desiredState]);
    const selected = () =>
      selectedTasks(cluster.store, cluster.service(cluster.stored(object('Service', 'main'))?.service).spec)
        .length;
    const before = tasks();
    await change({ labels: { role: 'main' }, annotations: { checksum: 'hidden-sum' } });
    await cluster.run(30);
    assert.deepEqual([await cluster.names('Pod', { labelSelector: 'role=main' }), selected()], [[name], 1]);
    const seen = await cluster.as(viewerOf(null), 'task.list', { service: null, node: null, stack: null });
    assert.doesNotMatch(JSON.stringify([seen, await cluster.get('Pod', name, viewerOf(null))]), /hidden-sum/);
    await change({ labels: { role: null } });
    await cluster.run(30);
    assert.deepEqual([tasks(), selected()], [before, 0]);
    assert.equal(at(await cluster.get('Pod', name), 'metadata.annotations.checksum'), 'hidden-sum');
  }
});

test("a change of a workload's pod is refused where it would have no effect", async () => {
  const { cluster, name, change } = await started(web);
  await assert.rejects(change({ labels: { app: null } }), /ties the pod to its Deployment/);
  await assert.rejects(change({}, { spec: podSpec({ image: 'app:2' }) }), /change its workload/);
  await assert.rejects(change({ resourceVersion: '1', labels: { a: 'b' } }), /has been modified/);
  await assert.rejects(change({ annotations: { a: 'b'.repeat(20_000) } }), /at most/);
  await change({ labels: { locked: 'yes' } });
  assert.match(
    (await cluster.put(policy({ locked: 'yes' }))).warnings.join(),
    /does not see the label locked/,
  );
  for (const [targetPort, isWarned] of [
    [80, false],
    ['http', true],
  ] as const) {
    const spec = { selector: { locked: 'yes' }, ports: [{ port: 80, targetPort }] };
    const { warnings } = await cluster.put(object('Service', 'locked', { spec }), undefined, {
      dryRun: true,
    });
    assert.equal(warnings.join().includes('does not see the label'), isWarned);
  }
  await change({ labels: { locked: null } });
  await assert.rejects(change({ labels: { locked: 'yes' } }), /NetworkPolicy selects whole workloads/);
  const spec = { selector: { named: 'yes' }, ports: [{ port: 80, targetPort: 'http' }] };
  await cluster.put(object('Service', 'named', { spec }));
  await assert.rejects(change({ labels: { named: 'yes' } }), /named, published or routed port/);

  const { uid } = (await cluster.get('Pod', name)).metadata;
  const write = { verb: 'update', uid, podMetadata: { labels: { a: 'b' }, annotations: {} } };
  await assert.rejects(cluster.put(object('Pod', name), deployerOf('blog'), write), { code: 'NOT_FOUND' });
});

test('a label that a variable of a stored Pod has cannot change', async () => {
  const env = [{ name: 'R', valueFrom: { fieldRef: { fieldPath: "metadata.labels['role']" } } }];
  const { change } = await started(object('Pod', 'web', { spec: podSpec({ env }) }));
  await assert.rejects(change({ labels: { role: 'main' } }), /would replace the Pod/);
});

test('a new label leaves the record of the image with which a container began', async () => {
  const { cluster, change } = await started(object('Pod', 'web', { spec: podSpec() }));
  const [{ id, spec }] = cluster.store.all('task');
  const labels = { ...spec.container.labels, [FIRST_IMAGE_LABEL]: 'app:0' };
  const changed = { spec: { ...spec, container: { ...spec.container, labels } } };
  cluster.log.apply([{ kind: 'patch-task', id, patch: changed, expect: null }]);
  await change({ labels: { role: 'main' } });
  assert.deepEqual(cluster.store.get('task', id)?.spec.container.labels, { ...labels, role: 'main' });
});

test('after a deletion in the foreground, the workload goes with its last pod', async () => {
  const { cluster } = await started(web);
  const events = cluster.watch('Deployment', cluster.store.index);
  const types = async () => (await events()).map(({ type }) => type);
  for (let count = 0; count < 2; count++)
    await remove(callOf(cluster, 'Deployment/web', { propagationPolicy: 'Foreground' }, { type: 'plain' }));
  assert.deepEqual(at(await cluster.get('Deployment', 'web'), 'metadata.finalizers'), ['foregroundDeletion']);
  assert.deepEqual([await types(), (await cluster.names('Pod')).length], [['MODIFIED'], 2]);
  await cluster.run(60);
  assert.deepEqual([(await types()).at(-1), await cluster.names('Pod')], ['DELETED', []]);
});

test('ReplicaSets, the Jobs of a CronJob and endpoints keep labels and annotations', async () => {
  const { cluster } = await started(web);
  const jobTemplate = { spec: { template: { spec: podSpec({}, { restartPolicy: 'Never' }) } } };
  await cluster.put(
    object('CronJob', 'report', { apiVersion: 'batch/v1', spec: { schedule: '* * * * *', jobTemplate } }),
  );
  await cluster.run(70);
  for (const kind of ['ReplicaSet', 'Job', 'Endpoints', 'EndpointSlice']) {
    const [name] = await cluster.names(kind, { namespace: 'shop' });
    const change = (metadata: object, caller = deployerOf('shop')) =>
      patch(callOf(cluster, `${kind}/${name}`, { metadata }, { caller }));
    const labelled = () => cluster.names(kind, { labelSelector: 'team=a' });
    await change({ labels: { team: 'a' } });
    await change({ annotations: { note: 'b' } });
    await cluster.put(running('Deployment', 'web', `app:${kind}`));
    assert.deepEqual(await labelled(), [name]);
    assert.equal(at(await cluster.get(kind, name), 'metadata.annotations.note'), 'b');
    for (const caller of [deployerOf('blog'), viewerOf(null)])
      await assert.rejects(change({ labels: { team: 'b' } }, caller), /may not/);
    await assert.rejects(change({ labels: { 'pod-template-hash': 'a' } }), /ties it/);
    await assert.rejects(change({ finalizers: ['a.test/b'] }), /read-only/);
    await change({ labels: { team: null } });
    assert.deepEqual(await labelled(), []);
  }
});

test('annotations beyond the room of their owner are refused, until an annotated object is gone', async () => {
  const { cluster } = await started(web);
  const roll = async (count: number): Promise<string[]> => {
    for (let i = 0; i < count; i++) await cluster.put(running('Deployment', 'web', `app:${count}.${i}`));
    return await cluster.names('ReplicaSet');
  };
  const metadata = { labels: { noted: 'yes' }, annotations: { note: 'a'.repeat(15_000) } };
  const annotate = (name = '') => patch(callOf(cluster, `ReplicaSet/${name}`, { metadata }));
  const [fifth, ...others] = await roll(4);
  for (const name of others) await annotate(name);
  await assert.rejects(annotate(fifth), /together; remove some/);
  assert.deepEqual(await cluster.names('ReplicaSet', { labelSelector: 'noted' }), others);
  await annotate((await roll(11))[0]);
});
