/**
 * `--dashboard-host` and a push hook, through the router of a worker.
 * @needs git
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { TestStream } from '../../support/access/stream.ts';
import { freePort } from '../../support/free-port.ts';
import { TestRepository } from '../../support/git-repository.ts';
import { CLIENT_SECRET, TestProvider } from '../../support/oidc-provider.ts';
import { waitFor } from '../../support/wait.ts';
import { LocalCluster } from '../lib/cluster.ts';

const slow = { timeoutMs: 60_000 };
const HOST = 'swarmd.test';
const cluster = new LocalCluster();
const leader = await cluster.init();
await cluster.join('w1', leader, 'worker');
const port = await freePort();
const origin = `https://${HOST}:${port}`;
const provider = await TestProvider.start({ redirectUris: [`${origin}/callback`] });
const { token } = await leader.call('identity.create', { name: 'ann', role: 'admin' });
const ann = { authorization: `Bearer ${token}` };
let ca = '';
after(() => {
  provider.close();
  cluster.remove();
});

const options = (headers = {}) => ({
  ca,
  servername: HOST,
  localAddress: '127.0.0.9',
  headers: { host: `${HOST}:${port}`, 'content-type': 'application/json', ...headers },
});

async function post(path: string, body: object, headers = {}) {
  const sent = request(`https://127.0.0.1:${port}${path}`, {
    ...options(headers),
    method: 'POST',
    agent: false,
  });
  const [response] = await once(sent.end(JSON.stringify(body)), 'response');
  return { status: response.statusCode, body: await text(response) };
}

const call = async (method: string, params = {}, headers = {}) =>
  JSON.parse((await post(`/swarmd/v1/${method}`, params, headers)).body);

test("one command serves it, to tokens only, and the manager learns the client's address", async () => {
  const router = `--http-port ${await freePort()} --https-port ${port} --router-constraint-add node.role==worker`;
  const output = await leader.run('swarm', 'update', '--dashboard-host', HOST, ...router.split(' '));
  assert.ok(output.includes(`Dashboard: ${origin}`), output);
  ca = (await waitFor('the root', () => leader.call('certificate.root', {}), slow)).certificatePem;
  const claimed = { ...ann, origin, 'x-real-ip': '192.0.2.1', 'x-forwarded-for': '192.0.2.1' };
  const { name, from } = await waitFor('the router', () => call('whoami', {}, claimed), slow);
  assert.deepEqual([name, from], ['ann', '127.0.0.9']);
  assert.equal((await call('whoami')).code, 'UNAUTHENTICATED');
  assert.equal(
    (await call('whoami', {}, { ...ann, origin: 'https://other.test' })).code,
    'PERMISSION_DENIED',
  );
  assert.equal((await post('/services/create', {}, ann)).status, 404);
});

test('a sign-in returns to the host', async () => {
  const groups = [{ group: 'staff', role: 'viewer', stacks: [] }];
  await leader.call('oidc.set', {
    issuer: provider.issuer,
    clientId: 'swarmd',
    clientSecret: CLIENT_SECRET,
    groups,
  });
  provider.people.set('bob', { email: 'bob@example.com', email_verified: true, groups: ['staff'] });
  provider.subject = 'bob';
  const { url, ticket } = await call('oidc.begin', { redirectUri: `${origin}/callback` });
  const back = await provider.browse(url);
  assert.equal(back.origin, origin);
  const signedIn = await call('oidc.finish', { ticket, query: back.search });
  assert.equal((await call('whoami', {}, { authorization: `Bearer ${signedIn.token}` })).role, 'viewer');
  assert.equal(
    (await call('oidc.begin', { redirectUri: 'https://other.test/callback' })).code,
    'INVALID_ARGUMENT',
  );
});

test('a hook deploys a push, and its secret lasts until it is rotated', async () => {
  const repository = new TestRepository(join(cluster.place.directory, 'shop'));
  const push = (version: number): string =>
    repository.commit(`Release ${version}`, {
      'compose.yaml': `services: { web: { runtime: process, command: sleep ${version}, deploy: { replicas: 0 } } }`,
    });
  push(1);
  const follow = () => leader.run('stack', 'deploy', '--follow', repository.path, '--interval', '1h', 'shop');
  await follow();
  const { url, path, secret } = await leader.call('source.hook', { stack: 'shop', rotate: false });
  assert.equal(url, `${origin}/hooks/git/shop`);
  const headers = { 'x-gitlab-token': secret };
  const inspect = () => leader.call('stack.inspect', { stack: 'shop' });
  // The first push might still be found by the source's first poll.
  for (const version of [2, 3]) {
    const id = push(version);
    assert.equal((await post(path, { id }, headers)).status, 202);
    await waitFor('the commit', async () => (await inspect()).source.applied.id === id, slow);
  }
  await follow();
  assert.ok((await leader.run('stack', 'hook', 'shop')).includes(secret));
  assert.ok(!JSON.stringify([await inspect(), await leader.call('audit.list', {})]).includes('whsec_'));
  await leader.call('source.hook', { stack: 'shop', rotate: true });
  const refused = await post(path, {}, headers);
  assert.equal(refused.status, 403);
  assert.deepEqual(await post('/hooks/git/unknown', {}, headers), refused);
});

test('it follows a rotation of the root, and its streams end when it is turned off', async () => {
  await leader.call('cluster.rotate-root', {});
  await waitFor(
    'the rotation',
    async () => (await call('cluster.inspect', {}, ann)).rootRotation === undefined,
    slow,
  );
  // Each stream takes a connection, so the second needs a new handshake.
  const url = `https://127.0.0.1:${port}/swarmd/v1/cluster.watch`;
  const watches = [1, 2].map(() => new TestStream(url, token, {}, options({ origin })));
  for (const watch of watches) assert.equal((await watch.next())?.['reset'], true);
  await leader.run('swarm', 'update', '--dashboard-host', '');
  for (const watch of watches) assert.notEqual((await watch.ended).code, 1000);
});
