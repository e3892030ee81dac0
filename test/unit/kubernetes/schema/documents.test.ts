import assert from 'node:assert/strict';
import { test } from 'node:test';
import { canonicalQuantity } from '../../../../src/model/kubernetes/quantity.ts';
import { decodeBody } from '../../../../src/manager/controllers/kubernetes/schema/decode.ts';
import { normalize } from '../../../../src/manager/controllers/kubernetes/schema/normalize.ts';
import { resources } from '../../../../src/manager/controllers/kubernetes/schema/resources.ts';
import type { KubernetesDocument } from '../../../../src/model/kubernetes/document.ts';
import { nodeOf } from '../../../../src/stacks/formats/kubernetes/given.ts';
import { loadManifests } from '../../../../src/stacks/formats/load.ts';
import { publicUnits } from '../../../support/fixtures/public-units.ts';
import { readData } from '../../../support/shared-data.ts';
import { anObject, at, aWorkload, patch, replace, WEB } from '../../../support/fixtures/kubernetes-writes.ts';
import { violations } from '../../../support/fixtures/kubernetes-schemas.ts';

test("a workload is served with Kubernetes' defaults, in its served version and with the schema's types", () => {
  const container = {
    name: 'web',
    image: 'web',
    args: [1, null],
    tty: 'yes',
    colour: 'red',
    stdin: false,
    resources: { limits: { cpu: 0.5 } },
    ports: [null, { containerPort: '80' }],
    readinessProbe: { httpGet: { port: '80' } },
  };
  const template = {
    metadata: { labels: { version: 2 } },
    spec: { containers: [container], volumes: [{ name: 'a' }] },
  };
  assert.deepEqual(
    normalize(anObject('extensions/v1beta1', 'Deployment', { spec: { replicas: '2', template } })),
    anObject('apps/v1', 'Deployment', {
      spec: {
        replicas: 2,
        progressDeadlineSeconds: 600,
        revisionHistoryLimit: 10,
        selector: { matchLabels: { version: '2' } },
        strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: 1, maxUnavailable: 1 } },
        template: {
          metadata: { labels: { version: '2' } },
          spec: {
            containers: [
              {
                name: 'web',
                image: 'web',
                imagePullPolicy: 'Always',
                args: ['1', ''],
                tty: true,
                resources: { limits: { cpu: '500m' } },
                ports: [{ containerPort: 80, protocol: 'TCP' }],
                readinessProbe: {
                  httpGet: { path: '/', port: 80, scheme: 'HTTP' },
                  failureThreshold: 3,
                  periodSeconds: 10,
                  successThreshold: 1,
                  timeoutSeconds: 1,
                },
                terminationMessagePath: '/dev/termination-log',
                terminationMessagePolicy: 'File',
              },
            ],
            volumes: [{ name: 'a', emptyDir: {} }],
            dnsPolicy: 'ClusterFirst',
            restartPolicy: 'Always',
            schedulerName: 'default-scheduler',
            securityContext: {},
            terminationGracePeriodSeconds: 30,
          },
        },
      },
    }),
  );
});

test('old versions of Ingresses and autoscalers are converted', () => {
  const rules = [{ http: { paths: [{ backend: { serviceName: 'a', servicePort: 'http' } }] } }];
  const spec = { backend: { serviceName: 'b', servicePort: '80' }, rules };
  assert.deepEqual(normalize(anObject('extensions/v1beta1', 'Ingress', { spec })).spec, {
    defaultBackend: { service: { name: 'b', port: { number: 80 } } },
    rules: [
      {
        http: {
          paths: [
            {
              pathType: 'ImplementationSpecific',
              backend: { service: { name: 'a', port: { name: 'http' } } },
            },
          ],
        },
      },
    ],
  });
  const metricsOf = (version: string, given: object): unknown =>
    at(
      normalize(anObject(`autoscaling/${version}`, 'HorizontalPodAutoscaler', { spec: given })),
      'spec.metrics',
    );
  const half = [
    { type: 'Resource', resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: 50 } } },
  ];
  assert.deepEqual(metricsOf('v1', { targetCPUUtilizationPercentage: 50 }), half);
  assert.deepEqual(
    metricsOf('v2beta1', {
      metrics: [{ type: 'Resource', resource: { name: 'cpu', targetAverageUtilization: 50 } }],
    }),
    half,
  );
});

test("a Secret's stringData becomes data", () => {
  const secret = anObject('v1', 'Secret', { data: { a: 'YQ==', b: 'YQ==' }, stringData: { b: 'b' } });
  for (const { data, stringData, type } of [normalize(secret), replace(secret).stored])
    assert.deepEqual([data, stringData, type], [{ a: 'YQ==', b: 'Yg==' }, undefined, 'Opaque']);
});

