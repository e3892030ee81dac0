/** Services that share and also have dependencies, and the order in which sharers are removed. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Task } from '../../../../../src/model/objects.ts';
import { isLive } from '../../../../../src/model/task-state.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';

const SHARES = 'network_mode: "service:vpn"';
const shop = (web: string, db = 'db', vpn = 'image: vpn'): string =>
  `services: {web: {depends_on: [db], ${web}}, db: {image: ${db}}, vpn: {${vpn}}}`;

async function deployed(...texts: string[]): Promise<StackCluster> {
  const cluster = new StackCluster();
  const [node] = cluster.store.all('node');
  assert.ok(node !== undefined);
  const object = { ...node, id: 'n2' as typeof node.id };
  cluster.log.apply([{ kind: 'create', table: 'node', object }]);
  for (const text of texts) {
    await cluster.apply(target(text));
    await cluster.run(2);
  }
  return cluster;
}

function only(cluster: StackCluster, name: string): Task {
  const tasks = [...cluster.store.tasksOfService(cluster.service(`shop_${name}`).id)].filter(isLive);
  assert.equal(tasks.length, 1);
  return tasks[0] as Task;
}

async function fail(cluster: StackCluster, name: string): Promise<void> {
  const { id, nodeId, status } = only(cluster, name);
  assert.ok(nodeId !== '');
  cluster.log.apply([{ kind: 'report-task', id, nodeId, status: { ...status, state: 'failed' } }]);
  await cluster.run(7);
}

for (const failing of ['web', 'vpn']) {
  it(`a sharer stays with its provider when ${failing} fails while the end of the sharing is held`, async () => {
    const held = (image: string): string => shop(`image: ${image}`, 'stuck');
    const cluster = await deployed(shop(`image: web, ${SHARES}`), held('web2'), held('web3'));
    await fail(cluster, failing);
    const [web, vpn] = [only(cluster, 'web'), only(cluster, 'vpn')];
    assert.deepEqual(
      [web.status.state, web.spec.container.image, web.nodeId, web.providers?.[0]?.taskId],
      ['running', 'web', vpn.nodeId, vpn.id],
    );
  });
}

it('a held beginning of sharing does not bind the repair of a task', async () => {
  const on = (node: string): string => `deploy: {placement: {constraints: [node.id==${node}]}}`;
  const vpn = `image: vpn, ${on('n1')}`;
  const cluster = await deployed(
    shop(`image: web, ${on('n2')}`, 'db', vpn),
    shop(`image: web, ${SHARES}`, 'stuck', vpn),
  );
  await fail(cluster, 'web');
  const { status, nodeId } = only(cluster, 'web');
  assert.deepEqual([status.state, nodeId], ['running', 'n2']);
});

for (const share of [SHARES, 'volumes_from: [vpn]']) {
  it(`with ${share}, a removed provider and its network outlast the sharer`, async () => {
    const cluster = await deployed(`services: {web: {image: web, ${share}}, vpn: {image: vpn}}`);
    const tasks = [only(cluster, 'web'), only(cluster, 'vpn')];
    await cluster.call('stack.remove', { stack: 'shop' });
    await cluster.run(0.25);
    assert.deepEqual(
      [...tasks.map(({ id }) => cluster.store.get('task', id)?.status.state), cluster.store.count('network')],
      ['shutdown', 'running', 1],
    );
    await cluster.run(2);
    assert.deepEqual([cluster.store.count('service'), cluster.store.count('network')], [0, 0]);
  });
}
