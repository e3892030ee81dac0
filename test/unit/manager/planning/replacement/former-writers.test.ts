/** A task waits for a removed service's task only if both templates give the same volume. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TaskSpec } from '../../../../../src/model/spec.ts';
import { awaitedPredecessor, formerWriters } from '../../../../../src/manager/state/former-writers.ts';
import { removeNode } from '../../../../support/fixtures/volumes.ts';
import { heirOf } from '../../../../../src/stacks/plan/renames.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { currentCluster, replicated } from '../../../../support/fixtures/rollout.ts';

function writing(source: string): TaskSpec {
  const volume = { driverOptions: { type: 'nfs' } };
  return makeTaskSpec({ container: { mounts: [{ type: 'volume', source, target: '/data', volume }] } });
}

for (const [former, heir, waiting] of [
  ['data', 'data', [1, 2]],
  ['data-{{.Task.Slot}}', 'data-{{.Task.Slot}}', [1]],
  ['data-{{.Task.Slot}}', 'data-{{.Task.Ordinal}}', [2]],
  ['data-{{.Task.Slot}}', 'data-1', [1, 2]],
  ['data-2', 'data-{{.Task.Slot}}', [2]],
  ['{{.Service.Name}}-data', 'web-data', [1, 2]],
  ['{{.Service.Name}}-data', '{{.Service.Name}}-data', []],
] as const)
  test(`the slots of ${heir} that wait for slot 1 of ${former} are [${waiting.join()}]`, () => {
    const cluster = currentCluster();
    cluster.create({ name: 'web', mode: replicated(1), task: writing(former) });
    cluster.settle();
    cluster.stopsAtOnce = false;
    const { spec } = cluster.service();
    cluster.remove();
    cluster.settle();
    cluster.create({ ...spec, name: 'heir', mode: replicated(2), task: writing(heir) }, 'next');
    cluster.settle();
    const held = [...cluster.store.all('task')].filter(({ desiredState }) => desiredState === 'ready');
    assert.deepEqual(
      held.map(({ slot }) => slot).toSorted((a, b) => a - b),
      waiting,
    );
  });

test('a service that is removed and created again waits for its former task on a host path', () => {
  const cluster = currentCluster();
  const mounts = [{ type: 'bind', source: '/srv/db', target: '/data' }] as const;
  cluster.create({ mode: replicated(1), task: makeTaskSpec({ container: { mounts } }) });
  cluster.settle();
  cluster.stopsAtOnce = false;
  const { spec } = cluster.service();
  cluster.remove();
  cluster.settle();
  cluster.create(spec, 'next');
  cluster.settle();
  const states = () => [...cluster.store.tasksOfService('next')].map(({ status }) => status.state);
  assert.deepEqual(states(), ['ready']);
  cluster.stopsAtOnce = true;
  cluster.settle();
  assert.deepEqual(states(), ['running']);
});

test('a renamed service is an heir if its volume has the same name, whichever is a template', () => {
  const specOf = (name: string, source: string) => ({
    name,
    labels: {},
    mode: replicated(2),
    task: writing(source),
  });
  for (const [former, heir, isHeir] of [
    ['data-{{.Task.Slot}}', 'data-2', true],
    ['data-{{.Task.Slot}}', 'data-3', false],
    ['{{.Service.Name}}-data', 'db-data', true],
    ['{{.Service.Name}}-data', '{{.Service.Name}}-data', false],
  ] as const)
    assert.equal(heirOf(specOf('db', former), [specOf('database', heir)], []) !== undefined, isHeir, heir);
});

test('in a file of its own, a service is an heir if it has the same command or program', () => {
  const specOf = (name: string, line: string) => {
    const [image, ...args] = line.split(' ');
    const task = writing('data');
    return {
      name,
      labels: {},
      mode: replicated(1),
      task: { ...task, container: { ...task.container, image, args } },
    };
  };
  for (const [former, heir, isHeir] of [
    ['postgres', 'postgres postgres -c fsync=on', true],
    ['redis --save 60', 'redis --appendonly yes', true],
    ['app shop serve --port 1', 'app:2 shop serve --port 2', true],
    ['shop-app node main.js', 'shop-web node main.js', true],
    ['postgres', 'postgres pg_dump', false],
    ['postgres', 'backup --daily', false],
    ['postgres', 'backup', false],
    ['postgres', 'mirror.example/library/postgres', true],
    ['postgres postgres -c a=1', 'postgis postgres -c a=2', true],
    ['shop-db node main.js --port 1', 'shop-new node main.js --port 2', true],
    ['shop', 'shop --backup', false],
    ['importer python main.py --import', 'mailer python main.py --mail', false],
    ['immich/server', 'vaultwarden/server', false],
    ['shop shop --serve', 'shop shop --backup', false],
    ['loki -target=write', 'loki -target=compactor', false],
    ['python python -m shop', 'python python -m backup', false],
    ['shop-db', 'shop-new', true],
    ['shop-db', 'backup', false],
    ['app sh -c serve:80', 'app sh -c serve:8080', true],
    ['app sh -c serve', 'app sh -c backup', false],
    ['shop-db sh -c serve', 'shop-new sh -c backup', false],
    ['app sh -e -c serve', 'app sh -e -c backup', false],
    ['app python manage.py runserver', 'app python manage.py dbbackup', false],
    ['app wait-for db --quiet -- serve', 'app wait-for db --quiet -- backup', false],
    ['app celery -A shop worker', 'app celery -A shop beat', false],
  ] as const)
    assert.equal(
      heirOf(specOf('shop_db', former), [specOf('shop_new', heir)], []) !== undefined,
      isHeir,
      heir,
    );
  const job = { ...specOf('shop_new', 'mongo mongod --repair'), mode: { kind: 'replicated-job' } };
  assert.equal(heirOf(specOf('shop_db', 'mongo'), [job], []), undefined);
});

test("a job's first task waits for the former writer of its node's volume on shared storage", () => {
  const cluster = currentCluster();
  const task = writing('data-{{.Task.Slot}}');
  cluster.create({ mode: { kind: 'global' }, task });
  cluster.settle();
  cluster.stopsAtOnce = false;
  cluster.remove();
  cluster.settle();
  cluster.create(
    { name: 'job', mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 }, task },
    'next',
  );
  cluster.settle();
  assert.deepEqual(
    Array.from(cluster.store.tasksOfService('next'), ({ desiredState }) => desiredState),
    ['ready'],
  );
});

test("a fenced writer on a removed node may be on any machine, so its local volume's heir waits", () => {
  const cluster = currentCluster();
  const mounts = [{ type: 'volume', source: 'data', target: '/data' }] as const;
  const task = makeTaskSpec({ container: { mounts }, whenCutOff: 'stop' });
  cluster.create({ mode: replicated(1), task });
  cluster.settle();
  cluster.stopsAtOnce = false;
  const [old] = cluster.up();
  const heir = { ...old, serviceId: 'next', serviceAnnotations: { name: 'heir', labels: {} } };
  const other = [...cluster.store.all('node')].find(({ id }) => id !== old.nodeId);
  cluster.remove();
  cluster.settle();
  const awaited = () => Array.from(formerWriters(cluster.store, heir, other.id), ({ id }) => id);
  assert.deepEqual(awaited(), []);
  removeNode(cluster, old.nodeId);
  assert.deepEqual(awaited(), [old.id]);
});

test('a renamed service waits for the tasks that still write, after the old spec has dropped the data', () => {
  const cluster = currentCluster();
  cluster.create({ name: 'web', mode: replicated(2), task: writing('data') });
  cluster.settle();
  const { id, spec } = cluster.service();
  const heir = { ...cluster.service(), id: 'next', spec: { ...spec, name: 'heir' }, takesOverFrom: [id] };
  cluster.stopsAtOnce = false;
  cluster.update((old) => ({ ...old, task: makeTaskSpec() }));
  cluster.settle();
  assert.equal(awaitedPredecessor(cluster.store, heir)?.id, id);
  cluster.stopsAtOnce = true;
  cluster.finishStopping();
  cluster.advance(60_000);
  assert.equal(awaitedPredecessor(cluster.store, heir), undefined);
});
