/** Deployments whose images scripted nodes pull, or fail to pull, before anything changes. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import type { PullRequest } from '../../../../../src/model/images/pull.ts';
import { aNode } from '../../../../support/fixtures/builders.ts';
import { aProject, stack } from '../../../../support/fixtures/followed-project.ts';
import { target } from '../../../../support/fixtures/stack-cluster.ts';

const files = (tag: number, more = ''): string =>
  `services: {web: {image: "r.test/web:${tag}"}, api: {image: "r.test/api:${tag}"}, db: {image: db}, ${more}}`;

/** A project on `n1`, with the idle nodes `others`. A pull is named `IMAGE NODE`. */
async function aScene(t: TestContext, others: Readonly<Record<string, number>> = {}) {
  const project = await aProject(t, files(1), {}, LEVEL_0_5);
  const { cluster } = project;
  for (const [id, featureLevel] of Object.entries(others)) {
    const node = aNode(id);
    const object = { ...node, description: { ...node.description, featureLevel } };
    cluster.log.apply([{ kind: 'create', table: 'node', object }]);
  }
  const nodes = { fails: /^$/, away: '', pulls: new Map<string, PullRequest['auths']>() };
  const callTo = (id: string) => async (_method: string, params: unknown) => {
    const { task, auths } = params as PullRequest;
    const name = `${task.spec.container.image} ${id}`;
    if (id === nodes.away) throw new Error('the connection was closed');
    nodes.pulls.set(name, auths);
    return nodes.fails.test(name) ? { message: 'unknown blob', isRefusal: false } : null;
  };
  Object.assign(project.connection, { call: callTo('n1') });
  Object.assign(cluster.context, { connectionOf: (id: string) => ({ call: callTo(id) }) });
  const pull = async (text: string, more = {}): Promise<string | undefined> => {
    nodes.pulls.clear();
    return (await cluster.call('stack.pull', { ...target(text), ...more })).problem;
  };
  return { ...project, nodes, pull, pulled: () => [...nodes.pulls.keys()].sort() };
}

for (const [kind, project] of [
  ['project', {}],
  ['plain stack', undefined],
] as const)
  test(`a commit of a ${kind} changes no service until all its images are pulled`, async (t) => {
    const { cluster, nodes, push, image, source, follow } = await aScene(t);
    if (project === undefined) {
      await cluster.call('source.remove', { stack });
      await cluster.call('secret.remove', { ref: 'shop_git.values' });
      await follow({}, { spec: { url: '/shop', resolveImage: 'never', intervalMs: 10_000 } });
    }
    const tasks = (): string[] => cluster.store.all('task').map(({ id, desiredState }) => id + desiredState);
    await cluster.run(8);
    const before = tasks();
    nodes.fails = /api/;
    await push(files(2), 4);
    assert.deepEqual([image('web'), image('api'), tasks()], ['r.test/web:1', 'r.test/api:1', before]);
    assert.equal(source().problem?.reason, project ? 'ImageUnavailable' : 'Refused');
    assert.match(source().problem?.message ?? '', /cannot get the image of shop_api: unknown blob$/);
    nodes.fails = /^$/;
    await cluster.skip(60);
    await cluster.run(12);
    assert.deepEqual(
      [image('web'), image('api'), source().problem],
      ['r.test/web:2', 'r.test/api:2', undefined],
    );
  });

test('services behind a migration pull too, and services without a task do not', async (t) => {
  const { cluster, pull, pulled, nodes } = await aScene(t);
  const more = `
    migrate: {image: once, deploy: {restart_policy: {condition: none}}},
    late: {image: late, depends_on: {migrate: {condition: service_completed_successfully}, web: {condition: service_started}}},
    idle: {image: idle, deploy: {replicas: 0}},
    nowhere: {image: nowhere, deploy: {placement: {constraints: [node.labels.gpu==yes]}}}`;
  const { index } = cluster.store;
  const login = btoa('{"username":"ci","password":"secret"}');
  assert.equal(await pull(files(2, more), { registryAuth: { shop_web: login } }), undefined);
  assert.deepEqual(pulled(), ['late n1', 'once n1', 'r.test/api:2 n1', 'r.test/web:2 n1']);
  assert.deepEqual(
    [nodes.pulls.get('r.test/web:2 n1'), nodes.pulls.get('late n1')],
    [{ 'r.test': login }, {}],
  );
  assert.equal(cluster.store.index, index);
  await pull(files(1, 'added: {image: added}'));
  assert.deepEqual(pulled(), [], 'no task would stop');
});

test('a node that is away or too old stops nothing', async (t) => {
  const { cluster, pull, pulled, nodes } = await aScene(t, { n2: LEVEL_0_4, n3: LEVEL_0_5 });
  const agent = (tag: number): string => files(1, `agent: {image: "agent:${tag}", deploy: {mode: global}}`);
  await cluster.apply(target(agent(1)));
  await cluster.run(4);
  Object.assign(nodes, { fails: /n2|n3/, away: 'n3' });
  assert.deepEqual([await pull(agent(2)), pulled()], [undefined, ['agent:2 n1']]);
  nodes.away = '';
  assert.match(
    (await pull(agent(2))) ?? '',
    /n3 cannot get the image of shop_agent/,
    'its update would stop',
  );
  const lenient = agent(2).replace('global', 'global, update_config: {failure_action: continue}');
  assert.equal(await pull(lenient), undefined);
});

test('a new service needs its image on only one node that could run it', async (t) => {
  const { pull, nodes } = await aScene(t, { n2: LEVEL_0_5, n3: LEVEL_0_5 });
  const text = files(2, 'added: {image: loaded}');
  for (nodes.fails of [/loaded n[12]/, /loaded n[13]/, /loaded n[23]/])
    assert.equal(await pull(text), undefined);
  nodes.fails = /loaded/;
  assert.match((await pull(text)) ?? '', /cannot get the image of shop_added/);
});
