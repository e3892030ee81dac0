/** Docker's API over a real socket, on a cluster of one manager in memory. */
import assert from 'node:assert/strict';
import { afterEach, describe, it } from 'node:test';
import { type ApiNode, type HttpAnswer, startApiNode } from '../../../support/api-node.ts';

let node: ApiNode;
afterEach(() => node.close());

/** The answer's body with the status it must have. */
async function ok<T = Record<string, unknown>>(sent: Promise<HttpAnswer>, status = 200): Promise<T> {
  const answer = await sent;
  assert.equal(answer.status, status, JSON.stringify(answer.body));
  return answer.body as T;
}

const web = {
  Name: 'web',
  TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
  Mode: { Replicated: { Replicas: 2 } },
  EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] },
};

interface Listed {
  readonly ID: string;
  readonly Version: { readonly Index: number };
  readonly Spec: Record<string, unknown>;
  readonly ServiceStatus?: unknown;
}

describe('Docker API: routes', () => {
  it("rejects a change of a config's data with Docker's exact message", async () => {
    node = await startApiNode();
    const body = (Data: string): string => JSON.stringify({ Name: 'c', Data });
    const { ID } = await ok<Listed>(node.send('POST', '/configs/create', body('YQ==')), 201);
    const { Version } = await ok<Listed>(node.send('GET', `/configs/${ID}`));
    assert.deepEqual(
      await ok(node.send('POST', `/configs/${ID}/update?version=${Version.Index}`, body('Yg==')), 400),
      {
        message: 'rpc error: code = InvalidArgument desc = only updates to Labels are allowed',
      },
    );
  });

  it('creates, lists, updates, rolls back and removes a service', async () => {
    node = await startApiNode();
    const { ID } = await ok<Listed>(node.send('POST', '/v1.41/services/create', JSON.stringify(web)), 201);
    node.plan();
    const list = await ok<Listed[]>(node.send('GET', '/services?status=true&filters={"name":{"we":true}}'));
    assert.deepEqual(
      list.map((service) => [service.ID, service.ServiceStatus]),
      [[ID, { RunningTasks: 0, DesiredTasks: 2, CompletedTasks: 0 }]],
    );
    assert.equal((await ok<Listed[]>(node.send('GET', '/services?filters={"name":["eb"]}'))).length, 0);
    const tasks = await ok<Listed[]>(
      node.send('GET', `/tasks?filters={"service":["web"],"_up-to-date":["true"]}`),
    );
    assert.equal(tasks.length, 2);

    const current = await ok<Listed>(node.send('GET', `/services/${ID.slice(0, 8)}`));
    const changed = JSON.stringify({ ...current.Spec, Labels: { a: 'b' } });
    const update = (version: number, more = ''): Promise<HttpAnswer> =>
      node.send('POST', `/services/web/update?version=${version}${more}`, changed);
    assert.deepEqual(await ok(update(current.Version.Index)), { Warnings: null });
    const stale = await ok(update(current.Version.Index), 500);
    assert.deepEqual(stale, { message: 'rpc error: code = Unknown desc = update out of sequence' });
    const after = await ok<Listed>(node.send('GET', '/services/web'));
    assert.deepEqual(after.Spec['Labels'], { a: 'b' });
    await ok(update(after.Version.Index, '&rollback=previous'));
    assert.deepEqual((await ok<Listed>(node.send('GET', '/services/web'))).Spec['Labels'], {});
    await ok<string>(node.send('DELETE', '/services/web'));
    assert.deepEqual(await ok(node.send('GET', '/services/web'), 404), { message: 'service web not found' });
  });

  it('names a service whose name is empty, and refuses what Docker refuses', async () => {
    node = await startApiNode();
    const create = (ContainerSpec: object, more = {}): Promise<HttpAnswer> =>
      node.send(
        'POST',
        '/services/create',
        JSON.stringify({
          Name: '',
          TaskTemplate: { ContainerSpec: { Image: 'a', ...ContainerSpec } },
          ...more,
        }),
      );
    const { ID } = await ok<Listed>(node.send('POST', '/configs/create', '{"Name":"c","Data":"YQ=="}'), 201);
    const config = { ConfigID: ID, ConfigName: 'c', File: { Name: 'c' } };
    for (const [sent, message] of [
      [create({}, { EndpointSpec: { Mode: 'dns' } }), /invalid resolution mode: "dns"/],
      [create({ Env: ['A={{.Nothing'] }), /expanding env failed: A:/],
      [create({ Configs: [{ ...config, Runtime: {} }] }), /both File and Runtime/],
      [create({ Configs: [{ ...config, ConfigName: 'other' }] }), /config not found: other/],
    ] as const)
      assert.match(String((await ok(sent, 400))['message']), message);
    await ok(create({ Configs: [config], Env: ['A={{.Task.Slot}}'] }), 201);
    const services = await ok<Listed[]>(node.send('GET', '/services'));
    assert.match(services.map(({ Spec }) => Spec['Name']).join(), /^[a-z]+_\w+$/);
  });

  it('lists configs with their payloads, of whatever length, and secrets without', async () => {
    node = await startApiNode();
    const data = (i: number): string => Buffer.alloc(i === 3 ? 900_000 : 10 + i, i).toString('base64');
    assert.deepEqual(await ok(node.send('GET', '/configs')), []);
    for (let i = 0; i < 20; i++) {
      const body = JSON.stringify({ Name: `c${i}`, Data: data(i) });
      await ok(node.send('POST', '/configs/create', body), 201);
      if (i < 2) await ok(node.send('POST', '/secrets/create', body), 201);
    }
    const payloads = (list: readonly Listed[]): unknown[] =>
      list.map(({ Spec }) => [Spec['Name'], Spec['Data']]);
    const wanted = Array.from({ length: 20 }, (_, i) => [`c${i}`, data(i)]);
    assert.deepEqual(payloads(await ok(node.send('GET', '/configs'))), wanted);
    assert.deepEqual(
      payloads(await ok(node.send('GET', '/configs?filters={"name":["c3"]}'))),
      wanted.slice(3, 4),
    );
    assert.deepEqual(payloads(await ok(node.send('GET', '/secrets'))), [
      ['c0', undefined],
      ['c1', undefined],
    ]);
  });

  it('serves the supported versions, and names them when rejecting others', async () => {
    node = await startApiNode();
    const ping = await node.send('HEAD', '/_ping');
    assert.deepEqual(
      [ping.status, ping.headers['api-version'], ping.headers['swarm']],
      [200, '1.50', 'active/manager'],
    );
    for (const path of ['/v1.24/services', '/v1.55/services', '/services']) await ok(node.send('GET', path));
    assert.match(
      String((await ok(node.send('GET', '/v1.56/services'), 400))['message']),
      /is too new\. Maximum/,
    );
    assert.match(
      String((await ok(node.send('GET', '/v1.23/services'), 400))['message']),
      /is too old\. Minimum/,
    );
    assert.deepEqual(await ok(node.send('GET', '/services/'), 404), { message: 'page not found' });
  });

  it('a worker rejects manager requests and reports its role', async () => {
    node = await startApiNode({ isWorker: true });
    const refused = await ok(node.send('GET', '/services'), 503);
    assert.match(
      String(refused['message']),
      /^This node is not a swarm manager\. Worker nodes can't be used/,
    );
    const { Swarm } = await ok<{ Swarm: Record<string, unknown> }>(node.send('GET', '/info'));
    assert.deepEqual([Swarm['LocalNodeState'], Swarm['ControlAvailable']], ['active', false]);
    const body = JSON.stringify({ Name: 'n', Driver: 'overlay' });
    await ok(node.send('POST', '/networks/create', body), 403);
    assert.deepEqual(await ok(node.send('GET', '/networks')), []);
  });

  it('reports a missing engine, but returns 404 so that inspect tries other kinds', async () => {
    node = await startApiNode();
    assert.match(
      String((await ok(node.send('GET', '/containers/json'), 503))['message']),
      /no container engine/,
    );
    assert.equal((await ok(node.send('GET', '/distribution/app:1/json'), 503))['reason'], 'no-engine');
    await ok(node.send('GET', '/containers/web/json'), 404);
    await ok(node.send('GET', '/images/a/b:c/json'), 404);
  });
});
