/** The expected codes, reasons and fields are those of kube-apiserver 1.34. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { KubernetesDocument } from '../../../../src/model/kubernetes/document.ts';
import {
  anObject,
  at,
  aWorkload,
  patch,
  refusal,
  refusalText,
  replace,
  WEB,
} from '../../../support/fixtures/kubernetes-writes.ts';

const service = (spec: object): KubernetesDocument => anObject('v1', 'Service', { spec });
const CLAIM = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '2Gi' } } };
const JOB = anObject('batch/v1', 'Job', {
  spec: { template: { spec: { containers: [WEB], restartPolicy: 'Never' } } },
});

test('unknown fields are refused, reported or ignored', () => {
  const ports = [
    { port: 1, name: 'a' },
    { port: 2, name: 'b', x: 1 },
  ];
  const create = (fieldValidation: string): readonly string[] =>
    replace(service({ ports, y: 1 }), { fieldValidation }).warnings;
  const findings = ['unknown field "spec.y"', 'unknown field "spec.ports[1].x"'];
  assert.deepEqual([create('Warn'), create(''), create('Ignore')], [findings, findings, []]);
  const { code, reason, message } = refusal(() => create('Strict'));
  assert.deepEqual(
    [code, reason, message],
    [
      400,
      'BadRequest',
      `Service in version "v1" cannot be handled as a Service: strict decoding error: ${findings.join(', ')}`,
    ],
  );
  assert.equal(
    refusalText(() => create('strict')),
    '422 NotSupported fieldValidation',
  );
  assert.equal(
    refusalText(() => patch(aWorkload(), 'merge', { spec: { replica: 1 } })),
    '422 Invalid patch',
  );
});

test('a value of a wrong type is refused without being quoted', () => {
  for (const document of [
    aWorkload({ replicas: '2' }),
    aWorkload({ replicas: 2 ** 31 }),
    aWorkload({}, { containers: [{ ...WEB, resources: { limits: { memory: '1GB' } } }] }),
    anObject('v1', 'Secret', { data: { password: 'hunter2!' } }),
    anObject('v2', 'Secret'),
  ]) {
    const { code, message } = refusal(() => replace(document, { fieldValidation: 'Ignore' }));
    assert.equal(code, 400);
    assert.doesNotMatch(message, /hunter2/);
  }
});

const INVALID: readonly [KubernetesDocument, string][] = [
  [aWorkload({ selector: null }), 'Required spec.selector'],
  [aWorkload({}, { containers: [] }), 'Required spec.template.spec.containers'],
  [aWorkload({}, { containers: [{ name: 'web' }] }), 'Required spec.template.spec.containers[0].image'],
  [aWorkload({}, { containers: [WEB, WEB] }), 'Duplicate spec.template.spec.containers[1].name'],
  [aWorkload({}, { restartPolicy: 'Never' }), 'NotSupported spec.template.spec.restartPolicy'],
  [aWorkload({ strategy: { type: 'Rolling' } }), 'NotSupported spec.strategy.type'],
  [{ ...aWorkload(), metadata: { name: 'Web' } }, 'Invalid metadata.name'],
  [{ ...aWorkload(), metadata: { name: 'web', labels: { a: '-' } } }, 'Invalid metadata.labels'],
  [
    { ...aWorkload(), metadata: { name: 'web', annotations: { a: 'a'.repeat(2 ** 18) } } },
    'TooLong metadata.annotations',
  ],
  [service({}), 'Required spec.ports'],
  [service({ ports: [{ port: 65_536, targetPort: 1 }] }), 'Invalid spec.ports[0].port'],
  [service({ ports: [{ port: 1, name: 'a' }, { port: 2 }] }), 'Required spec.ports[1].name'],
  [anObject('v1', 'ConfigMap', { data: { '..a': '' } }), 'Invalid data[..a]'],
  [anObject('v1', 'Secret', { stringData: { a: 'a'.repeat(2 ** 20 + 1) } }), 'TooLong data'],
  [
    anObject('v1', 'Secret', { type: 'kubernetes.io/tls', data: { 'tls.crt': '' } }),
    'Required data[tls.key]',
  ],
];

test('an invalid object is refused with its causes', () => {
  for (const [document, cause] of INVALID)
    assert.equal(
      refusalText(() => replace(document)),
      `422 ${cause}`,
    );
  assert.equal(
    refusal(() => replace(aWorkload({ selector: null }))).message,
    'Deployment.apps "web" is invalid: spec.selector: Required value',
  );
  replace(anObject('v1', 'Secret', { stringData: { a: 'a'.repeat(2 ** 20) } }));
});

test('an object from files that Kubernetes would refuse can be changed', () => {
  const lenient = { ...aWorkload(), metadata: { name: 'Web_1' } };
  assert.equal(at(patch(lenient, 'merge', { spec: { replicas: 2 } }).document, 'spec.replicas'), 2);
});

const IMMUTABLE: readonly [KubernetesDocument, refused: object, cause: string, allowed: object][] = [
  [
    aWorkload(),
    { spec: { selector: { matchLabels: { a: 'b' } } } },
    'Invalid spec.selector',
    { spec: { paused: true } },
  ],
  [
    aWorkload({}, {}, 'StatefulSet'),
    { spec: { serviceName: 'a' } },
    'Forbidden spec',
    { spec: { replicas: 3, serviceName: '' } },
  ],
  [
    JOB,
    { spec: { template: { spec: { hostname: 'a' } } } },
    'Invalid spec.template',
    { spec: { suspend: true } },
  ],
  [
    anObject('v1', 'Pod', { spec: { containers: [WEB] } }),
    { spec: { hostname: 'a' } },
    'Forbidden spec',
    { spec: { containers: [{ ...WEB, image: 'web:2' }] } },
  ],
  [
    anObject('v1', 'PersistentVolumeClaim', { spec: CLAIM }),
    { spec: { accessModes: ['ReadWriteMany'] } },
    'Forbidden spec',
    { spec: { resources: { requests: { storage: '2049Mi' } } } },
  ],
  [
    service({ clusterIP: '10.0.0.1', ports: [{ port: 1 }] }),
    { spec: { clusterIP: 'None' } },
    'Invalid spec.clusterIPs[0]',
    { spec: { clusterIP: '' } },
  ],
  [anObject('v1', 'Secret'), { type: 'other' }, 'Invalid type', { stringData: { a: 'b' } }],
  [
    anObject('v1', 'ConfigMap', { immutable: true }),
    { data: { a: 'b' } },
    'Forbidden data',
    { metadata: { labels: { a: 'b' } } },
  ],
  [
    anObject('rbac.authorization.k8s.io/v1', 'RoleBinding', { roleRef: { kind: 'Role', name: 'a' } }),
    { roleRef: { name: 'b' } },
    'Invalid roleRef',
    { subjects: [{ kind: 'User', name: 'a' }] },
  ],
];

test('an update may change some fields and not others', () => {
  for (const [manifest, refused, cause, allowed] of IMMUTABLE) {
    const { document } = replace(manifest);
    assert.equal(
      refusalText(() => patch(document, 'merge', refused)),
      `422 ${cause}`,
    );
    patch(document, 'merge', allowed);
  }
});

test('a Service keeps its address and node ports through a replacement, and loses them with its type', () => {
  const before = replace(
    service({ type: 'NodePort', clusterIP: '10.0.0.1', ports: [{ port: 80, nodePort: 30_001 }] }),
  ).document;
  assert.deepEqual(
    replace(service({ type: 'NodePort', ports: [{ port: 80 }] }), { before }).document.spec,
    before.spec,
  );
  assert.deepEqual(
    patch(before, 'merge', { spec: { type: 'ExternalName', externalName: 'a.example' } }).document.spec,
    {
      type: 'ExternalName',
      externalName: 'a.example',
      sessionAffinity: 'None',
      ports: [{ port: 80, protocol: 'TCP', targetPort: 80 }],
    },
  );
});

test('a manifest can be applied again, although the cluster shows another address or selector than it has', () => {
  const fixed = replace(service({ clusterIP: '10.96.0.50', ports: [{ port: 80 }] }));
  const job = {
    ...JOB,
    spec: { ...(JOB['spec'] as object), selector: { matchLabels: { uid: 'exported' } } },
  };
  const shownWith = (document: KubernetesDocument, spec: object): KubernetesDocument => ({
    ...document,
    spec: { ...(document['spec'] as object), ...spec },
  });
  const shown = shownWith(fixed.document, { clusterIP: '10.0.1.2', clusterIPs: ['10.0.1.2'] });
  for (const [before, given] of [
    [shown, fixed.stored],
    [shownWith(replace(JOB).document, { selector: { matchLabels: { uid: 'own' } } }), job],
  ] as const) {
    const manifest = { ...given, metadata: { name: 'web' } };
    for (const { document, stored } of [
      patch(before, 'strategic', manifest, { given }),
      patch(before, 'apply', manifest, { given, force: true }),
      replace(manifest, { before, given }),
    ])
      assert.deepEqual([document['spec'], stored['spec']], [before['spec'], given['spec']]);
  }
  assert.equal(
    refusalText(() => patch(shown, 'merge', { spec: { clusterIP: '10.96.0.51' } }, { given: fixed.stored })),
    '422 Invalid spec.clusterIPs[0]',
  );
});
