/** The expected values are those of kube-apiserver 1.34. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { KubernetesDocument } from '../../../../src/model/kubernetes/document.ts';
import {
  anObject,
  apply,
  at,
  aWorkload,
  patch,
  refusal,
  refusalText,
  replace,
  WEB,
} from '../../../support/fixtures/kubernetes-writes.ts';

const CONTAINERS = 'spec.template.spec.containers';

function managers({ metadata }: KubernetesDocument): Record<string, unknown> {
  const entries = (metadata.managedFields ?? []) as {
    manager: string;
    operation: string;
    fieldsV1: unknown;
  }[];
  return Object.fromEntries(entries.map((one) => [`${one.manager} ${one.operation}`, one.fieldsV1]));
}

const withData = (data: object): KubernetesDocument => anObject('v1', 'ConfigMap', { data });

test('an applier owns what it states, and no default', () => {
  const service = anObject('v1', 'Service', { spec: { selector: { app: 'web' }, ports: [{ port: 80 }] } });
  assert.deepEqual(managers(apply(null, service)), {
    'test Apply': {
      'f:spec': {
        'f:ports': { 'k:{"port":80,"protocol":"TCP"}': { '.': {}, 'f:port': {} } },
        'f:selector': {},
      },
    },
  });
});

test('applying the same again changes nothing, not even a time', () => {
  const container = { ...WEB, resources: { limits: { cpu: 0.5 } }, ports: [{ containerPort: 80 }] };
  const manifest = aWorkload({}, { containers: [container], hostNetwork: false, affinity: null });
  const first = apply(null, manifest);
  assert.deepEqual(apply({ ...first, status: { replicas: 1 } }, manifest, { nowMs: 5_000 }), first);
});

test('a field that is not applied any more goes with its defaults, unless another manager has it', () => {
  const livenessProbe = { exec: { command: ['true'] } };
  const first = apply(
    null,
    aWorkload(
      {},
      {
        containers: [
          { ...WEB, livenessProbe },
          { ...WEB, name: 'old' },
        ],
      },
    ),
  );
  assert.deepEqual(at(apply(first, aWorkload()), CONTAINERS), at(apply(null, aWorkload()), CONTAINERS));

  const shared = apply(apply(null, withData({ a: '1', b: '1' })), withData({ b: '1', c: '1' }), {
    fieldManager: 'other',
  });
  assert.deepEqual(apply(shared, withData({ d: '1' })).data, { b: '1', c: '1', d: '1' });
});

test("the stated items of a list take their order, and others' items stay", () => {
  const containers = (...names: string[]): object => ({
    containers: names.map((name) => ({ ...WEB, name })),
  });
  const both = apply(apply(null, aWorkload({}, containers('a', 'b'))), aWorkload({}, containers('x')), {
    fieldManager: 'other',
  });
  const after = at(apply(both, aWorkload({}, containers('b', 'a', 'c'))), CONTAINERS) as { name: string }[];
  assert.deepEqual(
    after.map(({ name }) => name),
    ['b', 'x', 'a', 'c'],
  );
});

test("changing another manager's field is a conflict, which force settles", () => {
  const edited = patch(
    apply(null, withData({ a: '1' })),
    'merge',
    { data: { a: '2' } },
    { fieldManager: 'edit' },
  ).document;
  const { code, reason, message, details } = refusal(() => apply(edited, withData({ a: '1' })));
  assert.deepEqual(
    [code, reason, message],
    [409, 'Conflict', 'Apply failed with 1 conflict: conflict with "edit" using v1: .data.a'],
  );
  assert.deepEqual(details?.causes, [
    { reason: 'FieldManagerConflict', message: 'conflict with "edit" using v1', field: '.data.a' },
  ]);
  const forced = apply(edited, withData({ a: '1' }), { force: true });
  assert.deepEqual(
    [forced.data, managers(forced)],
    [{ a: '1' }, { 'test Apply': { 'f:data': { 'f:a': {} } } }],
  );
});

test('scaling takes the replicas from their applier', () => {
  const first = apply(null, aWorkload({ replicas: 2 }));
  const options = { subresource: 'scale', fieldManager: 'kubectl' };
  const scaled = patch(first, 'merge', { spec: { replicas: 5 } }, options).document;
  assert.match(
    refusal(() => apply(scaled, aWorkload({ replicas: 2 }))).message,
    /"kubectl" with subresource "scale" using apps\/v1: \.spec\.replicas$/,
  );
  assert.equal(at(apply(scaled, aWorkload()), 'spec.replicas'), 5);
  // Go's clients leave out a count of 0.
  const input = { kind: 'replace', document: anObject('autoscaling/v1', 'Scale', { spec: {} }) } as const;
  assert.equal(at(replace(first, { ...options, before: first, input }).document, 'spec.replicas'), 0);
  assert.equal(
    refusalText(() => patch(first, 'merge', { spec: { replicas: -1 } }, options)),
    '422 Invalid spec.replicas',
  );
});

test('an object without managers gets them at its first apply', () => {
  const deployed = patch(withData({ a: '1' }), 'merge', { data: { b: '1' } }).document;
  assert.deepEqual(managers(deployed), {});
  assert.match(
    refusal(() => apply(deployed, withData({ a: '2' }))).message,
    /conflict with "before-first-apply"/,
  );
});

test('what the cluster filled in has no manager, from which an applier could inherit and then remove it', () => {
  const given = anObject('v1', 'Pod', { spec: { containers: [WEB] } });
  const view = { ...given, spec: { containers: [WEB], nodeName: 'node1' } };
  assert.doesNotMatch(JSON.stringify(managers(apply(view, given, { given }))), /nodeName/);
});

test('kubectl takes over what it applied from the client, and keeps that record true', () => {
  const key = 'kubectl.kubernetes.io/last-applied-configuration';
  const metadata = { name: 'web', annotations: { [key]: JSON.stringify(withData({ a: '1' })) } };
  const old = replace(
    { ...withData({ a: '1', b: '1' }), metadata },
    { fieldManager: 'kubectl-client-side-apply' },
  ).document;
  assert.equal(
    apply(old, withData({ a: '2' }), { fieldManager: 'kubectl' }).metadata.annotations?.[key],
    '{"apiVersion":"v1","data":{"a":"2"},"kind":"ConfigMap","metadata":{"name":"web"}}\n',
  );
  assert.equal(refusal(() => apply(old, withData({ b: '2' }), { fieldManager: 'kubectl' })).code, 409);
  assert.equal(refusal(() => apply(old, withData({ a: '2' }))).code, 409);
});

test('a client may rewrite the managers, as Helm does before its first apply, or clear them', () => {
  const created = replace(withData({ a: '1', b: '1' })).document;
  const migrated = patch(created, 'json', [
    { op: 'replace', path: '/metadata/managedFields/0/operation', value: 'Apply' },
  ]);
  assert.deepEqual(apply(migrated.document, withData({ a: '2' })).data, { a: '2' });
  for (const managedFields of [[], [{}]])
    assert.deepEqual(managers(patch(created, 'merge', { metadata: { managedFields } }).document), {});
});

test('the oldest of many updaters become one', () => {
  let document = replace(withData({ a: '' })).document;
  for (let i = 0; i < 15; i++)
    document = patch(
      document,
      'merge',
      { data: { [i]: '' } },
      { fieldManager: `m${i}`, nowMs: i * 1_000 },
    ).document;
  assert.deepEqual(
    Object.keys(managers(document))
      .map((key) => key.split(' ')[0])
      .join(' '),
    'ancient-changes m6 m7 m8 m9 m10 m11 m12 m13 m14',
  );
});

test('an apply needs a manager, known fields and distinct items', () => {
  assert.equal(
    refusalText(() => apply(null, aWorkload(), { fieldManager: '' })),
    '422 Required fieldManager',
  );
  assert.match(
    refusal(() => apply(null, aWorkload({ replica: 1 }), { fieldValidation: 'Ignore' })).message,
    /\.spec\.replica: field not declared in schema/,
  );
  assert.match(
    refusal(() => apply(null, aWorkload({}, { containers: [WEB, WEB] }))).message,
    /duplicate entries for key/,
  );
});
