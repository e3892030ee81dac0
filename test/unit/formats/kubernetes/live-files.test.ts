/** What a changed ConfigMap or Secret does to the tasks of translated workloads, and which volumes get `fsGroup`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { secretIdsOf } from '../../../../src/model/file-references.ts';
import type { Task } from '../../../../src/model/objects.ts';
import { containersOf } from '../../../../src/model/pod.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import { isLive } from '../../../../src/model/task-state.ts';
import { mapServiceFiles } from '../../../../src/stacks/plan/resolve.ts';
import type { FakeCluster } from '../../../support/fakes/cluster.ts';
import {
  deploy,
  emptyCluster,
  object,
  podSpec,
  taskOf,
  workload,
} from '../../../support/fixtures/kubernetes.ts';
import { changeNode, currentCluster } from '../../../support/fixtures/rollout.ts';

interface Shape {
  readonly kind?: string;
  readonly image?: string;
  readonly volume?: object;
  readonly mount?: object;
  readonly spec?: object;
}

/** The service for a Secret with these keys; null for none. A file's id is its content. */
function serviceOf(stringData: Record<string, string> | null, shape: Shape = {}): ServiceSpec {
  const { kind = 'Deployment', image = 'app:1', volume = {}, mount = {} } = shape;
  const volumeMounts = [{ name: 'files', mountPath: '/etc/app', ...mount }];
  const pod = podSpec(
    { image, volumeMounts },
    {
      initContainers: [{ name: 'init', image, volumeMounts }],
      volumes: [{ name: 'files', secret: { secretName: 'app', optional: true, ...volume } }],
      restartPolicy: kind === 'Job' ? 'Never' : 'Always',
    },
  );
  const counts = kind === 'Job' ? {} : { replicas: 2 };
  const secrets = ['app', 'other'].flatMap((name) =>
    stringData ? object('Secret', name, { stringData }) : [],
  );
  const { service, plan } = deploy(
    [workload(kind, 'web', { ...counts, ...shape.spec }, pod), ...secrets],
    emptyCluster,
  );
  const contents = new Map(plan.secrets.map(({ name, data }) => [name, atob(data)]));
  const spec = mapServiceFiles(service('web'), (_kind, { name }) => ({ name, id: contents.get(name) ?? '' }));
  return { ...spec, task: { ...spec.task, networks: [], discoveryVariables: false } };
}

function running(spec: ServiceSpec, rewritesFiles: 'all' | 'not-executable' | null = 'all'): FakeCluster {
  const cluster = currentCluster(1);
  changeNode(cluster, 'n1', { description: { runsPods: true, ...(rewritesFiles && { rewritesFiles }) } });
  cluster.create(spec);
  cluster.advance(60_000);
  return cluster;
}

/** Updates the service, and returns how many tasks that created. */
function update(cluster: FakeCluster, spec: ServiceSpec): number {
  const before = new Set(cluster.tasks().map(({ id }) => id));
  cluster.update(() => spec);
  cluster.advance(600_000);
  return cluster.tasks().filter(({ id }) => !before.has(id)).length;
}

const filesOf = (cluster: FakeCluster): string[] =>
  cluster
    .tasks()
    .filter(isLive)
    .map(({ spec }) => secretIdsOf(spec).join());

test('keys that change, come and go reach all containers of the tasks that run', () => {
  const cluster = running(serviceOf(null));
  for (const keys of [{ a: '1' }, { a: '2', b: '3' }, { b: '3' }, null]) {
    assert.equal(update(cluster, serviceOf(keys)), 0);
    const values = Object.values(keys ?? {});
    assert.deepEqual(filesOf(cluster), Array(2).fill([...values, ...values].join()));
  }
  assert.equal(cluster.service().updateStatus, undefined);
  assert.deepEqual(cluster.tasks()[0]?.formerSecrets, ['1', '2', '3']);
  cluster.rollback();
  cluster.advance(60_000);
  assert.deepEqual([cluster.tasks().length, filesOf(cluster)], [2, ['3,3', '3,3']]);
});

test('another object, other modes or items, and a changed subPath file replace the tasks', () => {
  const volumes = [{ secretName: 'other' }, { defaultMode: 0o400 }, { items: [{ key: 'a', path: 'b' }] }];
  for (const volume of volumes)
    assert.equal(update(running(serviceOf({ a: '1' })), serviceOf({ a: '1' }, { volume })), 2);
  assert.equal(
    update(running(serviceOf({ a: '1' })), serviceOf({ a: '1' }, { volume: { defaultMode: 420 } })),
    0,
  );
  const mount = { subPath: 'a' };
  assert.equal(update(running(serviceOf({ a: '1' }, { mount })), serviceOf({ a: '2' }, { mount })), 2);
});

