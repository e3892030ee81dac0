/** What writes of Kubernetes' objects do to jobs and to autoscaled workloads. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { deployerOf, KubernetesCluster } from '../../../../support/fixtures/kubernetes-cluster.ts';

test('a Job does not run again for a ConfigMap, a label or a limit', async () => {
  const cluster = new KubernetesCluster();
  const settings = (value: string) => object('ConfigMap', 'app', { data: { KEY: value } });
  const job = (image: string, spec: object = {}, metadata: object = {}) => {
    const pod = podSpec({ image, envFrom: [{ configMapRef: { name: 'app' } }] }, { restartPolicy: 'Never' });
    return workload('Job', 'migrate', spec, pod, metadata);
  };
  for (const one of [job('app:1'), settings('a'), settings('b')]) await cluster.put(one);
  await cluster.put(job('app:1', { backoffLimit: 1, parallelism: 2 }, { labels: { a: 'b' } }));
  assert.equal(cluster.service('shop_migrate').jobIteration, undefined);
  await cluster.put(job('app:2'));
  assert.equal(cluster.service('shop_migrate').jobIteration, 1);
});

test('a write of an autoscaled workload sets its count, and one of its autoscaler keeps it', async () => {
  const cluster = new KubernetesCluster();
  const web = (replicas: number) =>
    workload('Deployment', 'web', { replicas }, podSpec({ resources: { requests: { cpu: 1 } } }));
  const scaler = (maxReplicas: number) =>
    object('HorizontalPodAutoscaler', 'web', {
      spec: { scaleTargetRef: { kind: 'Deployment', name: 'web' }, minReplicas: 2, maxReplicas },
    });
  const counts: unknown[] = [];
  for (const one of [web(1), scaler(9), web(7), scaler(5), scaler(9), web(0), web(4)]) {
    await cluster.put(one);
    counts.push(cluster.service('shop_web').spec.mode);
  }
  assert.deepEqual(
    counts,
    [1, 2, 7, 5, 5, 0, 4].map((replicas) => ({ kind: 'replicated', replicas })),
  );
});

test('`service scale` from 0 says that the autoscaler stays off', async () => {
  const cluster = new KubernetesCluster();
  const scaleUp = async (): Promise<string> => {
    await cluster.put(
      workload('Deployment', 'web', { replicas: 0 }, podSpec({ resources: { requests: { cpu: 1 } } })),
    );
    const { id: ref, meta, spec } = cluster.service('shop_web');
    const update = { ref, version: meta.version, spec: { ...spec, mode: { ...spec.mode, replicas: 3 } } };
    return JSON.stringify(await cluster.as(deployerOf('shop'), 'service.update', update));
  };
  assert.doesNotMatch(await scaleUp(), /stays off/);
  const spec = { scaleTargetRef: { kind: 'Deployment', name: 'web' }, maxReplicas: 5 };
  await cluster.put(object('HorizontalPodAutoscaler', 'auto', { spec }));
  assert.match(await scaleUp(), /autoscaler auto stays off/);
});
