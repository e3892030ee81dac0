/** Manifests as JSON, and their merge with what is stored. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { type Shape, shapeOfKind } from '../../../../src/manager/controllers/kubernetes/schema/shapes.ts';
import type { KubernetesDocument } from '../../../../src/model/kubernetes/document.ts';
import type { GivenDocument } from '../../../../src/model/stack/manifests.ts';
import type { StackSource } from '../../../../src/stacks/compose/load-stack.ts';
import type { YamlNode } from '../../../../src/stacks/compose/yaml/tree.ts';
import { readManifests } from '../../../../src/stacks/formats/detect.ts';
import { applyDocument, mergeKeysOf } from '../../../../src/stacks/formats/kubernetes/apply/merge.ts';
import { givenOf, nodeOf } from '../../../../src/stacks/formats/kubernetes/given.ts';
import { loadManifests } from '../../../../src/stacks/formats/load.ts';
import { readData } from '../../../support/shared-data.ts';

/** The plan or the errors of the files, and the same of their JSON. */
function bothWays(sources: readonly StackSource[]): unknown[] {
  const { documents } = readManifests(sources) ?? assert.fail('no manifests');
  const sent = documents.map((node) => nodeOf(JSON.parse(JSON.stringify(givenOf(node))) as GivenDocument));
  return [documents, sent].map((nodes: readonly YamlNode[]) => {
    try {
      const plan = loadManifests({ format: 'kubernetes', documents: nodes }, 'shop');
      // It is a digest of the spelling.
      return {
        ...plan,
        services: plan.services.map((one) => ({ ...one, job: { ...one.job, templateDigest: '' } })),
      };
    } catch (error) {
      if (error instanceof SwarmdError) return error.message;
      throw error;
    }
  });
}

test('JSON keeps what the translator reads of each spelling, and the lines', () => {
  const text = `apiVersion: v1
kind: ConfigMap
metadata: {name: 010, labels: {version: 1.10}}
data: {a: 1.10, mode: 0755, port: 010, b: no, c: True, d: 1e3, e: 1_000, f: .inf, g: -0, h: 0x1F, i: , j: 12345678901234567890}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 010
  minReadySeconds: 1.0
  template:
    spec:
      hostPID: no
      hostPID: False
      volumes: [{name: a, configMap: {name: 010, defaultMode: 0755}}]
      containers:
        - name: web
          image: web:1.10
          args: [010, 1.10, no]
          env: [{name: A, value: 0755}, {name: B, value: 1.10}]
          envFrom: [{configMapRef: {name: 010}}]
          resources: {limits: {cpu: 0.50, memory: 1e9}}
          securityContext: {runAsUser: 01000}
          volumeMounts: [{name: a, mountPath: /a}]
          imagePulPolicy: Always
`;
  const [files, sent] = bothWays([{ file: 'app.yaml', text }]);
  assert.match(JSON.stringify(files), /"mode=0755".*"replicas":8.*"line":15.*"line":26/s);
  assert.deepEqual(sent, files);
  const tagged = 'apiVersion: v1\nkind: Secret\nmetadata: {name: a}\nstringData:\n  a: !x y\n';
  for (const message of bothWays([{ file: 'app.yaml', text: `${tagged}---\n${text}` }]))
    assert.match(message as string, /^app\.yaml:5: .*as a tag/);
});

const index = readData('kubernetes/index.json');

test('public manifests translate from JSON as from their files', { skip: index === null }, () => {
  for (const { unit, files } of JSON.parse(index ?? '') as { unit: string; files: string[] }[]) {
    const [read, sent] = bothWays(
      files.map((file) => ({ file, text: readData(`kubernetes/${unit}/${file}`) ?? '' })),
    );
    assert.deepEqual(sent, read, unit);
  }
});

test('lists are merged by the keys of the published schemas', () => {
  const unread = new Set([
    'status',
    'ephemeralContainers',
    'schedulingGates',
    'resourceClaims',
    'finalizers',
  ]);
  const visit = (shape: Shape, key: string, owner: string): void => {
    if (unread.has(key)) return;
    if (shape.kind === 'list')
      assert.equal(mergeKeysOf(key, owner)?.[0] ?? null, shape.mergeKey, `${owner}.${key}`);
    const inner = shape.kind === 'list' ? shape.item : shape;
    if (inner.kind === 'struct') for (const [name, member] of inner.members) visit(member.shape, name, key);
  };
  for (const kind of ['StatefulSet', 'CronJob', 'Service', 'Ingress', 'NetworkPolicy', 'ServiceAccount'])
    visit(shapeOfKind(kind), '', '');
});

test('a merge mixes no alternatives, and drops a key in either section of a Secret', () => {
  const apply = (kind: string, ...bodies: object[]) => {
    const [live, last, files] = bodies.map((body) => ({
      apiVersion: 'v1',
      kind,
      metadata: { name: 'a' },
      ...body,
    }));
    const {
      apiVersion: _v,
      kind: _k,
      metadata: _m,
      ...rest
    } = applyDocument(live as KubernetesDocument, last, files as KubernetesDocument);
    return rest;
  };
  const volumes = (source: object) => ({ spec: { volumes: [{ name: 'a', ...source }] } });
  const path = volumes({ hostPath: { path: '/a' } });
  assert.deepEqual(apply('Pod', volumes({ emptyDir: {} }), {}, path), path);
  assert.deepEqual(
    apply(
      'Secret',
      { data: { a: 'MQ==', b: 'Mg==', c: 'Mw==' } },
      { stringData: { a: '1', b: '2' } },
      { stringData: { a: '4' } },
    ),
    { stringData: { a: '4' }, data: { c: 'Mw==' } },
  );
});
