/** The calls of `docker stack deploy`, which tell a renamed service from one that shares its data. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { json } from 'node:stream/consumers';
import { test } from 'node:test';
import { stateBefore } from '../../../../src/manager/controllers/stacks/recording.ts';
import { STACK_LABEL } from '../../../../src/model/objects.ts';
import { startApiNode } from '../../../support/api-node.ts';

async function site(t) {
  const api = await startApiNode();
  t.after(() => api.close());
  const { store } = api.log;
  async function deploy(commands, plans = true) {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const call = async (path, body?) => {
      const sent = request({ socketPath: api.socketPath, agent, path, method: body ? 'POST' : 'GET' });
      if (body) sent.setHeader('content-type', 'application/json');
      const [response] = await once(sent.end(body && JSON.stringify(body)), 'response');
      const answer = await json(response);
      assert.ok(response.statusCode < 300, JSON.stringify(answer));
      if (plans) api.plan();
      return answer;
    };
    const filters = encodeURIComponent(JSON.stringify({ label: { [`${STACK_LABEL}=shop`]: true } }));
    const listed = await call(`/services?filters=${filters}`);
    for (const [key, command] of Object.entries(commands)) {
      const Mounts = [{ Type: 'volume', Source: 'shop_rows', Target: '/data' }];
      const spec = {
        Name: `shop_${key}`,
        Labels: { [STACK_LABEL]: 'shop' },
        TaskTemplate: { ContainerSpec: { Image: 'app', Args: [command], Mounts } },
      };
      const old = listed.find(({ Spec }) => Spec.Name === spec.Name);
      await call(old ? `/services/${old.ID}/update?version=${old.Version.Index}` : '/services/create', spec);
    }
    agent.destroy();
  }
  const released = () =>
    [...store.all('task')]
      .filter(({ desiredState }) => desiredState === 'running')
      .map(({ serviceAnnotations }) => serviceAnnotations.name)
      .sort();
  return { api, deploy, released };
}

test('a renamed service waits until its predecessor is removed, also if the rename is undone', async (t) => {
  const { api, deploy, released } = await site(t);
  await deploy({ old: 'serve' });
  for (const file of [{ next: 'serve' }, { next: 'serve' }, { old: 'serve' }]) {
    await deploy(file);
    assert.deepEqual(released(), ['shop_old']);
  }
  // The old service's task ends, and waits for its restart.
  const [first] = [...api.log.store.all('task')].filter(({ desiredState }) => desiredState === 'running');
  const failed = { state: 'failed', at: api.log.nowMs, message: '', error: 'exit' };
  api.log.apply([{ kind: 'report-task', id: first.id, nodeId: first.nodeId, status: failed }]);
  api.plan();
  assert.ok(!released().includes('shop_next'));
  const { body } = await api.send('GET', '/tasks');
  assert.match(JSON.stringify(body), /swarmd service rm shop_old/);
  await api.send('DELETE', '/services/shop_old');
  api.plan();
  for (const { id, nodeId, desiredState } of [...api.log.store.all('task')]) {
    const status = { state: 'shutdown', at: api.log.nowMs, message: '', error: '' };
    if (desiredState === 'remove') api.log.apply([{ kind: 'report-task', id, nodeId, status }]);
  }
  api.plan();
  assert.deepEqual(released(), ['shop_next']);
});

test('a revision of a half-done rename has only the service that runs', async (t) => {
  const { api, deploy } = await site(t);
  await deploy({ old: 'serve' });
  await deploy({ next: 'serve' });
  const { services } = stateBefore(api.log.store, 'shop', undefined).before;
  assert.deepEqual(
    services.map(({ name }) => name),
    ['shop_old'],
  );
});

for (const isPlanned of [true, false])
  test(`a renamed service also waits for a predecessor whose restart is ${isPlanned ? 'held' : 'not planned yet'}`, async (t) => {
    const { api, deploy, released } = await site(t);
    await deploy({ old: 'serve' });
    const [first] = api.log.store.all('task');
    const failed = { state: 'failed', at: api.log.nowMs, message: '', error: 'exit' };
    api.log.apply([{ kind: 'report-task', id: first.id, nodeId: first.nodeId, status: failed }]);
    if (isPlanned) api.plan();
    await deploy({ next: 'serve' }, false);
    api.plan();
    assert.deepEqual(released(), []);
  });

test('a renamed service also waits for a predecessor that has no task yet', async (t) => {
  const { api, deploy, released } = await site(t);
  await deploy({ old: 'serve' }, false);
  await deploy({ next: 'serve' }, false);
  api.plan();
  assert.deepEqual(released(), ['shop_old']);
});

for (const files of [
  [{ a: 'serve', b: 'serve' }],
  [{ a: 'serve' }, { a: 'serve', b: 'serve' }],
  [{ a: 'serve' }, { b: 'serve', a: 'serve' }],
  [{ a: 'serve' }, { b: 'serve' }, { a: 'serve', b: 'serve' }],
  [{ a: 'serve' }, { b: 'dump' }],
])
  test(`services share their data after ${JSON.stringify(files)}`, async (t) => {
    const { deploy, released } = await site(t);
    for (const file of files) await deploy(file);
    assert.deepEqual(released(), ['shop_a', 'shop_b']);
  });

test("a file with both services ends the wait also through swarmd's own API, but a file with one does not", async (t) => {
  const { api, deploy, released } = await site(t);
  await deploy({ a: 'serve' });
  await deploy({ b: 'serve' });
  const apply = async (...keys) => {
    const services = keys.map((key) => api.log.store.byName('service', `shop_${key}`)?.spec);
    const definition = { name: 'shop', services };
    const request = JSON.stringify({ stack: 'shop', definition, prune: false });
    const { status, body } = await api.send('POST', '/swarmd/v1/stack.apply', request);
    assert.equal(status, 200, JSON.stringify(body));
    api.plan();
  };
  await apply('b');
  assert.deepEqual(released(), ['shop_a']);
  await apply('a', 'b');
  assert.deepEqual(released(), ['shop_a', 'shop_b']);
});
