import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inServedVersion } from '../../../../src/manager/controllers/kubernetes/schema/normalize.ts';
import type { KubernetesDocument } from '../../../../src/model/kubernetes/document.ts';
import { deploy, object, podSpec, workload } from '../../../support/fixtures/kubernetes.ts';

const old = (apiVersion: string, one: object): object => ({ ...one, apiVersion });

test('the translator reads an old version as it reads the served one', () => {
  const pod = podSpec({ resources: { requests: { cpu: '100m' } } });
  const paths = [{ path: '/', backend: { serviceName: 'web', servicePort: 80 } }];
  const scaleTargetRef = { kind: 'Deployment', name: 'web' };
  const objects = [
    old('extensions/v1beta1', workload('Deployment', 'web', { replicas: 8 }, pod)),
    old('apps/v1beta1', workload('StatefulSet', 'db')),
    object('Service', 'web', { spec: { selector: { app: 'web' }, ports: [{ port: 80 }] } }),
    old(
      'extensions/v1beta1',
      object('Ingress', 'web', { spec: { rules: [{ host: 'shop.test', http: { paths } }] } }),
    ),
    old(
      'autoscaling/v1',
      object('HorizontalPodAutoscaler', 'web', {
        spec: { scaleTargetRef, maxReplicas: 9, targetCPUUtilizationPercentage: 40 },
      }),
    ),
    old('policy/v1beta1', object('PodDisruptionBudget', 'none', { spec: { minAvailable: 1, selector: {} } })),
  ];
  const served = objects.map((one) => inServedVersion(one as KubernetesDocument));
  assert.deepEqual(deploy(served).plan.services, deploy(objects).plan.services);
});
