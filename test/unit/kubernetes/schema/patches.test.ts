/** The expected values are those of kube-apiserver 1.34. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  anObject,
  at,
  aWorkload,
  patch,
  refusalText,
  replace,
  WEB,
} from '../../../support/fixtures/kubernetes-writes.ts';

const POD = 'spec.template.spec';
const inPod = (spec: object): object => ({ spec: { template: { spec } } });
const env = (...names: string[]): object[] => names.map((name) => ({ name, value: '1' }));

const before = replace(
  aWorkload({}, { containers: [{ ...WEB, args: ['a'], env: env('A', 'B', 'C') }] }),
).document;

function patchedEnv(container: object): unknown {
  const { document } = patch(before, 'strategic', inPod({ containers: [{ name: 'web', ...container }] }));
  return at(document, `${POD}.containers.0.env`);
}

test('a strategic patch merges lists by their keys, and puts new items first', () => {
  assert.deepEqual(patchedEnv({ env: [{ name: 'B', value: '2' }] }), [
    ...env('A'),
    { name: 'B', value: '2' },
    ...env('C'),
  ]);
  assert.deepEqual(patchedEnv({ env: env('D') }), env('D', 'A', 'B', 'C'));
  const { document } = patch(before, 'strategic', inPod({ containers: [{ name: 'web', args: ['b'] }] }));
  assert.deepEqual(at(document, `${POD}.containers.0.args`), ['b']);
  assert.equal(at(document, `${POD}.containers.0.image`), 'web:1');
});

test('a strategic patch deletes, replaces and orders the items of a list', () => {
  assert.deepEqual(patchedEnv({ env: [{ name: 'B', $patch: 'delete' }] }), env('A', 'C'));
  assert.deepEqual(patchedEnv({ env: [{ $patch: 'replace' }, ...env('D')] }), env('D'));
  assert.equal(patchedEnv({ env: null }), undefined);
  const order = (...names: string[]): object => ({ '$setElementOrder/env': names.map((name) => ({ name })) });
  assert.deepEqual(patchedEnv(order('C', 'B', 'A')), env('C', 'B', 'A'));
  assert.deepEqual(patchedEnv({ ...order('B', 'C', 'D'), env: env('D') }), env('A', 'B', 'C', 'D'));
});

test('a strategic patch retains keys, and changes sets of strings', () => {
  const strategy = { $retainKeys: ['type'], type: 'Recreate' };
  assert.deepEqual(at(patch(before, 'strategic', { spec: { strategy } }).document, 'spec.strategy'), {
    type: 'Recreate',
  });
  const marked = patch(before, 'strategic', { metadata: { finalizers: ['a/a', 'a/b'] } }).document;
  const metadata = { '$deleteFromPrimitiveList/finalizers': ['a/a'], finalizers: ['a/c'] };
  assert.deepEqual(at(patch(marked, 'strategic', { metadata }).document, 'metadata.finalizers'), [
    'a/c',
    'a/b',
  ]);
});

test('a malformed patch is refused', () => {
  for (const body of [inPod({ containers: [{ image: 'a' }] }), { spec: { $patch: 'drop' } }, [], '{'])
    assert.equal(
      refusalText(() => patch(before, 'strategic', body)),
      '400',
    );
  assert.equal(
    refusalText(() => patch(before, 'json', {})),
    '400',
  );
  assert.equal(
    refusalText(() => patch(anObject('gateway.networking.k8s.io/v1', 'Gateway'), 'strategic', {})),
    '415',
  );
});

test('a merge patch replaces lists, and null brings the default back', () => {
  const scaled = patch(before, 'merge', { spec: { replicas: 0 } }).document;
  assert.equal(at(scaled, 'spec.replicas'), 0);
  assert.equal(at(patch(scaled, 'merge', { spec: { replicas: null } }).document, 'spec.replicas'), 1);
  assert.equal(
    at(patch(before, 'merge', inPod({ containers: [WEB] })).document, `${POD}.containers.0.env`),
    undefined,
  );
});

test('a JSON patch has all six operations, and fails as a whole', () => {
  const list = '/spec/template/spec/containers/0/env';
  const { document } = patch(before, 'json', [
    { op: 'test', path: `${list}/0/name`, value: 'A' },
    { op: 'move', from: `${list}/0`, path: `${list}/-` },
    { op: 'copy', from: `${list}/0`, path: `${list}/1` },
    { op: 'replace', path: `${list}/1/name`, value: 'D' },
    { op: 'remove', path: `${list}/-2` },
    { op: 'replace', path: '/metadata/labels', value: {} },
    { op: 'add', path: '/metadata/labels/a~1b', value: 'c' },
  ]);
  assert.deepEqual(at(document, `${POD}.containers.0.env`), env('B', 'D', 'A'));
  assert.deepEqual(document.metadata.labels, { 'a/b': 'c' });
  for (const operation of [
    { op: 'test', path: '/spec/replicas', value: 2 },
    { op: 'remove', path: '/spec/paused' },
    { op: 'remove', path: `${list}/length` },
    { op: 'add', path: `${list}/4`, value: {} },
    { op: 'add', path: '/__proto__/polluted', value: 1 },
    { op: 'drop', path: '/spec' },
  ])
    assert.equal(
      refusalText(() => patch(before, 'json', [operation])),
      '422',
    );
});

test('a JSON patch cannot multiply the object', () => {
  const copies = Array.from({ length: 40 }, (_, i) => ({ op: 'copy', from: '/spec', path: `/spec/${i}` }));
  assert.equal(
    refusalText(() => patch(before, 'json', copies)),
    '413',
  );
});

test('a patch that would take long is refused', () => {
  const repeated = Array.from({ length: 11 }, () => WEB);
  assert.equal(
    refusalText(() => patch(before, 'strategic', inPod({ containers: repeated }))),
    '400',
  );
  const many = Array.from({ length: 100_000 }, () => ({}));
  assert.equal(
    refusalText(() => patch(before, 'merge', inPod({ containers: many }))),
    '413',
  );
});

test("the names of an object's prototype are keys like any other", () => {
  const map = replace(anObject('v1', 'ConfigMap', { data: { a: '1' } })).document;
  for (const key of ['__proto__', 'constructor']) {
    const body = `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"web"},"data":{"${key}":"2"}}`;
    for (const { document, stored } of [
      ...(['merge', 'strategic', 'apply'] as const).map((type) => patch(map, type, body, { given: map })),
      patch(map, 'json', [{ op: 'add', path: `/data/${key}`, value: '2' }], { given: map }),
    ])
      for (const one of [document, stored]) assert.equal(JSON.stringify(one.data), `{"a":"1","${key}":"2"}`);
  }
});
