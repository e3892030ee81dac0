/** A small object must not make the views, their tables or their lists large. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listReply, WHOLE_LENGTH_MAX } from '../../../../src/kubernetes/server/replies.ts';
import { toTable } from '../../../../src/kubernetes/tables/table.ts';
import { object, podSpec, workload } from '../../../support/fixtures/kubernetes.ts';
import { at, ReadCluster, running, viewerOf } from '../../../support/fixtures/kubernetes-reader.ts';

const many = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i));
const claim = (name: string) => ({
  metadata: { name },
  spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
});
const database = (spec: object): object =>
  running(
    'StatefulSet',
    'db',
    'db:1',
    { volumeClaimTemplates: [claim('data'), claim('unmounted')], ...spec },
    { volumeMounts: [{ name: 'data', mountPath: '/data' }] },
  );

test('the table of Endpoints counts the pairs of addresses and ports without making them', () => {
  const subset = (ports: number) => ({
    addresses: many(70_000, (i) => ({ ip: `ip${i}` })),
    ports: many(ports, (i) => ({ port: i + 1 })),
  });
  const cellOf = (...subsets: object[]): unknown => {
    const items = [{ apiVersion: 'v1', kind: 'Endpoints', metadata: { name: 'web' }, subsets }];
    return toTable('Endpoints', items, { includeObject: 'None', nowMs: 0 }).rows[0]?.cells[1];
  };
  assert.equal(cellOf({ addresses: [{ ip: 'a' }] }, subset(65_000)), 'a,ip0:1,ip1:1 + 4549999998 more...');
});

test("a StatefulSet's claims are those of its volumes, whatever it asks for", async () => {
  const cluster = new ReadCluster();
  await cluster.put(database({ replicas: 3_000 }));
  assert.equal((await cluster.list('PersistentVolumeClaim')).length, 0);
  const take = cluster.watch('PersistentVolumeClaim', cluster.store.index);
  await cluster.put(database({ replicas: 3 }));
  await cluster.run(10);
  assert.deepEqual(
    (await take()).map((event) => `${event.type} ${String(at(event, 'object.metadata.name'))}`),
    many(3, (i) => `ADDED data-db-${i}`),
  );
  await cluster.put(database({ replicas: 0 }));
  await cluster.run(10);
  const middle = cluster.store.get('volume', 'shop_data-db-1') ?? assert.fail();
  cluster.log.apply([{ kind: 'delete', table: 'volume', id: middle.id, expect: null }]);
  assert.deepEqual(await cluster.names('PersistentVolumeClaim'), ['data-db-0', 'data-db-2']);
  assert.deepEqual(
    (await cluster.list('PersistentVolumeClaim', {}, viewerOf(null), cluster.newReader())).length,
    2,
  );
  await cluster.delete(database({}));
  assert.deepEqual(await cluster.names('PersistentVolumeClaim'), []);
});

test('what the view of each pod copies of its template is limited, and the rest is shared', async () => {
  const cluster = new ReadCluster();
  const web = (metadata: object, pod: object = {}): object =>
    workload('Deployment', 'web', { replicas: 2, template: { metadata, spec: podSpec({}, pod) } });
  const entries = Object.fromEntries(many(1_001, (i) => [`key${i}`, 'x']));
  for (const one of [
    web({ labels: entries }),
    web({}, { volumes: many(1_001, (i) => ({ name: `v${i}` })) }),
    database({ volumeClaimTemplates: many(1_001, (i) => claim(i === 0 ? 'data' : `v${i}`)) }),
  ])
    await assert.rejects(cluster.put(one), /at most 1000 labels and volumes/);
  await cluster.put(web({ annotations: entries }));
  await cluster.run(3);
  const [first, second] = await cluster.list('Pod', {}, viewerOf(null));
  assert.ok(first?.metadata.annotations !== undefined);
  assert.ok(first.metadata.annotations === second?.metadata.annotations);
});

test('a list that is too long for one text is sent in pieces', async () => {
  const items = many(9, (i) => object('Pod', `p${i}`, { spec: 'x'.repeat(WHOLE_LENGTH_MAX / 8) }));
  for (const list of [
    { kind: 'PodList', items, metadata: {} },
    { kind: 'Table', rows: items },
  ]) {
    const reply = listReply(list);
    assert.ok('chunks' in reply);
    assert.deepEqual(JSON.parse((await Array.fromAsync(reply.chunks)).join('')), list);
  }
  for (const list of [[], [{}, {}]].map((some) => ({ kind: 'PodList', items: some }))) {
    const reply = listReply(list);
    assert.deepEqual('body' in reply && JSON.parse(reply.body.toString()), list);
  }
});