test('quantities have their canonical form', () => {
  const forms = {
    0.5: '500m',
    '1.5Gi': '1536Mi',
    '1024Mi': '1Gi',
    1000: '1k',
    '1000m': '1',
    '0.5Ki': '512',
    '12e6': '12e6',
    '0.0': '0',
    '1GB': null,
    '': null,
  };
  for (const [given, canonical] of Object.entries(forms)) assert.equal(canonicalQuantity(given), canonical);
});

test('a label or a count leaves the rest of a stored object as it was given', () => {
  const given = { ...aWorkload({ selector: undefined, replicas: '2' }), apiVersion: 'extensions/v1beta1' };
  const before = normalize(given);
  const labelled = patch(before, 'merge', { metadata: { labels: { a: 'b' } } }, { given }).stored;
  assert.deepEqual(labelled, { ...given, metadata: { name: 'web', labels: { a: 'b' } } });
  const scaled = patch(before, 'merge', { spec: { replicas: 3 } }, { given, subresource: 'scale' });
  assert.deepEqual(at(scaled.stored, 'spec.template'), at(given, 'spec.template'));
  assert.deepEqual(normalize(scaled.stored), scaled.document);
});

test('what the cluster filled in is not stored, except the count of replicas', () => {
  const given = anObject('v1', 'Service', { spec: { type: 'NodePort', ports: [{ port: 80 }] } });
  const view = normalize({
    ...given,
    spec: { type: 'NodePort', clusterIP: '10.0.0.1', ports: [{ port: 80, nodePort: 30_001 }] },
  });
  const { stored } = patch(view, 'strategic', { spec: { ports: [{ port: 80, targetPort: 81 }] } }, { given });
  assert.deepEqual(stored.spec, { type: 'NodePort', ports: [{ port: 80, targetPort: 81 }] });

  const scaled = normalize(aWorkload({ replicas: 5 }));
  const paused = patch(scaled, 'merge', { spec: { paused: true } }, { given: aWorkload({ replicas: 2 }) });
  assert.equal(at(paused.stored, 'spec.replicas'), 5);
});

test('a default is stored once it would turn out differently', () => {
  const given = aWorkload();
  const policyWith = (image: string): unknown => {
    const body = { spec: { template: { spec: { containers: [{ ...WEB, image }] } } } };
    return at(
      patch(normalize(given), 'strategic', body, { given }).stored,
      'spec.template.spec.containers.0.imagePullPolicy',
    );
  };
  assert.deepEqual([policyWith('web:2'), policyWith('web:latest')], [undefined, 'IfNotPresent']);
});

const units = publicUnits('kubernetes', readData);

test('public manifests give the same services through the API as from files, also after a label', {
  skip: units.size === 0,
}, () => {
  const planOf = (documents: readonly KubernetesDocument[]): ReturnType<typeof loadManifests> =>
    loadManifests(
      {
        format: 'kubernetes',
        documents: documents.map((document) => nodeOf({ document, file: 'f', lines: 1 })),
      },
      'shop',
    );
  let compared = 0;
  for (const [unit, files] of units) {
    if (/^(?:004|079)-/.test(unit)) continue;
    const documents = files
      .flatMap(({ text }) => text.split(/^---.*$/m))
      .flatMap(
        (text) => (decodeBody('application/yaml', Buffer.from(text)) as KubernetesDocument | null) ?? [],
      )
      .filter(
        ({ kind, apiVersion }) => resources.some((one) => one.kind === kind) && !apiVersion.includes('istio'),
      );
    if (documents.length === 0) continue;
    const written = documents.map((document) => {
      if (!document.apiVersion.startsWith('gateway'))
        assert.deepEqual(violations(normalize(document)), [], unit);
      const isServed = normalize(document).apiVersion === document.apiVersion;
      const given = isServed ? replace(document, { fieldValidation: 'Ignore' }).stored : document;
      return patch(normalize(given), 'merge', { metadata: { annotations: { note: 'a' } } }, { given }).stored;
    });
    const [expected, actual] = [planOf(documents), planOf(written)];
    const places = { warnings: null, declaredAt: null };
    assert.deepEqual({ ...actual, ...places }, { ...expected, ...places }, unit);
    const known = new Set(expected.warnings.map(({ key }) => key));
    assert.deepEqual(
      actual.warnings.filter(({ key }) => !known.has(key) && !key.includes('annotations')),
      [],
      unit,
    );
    compared++;
  }
  assert.ok(compared > 70);
});