test('a task is replaced if its node cannot change the files', () => {
  const volume = { defaultMode: 0o755 };
  const cases = [
    [null, {}, 2],
    ['not-executable', {}, 0],
    ['not-executable', { volume }, 2],
    ['all', { volume }, 0],
  ] as const;
  for (const [able, shape, created] of cases) {
    const cluster = running(serviceOf({ a: '1' }, shape), able);
    assert.equal(update(cluster, serviceOf({ a: '2' }, shape)), created);
    assert.deepEqual(filesOf(cluster), ['2,2', '2,2']);
  }
});

test('a task of an old template gets new files while the rollout is held', () => {
  const spec = { updateStrategy: { rollingUpdate: { partition: 1 } } };
  const cluster = running(serviceOf({ a: '1' }, { kind: 'StatefulSet', spec }));
  assert.equal(update(cluster, serviceOf({ a: '2' }, { kind: 'StatefulSet', spec, image: 'app:2' })), 1);
  assert.deepEqual(filesOf(cluster), ['2,2', '2,2']);
  assert.deepEqual(
    new Set(cluster.up().map((task) => task.spec.container.image)),
    new Set(['app:1', 'app:2']),
  );
});

test('a Job gets new files while it runs, and does not run again for them', () => {
  const cluster = running(serviceOf({ a: '1' }, { kind: 'Job' }));
  assert.equal(update(cluster, serviceOf({ a: '2' }, { kind: 'Job' })), 0);
  assert.deepEqual(filesOf(cluster), ['2,2']);
  cluster.report(cluster.tasks()[0] as Task, 'complete');
  assert.equal(update(cluster, serviceOf({ a: '3' }, { kind: 'Job' })), 0);
});

test('while an object is missing, tasks that run keep their files, and those that wait get it when it comes', () => {
  const missing = serviceOf(null);
  const waiting = { ...missing, task: { ...missing.task, waitsFor: 'waits for Secret app' } };
  const cluster = running(waiting);
  assert.equal(cluster.up().length, 0);
  assert.equal(update(cluster, serviceOf({ a: '1' })), 0);
  assert.equal(update(cluster, waiting), 0);
  assert.deepEqual([cluster.up().length, filesOf(cluster)], [2, ['1,1', '1,1']]);
});

test('a task keeps its variables, unless it keeps failing', () => {
  const withValue = (value: string): ServiceSpec => {
    const spec = serviceOf({ a: value }, { mount: { subPath: 'a' } });
    const { container } = spec.task;
    const secrets = container.secrets.map((one) => ({ ...one, onChange: 'keep' as const }));
    const task = {
      ...spec.task,
      initContainers: [],
      container: { ...container, secrets, keptSources: { env: 'a' } },
    };
    return { ...spec, task };
  };
  const cluster = running(withValue('1'));
  assert.equal(update(cluster, withValue('2')), 0);
  assert.deepEqual(filesOf(cluster), ['1', '1']);
  const { id, nodeId, status } = cluster.tasks()[0] as Task;
  assert.ok(nodeId !== '');
  const members = [{ name: '', state: 'backoff', isReady: false, restarts: 2, exitsInRow: 3 }] as const;
  cluster.apply([{ kind: 'report-task', id, nodeId, status: { ...status, healthy: false, members } }]);
  cluster.advance(600_000);
  assert.deepEqual(filesOf(cluster).sort(), ['1', '2']);
});

test('fsGroup is for the content of claims that can be written, but not of a hostPath or NFS', () => {
  const sources = { local: { path: '/l' }, hostPath: { path: '/h' }, nfs: { server: 'n', path: '/' } };
  const bound = Object.entries(sources).flatMap(([kind, source]) => [
    object('PersistentVolume', kind.toLowerCase(), { spec: { [kind]: source } }),
    object('PersistentVolumeClaim', kind.toLowerCase(), { spec: { volumeName: kind.toLowerCase() } }),
  ]);
  const claims = ['data', 'fixed'].map((name) => object('PersistentVolumeClaim', name, { spec: {} }));
  const names = ['data', 'fixed', 'local', 'hostpath', 'nfs'];
  const task = taskOf(
    { volumeMounts: names.map((name) => ({ name, mountPath: `/${name}` })) },
    {
      securityContext: { fsGroup: 7, fsGroupChangePolicy: 'OnRootMismatch' },
      volumes: names.map((name) => ({
        name,
        persistentVolumeClaim: { claimName: name, readOnly: name === 'fixed' },
      })),
    },
    ...bound,
    ...claims,
  );
  const group = { gid: 7, when: 'root-mismatch' };
  assert.deepEqual(
    containersOf(task).flatMap(({ mounts }) => mounts.map((mount) => mount.group)),
    [group, undefined, group, undefined, undefined],
  );
});
