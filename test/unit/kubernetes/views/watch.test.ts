/** Lists with selectors, and watches. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HISTORY_MS, withVersion } from '../../../../src/manager/controllers/kubernetes/views/catalog.ts';
import {
  BOOKMARK_MS,
  KUBERNETES_WATCHES_MAX,
} from '../../../../src/manager/controllers/kubernetes/views/reader.ts';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import type { ObjectEvent } from '../../../../src/model/kubernetes/api.ts';
import type { KubernetesDocument } from '../../../../src/model/kubernetes/document.ts';
import { object } from '../../../support/fixtures/kubernetes.ts';
import { ReadCluster, running } from '../../../support/fixtures/kubernetes-reader.ts';

const EXPIRED = { code: 'CONFLICT', details: { reason: 'expired' } };
const settings = (name: string, labels: object = {}, data: object = {}) =>
  object('ConfigMap', name, { data }, { labels });
const texts = (events: readonly ObjectEvent[]): string[] =>
  events.map((event) => ('object' in event ? `${event.type} ${event.object.metadata.name}` : event.type));

test('selectors have the syntax of queries', async () => {
  const cluster = new ReadCluster();
  await cluster.put(settings('a', { tier: 'web', 'example.com/size': '3' }));
  await cluster.put(settings('b', { tier: 'db', empty: '' }));
  await cluster.put(settings('c'));
  for (const [labelSelector, names] of Object.entries({
    'tier=web': 'a',
    ' tier == db ': 'b',
    'tier!=web': 'bc',
    'tier in (web, db),!empty': 'a',
    'tier notin (web,db)': 'c',
    'empty=': 'b',
    tier: 'ab',
    'example.com/size=3': 'a',
    constructor: '',
  }))
    assert.equal((await cluster.names('ConfigMap', { labelSelector })).join(''), names, labelSelector);
  assert.deepEqual(
    await cluster.names('ConfigMap', { fieldSelector: 'metadata.name!=a,metadata.namespace==shop' }),
    ['b', 'c'],
  );
  for (const labelSelector of ['tier in (a', 'a=b=c', 'a,,b', '=b', 'a b', 'a>2'])
    await assert.rejects(cluster.list('ConfigMap', { labelSelector }), { code: 'INVALID_ARGUMENT' });
  await assert.rejects(
    cluster.list('Secret', { fieldSelector: 'data.password=x' }),
    /field label not supported: data\.password/,
  );
});

test('nothing listens before the first read, and an unchanged object stays the same value', async () => {
  const cluster = new ReadCluster();
  await cluster.put(running('Deployment', 'web', 'app:1', { replicas: 2 }));
  await cluster.run(3);
  assert.equal(cluster.listeners.size, 0);
  const before = await cluster.list('Pod');
  await cluster.put(running('Deployment', 'web', 'app:1', { replicas: 3 }));
  await cluster.run(3);
  const after = await cluster.list('Pod');
  assert.deepEqual([after.length, after.filter((pod) => before.includes(pod)).length], [3, 2]);
});

test('an object that enters or leaves a selector is added or deleted', async () => {
  const cluster = new ReadCluster();
  await cluster.put(settings('a'));
  await cluster.list('ConfigMap');
  const take = cluster.watch('ConfigMap', cluster.store.index, { labelSelector: 'on' });
  for (const one of [settings('a', { on: '1' }), settings('b'), settings('a', { on: '2' }), settings('a')])
    await cluster.put(one);
  const events = await take();
  assert.deepEqual(texts(events), ['ADDED a', 'MODIFIED a', 'DELETED a']);
  assert.equal(
    (events[2] as { object: KubernetesDocument }).object.metadata.resourceVersion,
    String(cluster.store.index),
  );
  cluster.readerClock.advance(BOOKMARK_MS);
  assert.deepEqual(await take(), [{ type: 'BOOKMARK', resourceVersion: cluster.store.index }]);
});

test('a watch resumes on another manager, and fails where changes are not kept', async () => {
  const cluster = new ReadCluster();
  const other = cluster.newReader();
  await cluster.list('Node', {}, LOCAL_ADMIN, other);
  await cluster.put(settings('a'));
  const version = cluster.store.index;
  await cluster.put(settings('b'));
  await cluster.delete(settings('a'));
  assert.deepEqual(texts(await cluster.watch('ConfigMap', version, {}, LOCAL_ADMIN, other)()), [
    'ADDED b',
    'DELETED a',
  ]);
  await assert.rejects(cluster.watch('ConfigMap', version), EXPIRED);
  await assert.rejects(cluster.watch('ConfigMap', cluster.store.index + 1), EXPIRED);
  cluster.readerClock.advance(HISTORY_MS + 1);
  await cluster.put(settings('c'));
  await assert.rejects(cluster.watch('ConfigMap', version, {}, LOCAL_ADMIN, other), EXPIRED);
});

test('a watch that broke among the events of one log entry gets them all again', async () => {
  const cluster = new ReadCluster();
  await cluster.put(running('Deployment', 'web', 'app:1', { replicas: 3 }));
  await cluster.run(3);
  await cluster.list('Pod');
  await cluster.delete(running('Deployment', 'web', 'app:1'));
  assert.equal((await cluster.watch('Pod', cluster.store.index)()).length, 3);
  await cluster.list('Pod', {}, { ...LOCAL_ADMIN, identityId: 'namesake' });
  assert.equal((await cluster.watch('Pod', cluster.store.index)()).length, 3);
  await cluster.list('Pod');
  assert.deepEqual(await cluster.watch('Pod', cluster.store.index)(), []);
});

test("a caller's watches are limited", async () => {
  const cluster = new ReadCluster();
  const takes = Array.from({ length: KUBERNETES_WATCHES_MAX + 1 }, () =>
    cluster.watch('Pod', cluster.store.index),
  );
  await assert.rejects(takes.at(-1) ?? assert.fail(), { code: 'RESOURCE_EXHAUSTED' });
  assert.deepEqual(await takes.at(-2)?.(), []);
});

test('a snapshot ends the watches, and a tentative plan reaches none', async () => {
  const cluster = new ReadCluster();
  await cluster.put(settings('a'));
  const contents = cluster.store.contents();
  await cluster.put(settings('b'));
  await cluster.list('ConfigMap');
  const take = cluster.watch('ConfigMap', cluster.store.index);
  const id = cluster.stored(settings('a'))?.id ?? '';
  cluster.store.tentatively(0, (apply) =>
    apply([{ kind: 'delete', table: 'kubernetesObject', id, expect: null }]),
  );
  assert.deepEqual([await take(), await cluster.names('ConfigMap')], [[], ['a', 'b']]);
  cluster.store.load({ ...contents, index: cluster.store.index + 10 });
  for (const listener of cluster.listeners) listener(null);
  await assert.rejects(take, EXPIRED);
  assert.deepEqual(await cluster.names('ConfigMap'), ['a']);
});

test('through rollouts and the loss of a node, watches and lists agree with a cache that is built anew', async () => {
  const cluster = new ReadCluster();
  const kinds =
    'Pod Deployment StatefulSet DaemonSet ReplicaSet ControllerRevision Service Endpoints EndpointSlice Event Node Namespace PodDisruptionBudget'.split(
      ' ',
    );
  const follows = [];
  for (const kind of kinds) {
    const known = new Map((await cluster.list(kind)).map((one) => [one.metadata.name, one]));
    follows.push({
      kind,
      known,
      take: cluster.watch(kind, cluster.store.index),
      version: cluster.store.index,
    });
  }
  const setNode = (state: 'down' | 'ready') => async () =>
    cluster.changeNodes((node) => ({ ...node, status: { ...node.status, state } }));
  const service = (app: string) =>
    object('Service', 'front', { spec: { type: 'LoadBalancer', selector: { app }, ports: [{ port: 81 }] } });
  const workloads = (image: string, replicas: number) =>
    [
      running('Deployment', 'web', image, { replicas }),
      running('StatefulSet', 'db', image, { replicas }),
      running('DaemonSet', 'agent', image),
    ].map((one) => () => cluster.put(one));
  const budget = object('PodDisruptionBudget', 'web', {
    apiVersion: 'policy/v1',
    spec: { minAvailable: 1, selector: { matchLabels: { app: 'web' } } },
  });
  for (const step of [
    () => cluster.put(service('web')),
    () => cluster.put(budget),
    ...workloads('app:1', 3),
    ...workloads('app:1', 4),
    ...workloads('crash', 3),
    () => cluster.put(service('db')),
    ...workloads('app:2', 2),
    setNode('down'),
    setNode('ready'),
    () => cluster.delete(service('db')),
    () => cluster.delete(running('Deployment', 'web', '')),
  ]) {
    await step();
    await cluster.run(1);
    const fresh = cluster.newReader();
    for (const follow of follows) {
      const { kind, known, take } = follow;
      for (const event of await take()) {
        assert.ok('object' in event);
        const { name, resourceVersion } = event.object.metadata;
        assert.equal(known.has(name), event.type !== 'ADDED');
        assert.ok(
          Number(resourceVersion) >= follow.version &&
            Number(resourceVersion) > Number(known.get(name)?.metadata.resourceVersion ?? 0),
        );
        follow.version = Number(resourceVersion);
        if (event.type === 'DELETED') known.delete(name);
        else known.set(name, event.object);
      }
      const plain = (all: Iterable<KubernetesDocument>) =>
        new Map([...all].map((one) => [one.metadata.name, withVersion(one, 0)]));
      assert.deepEqual(plain(known.values()), plain(await cluster.list(kind)));
      assert.deepEqual(plain(known.values()), plain(await cluster.list(kind, {}, LOCAL_ADMIN, fresh)));
    }
  }
});
