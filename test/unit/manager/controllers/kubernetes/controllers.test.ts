/** What writes of Kubernetes' objects do to jobs and to autoscaled workloads. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { KubernetesCluster } from '../../../../support/fixtures/kubernetes-cluster.ts';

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
