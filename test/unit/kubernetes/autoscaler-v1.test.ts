/** One autoscaler through both of its versions. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ApiCluster } from '../../support/fixtures/kubernetes-api.ts';
import { at } from '../../support/fixtures/kubernetes-reader.ts';

const pathIn = (version: string): string =>
  `/apis/autoscaling/${version}/namespaces/shop/horizontalpodautoscalers`;
const metric = (name: string, averageUtilization: number): object => ({
  type: 'Resource',
  resource: { name, target: { type: 'Utilization', averageUtilization } },
});
const inV1 = (targetCPUUtilizationPercentage: number): object => ({
  apiVersion: 'autoscaling/v1',
  kind: 'HorizontalPodAutoscaler',
  metadata: { name: 'web' },
  spec: {
    scaleTargetRef: { kind: 'Deployment', name: 'web' },
    maxReplicas: 3,
    targetCPUUtilizationPercentage,
  },
});

test('a write in autoscaling/v1 changes the target for CPU, and keeps what only v2 shows', async () => {
  const cluster = new ApiCluster();
  const [v1, v2] = [`${pathIn('v1')}/web`, `${pathIn('v2')}/web`];
  assert.equal(at(await cluster.send('GET', '/apis/autoscaling'), 'preferredVersion.version'), 'v2');
  assert.partialDeepStrictEqual(await cluster.send('POST', pathIn('v1'), inV1(50)), inV1(50));
  const spec = (cpu: number): object => ({
    metrics: [metric('cpu', cpu), metric('memory', 70)],
    behavior: { scaleDown: { stabilizationWindowSeconds: 60 } },
  });
  await cluster.send('PATCH', v2, { spec: spec(50) });
  for (const [index, write] of [
    (body: object) => cluster.send('PUT', v1, body),
    (body: object) => cluster.send('PATCH', v1, body),
    (body: object) => cluster.send('PATCH', v1, body, 'strategic'),
    (body: object) => cluster.send('PATCH', `${v1}?force=true`, body, 'apply'),
  ].entries()) {
    assert.partialDeepStrictEqual(await write(inV1(60 + index)), inV1(60 + index));
    assert.partialDeepStrictEqual((await cluster.send('GET', v2)).spec, spec(60 + index));
  }
  assert.equal((await cluster.send('PATCH', `${v1}?fieldValidation=Strict`, { spec: spec(1) })).code, 422);
});
