/** Secrets and ConfigMaps that change through the API, under pods that use them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cleanStatus } from '../../../../../src/manager/access/hidden-values.ts';
import { secretsOf } from '../../../../../src/manager/access/task-secrets.ts';
import { withoutValues } from '../../../../../src/model/access/value-search.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import { isUp } from '../../../../../src/model/task-state.ts';
import { taskTemplateData } from '../../../../../src/model/task-template.ts';
import { expandTask, taskFiles } from '../../../../../src/worker/core/task-expansion.ts';
import { resolveVariables } from '../../../../../src/worker/core/variables/environment.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { KubernetesCluster } from '../../../../support/fixtures/kubernetes-cluster.ts';

const login = (password: string) => object('Secret', 'login', { stringData: { password } });
const settings = (data: object, name = 'settings') => object('ConfigMap', name, { data });

function web({ replicas = 1, paused = false, name = 'settings', url = '$(HOST):$(PASSWORD)' } = {}): object {
  const container = {
    envFrom: [{ configMapRef: { name } }],
    env: [
      { name: 'PASSWORD', valueFrom: { secretKeyRef: { name: 'login', key: 'password' } } },
      { name: 'ADDRESS', value: url },
    ],
    volumeMounts: [
      { name: 'login', mountPath: '/login' },
      { name: 'settings', mountPath: '/etc/extra', subPath: 'EXTRA' },
    ],
  };
  const volumes = [
    { name: 'login', secret: { secretName: 'login' } },
    { name: 'settings', configMap: { name: 'settings' } },
  ];
  return workload('Deployment', 'web', { replicas, paused }, podSpec(container, { volumes }));
}

async function clusterWith(...objects: object[]): Promise<KubernetesCluster> {
  const cluster = new KubernetesCluster();
  for (const node of [...cluster.store.all('node')]) {
    const description = { ...node.description, runsPods: true, rewritesFiles: 'all' } as const;
    cluster.log.apply([
      { kind: 'update', table: 'node', object: { ...node, description }, expect: node.meta.version },
    ]);
  }
  await put(cluster, ...objects);
  return cluster;
}

/** Returns how many tasks that created. */
async function put(cluster: KubernetesCluster, ...objects: object[]): Promise<number> {
  const before = new Set(Array.from(cluster.store.all('task'), ({ id }) => id));
  for (const one of objects) {
    await cluster.put(one);
    await cluster.run(8);
  }
  return [...cluster.store.all('task')].filter(({ id }) => !before.has(id)).length;
}

const running = ({ store }: KubernetesCluster): Task[] =>
  [...store.all('task')].filter(isUp).sort((a, b) => a.slot - b.slot);

/** The variables that a node makes of each running task. */
function variablesOf(cluster: KubernetesCluster): string[] {
  const table = (kind: 'secret' | 'config') =>
    new Map(Array.from(cluster.store.all(kind), ({ id, spec }) => [id as string, spec]));
  return running(cluster).map((task) => {
    const data = taskTemplateData(task, { hostname: 'n1', platform: { os: '', architecture: '' } });
    const expanded = expandTask(task, data);
    const files = taskFiles(expanded, data, { secret: table('secret'), config: table('config') });
    return resolveVariables(expanded.spec.container, files, []).container.env.toSorted().join(' ');
  });
}

test('new values replace no pod, later pods get them, and a changed template rolls once', async () => {
  const cluster = await clusterWith(login('one'), settings({ HOST: 'a' }), web());
  const [first, second] = ['ADDRESS=a:one HOST=a PASSWORD=one', 'ADDRESS=b:two EXTRA=x HOST=b PASSWORD=two'];
  assert.equal(await put(cluster, login('two'), settings({ HOST: 'b', EXTRA: 'x' })), 0);
  assert.deepEqual(variablesOf(cluster), [first]);
  assert.equal(await put(cluster, web({ replicas: 2 })), 1);
  assert.deepEqual(variablesOf(cluster), [first, second]);
  assert.equal(await put(cluster, login('three'), web({ replicas: 2, url: '$(PASSWORD)' })), 2);
  assert.deepEqual(variablesOf(cluster), Array(2).fill('ADDRESS=three EXTRA=x HOST=b PASSWORD=three'));
});

test('a later pod of an old template gets the new values too', async () => {
  const cluster = await clusterWith(login('one'), settings({ HOST: 'a' }), web());
  assert.equal(await put(cluster, web({ paused: true, url: '' }), login('two')), 0);
  await cluster.call('task.remove', { ref: running(cluster)[0]?.id ?? '' });
  await cluster.run(8);
  assert.deepEqual(variablesOf(cluster), ['ADDRESS=a:two HOST=a PASSWORD=two']);
});

test('naming another ConfigMap replaces the pods', async () => {
  const cluster = await clusterWith(
    login('one'),
    settings({ HOST: 'a' }),
    settings({ HOST: 'b' }, 'next'),
    web(),
  );
  assert.equal(await put(cluster, web({ name: 'next' })), 1);
  assert.deepEqual(variablesOf(cluster), ['ADDRESS=b:one HOST=b PASSWORD=one']);
});

test("a task's former secrets stay hidden, and are collected once it has gone", async () => {
  const cluster = await clusterWith(login('first-value'), settings({ HOST: 'a', OLD: '' }), web());
  await put(cluster, ...['second-value', 'third-value', 'fourth-value', 'fifth-value'].map(login));
  await cluster.keep(60);
  const [task] = running(cluster) as [Task];
  const error = 'rejected second-value';
  assert.doesNotMatch(cleanStatus(cluster.store, task, { ...task.status, error }).error, /second/);
  assert.doesNotMatch(withoutValues(error, await secretsOf(cluster.store, task.id)), /second/);

  await put(cluster, web({ url: '' }));
  await cluster.keep(60);
  assert.equal(cluster.store.count('secret'), 1);
});

test('the config of a key that is removed in place is collected', async () => {
  const volumes = [{ name: 'settings', configMap: { name: 'settings' } }];
  const pod = podSpec({ volumeMounts: [{ name: 'settings', mountPath: '/app' }] }, { volumes });
  const cluster = await clusterWith(settings({ a: '' }), workload('Deployment', 'web', {}, pod));
  await cluster.keep(60);
  assert.equal(await put(cluster, settings({ b: '' }), settings({ c: '' })), 0);
  await cluster.keep(60);
  const names = Array.from(cluster.store.all('config'), ({ spec }) => spec.name);
  assert.deepEqual(names.sort(), ['shop_settings.b', 'shop_settings.c']);
});
