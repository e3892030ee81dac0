/** Schemes that authenticate a connection: they work through the router, and no other client inherits them. */
import assert from 'node:assert/strict';
import { Agent } from 'node:http';
import { createServer } from 'node:http2';
import { test, type TestContext } from 'node:test';
import { routerLimits } from '../../../../src/ingress/http/limits.ts';
import { listen, Rig, startTask, until } from '../../../support/router/rig.ts';

/** Tasks that sign a connection in by two requests, and answer with its user. */
async function start(t: TestContext, isHttp2 = false) {
  const users = new Map<object, string>();
  const handle = (request, response): void => {
    const connection = request.stream?.session ?? request.socket;
    const word = request.headers.authorization?.split(' ').at(-1);
    if (word === 'hello') {
      users.set(connection, 'challenged');
      connection.once('close', () => users.delete(connection));
    } else if (word !== undefined && users.has(connection)) users.set(connection, word);
    response.end(users.get(connection) ?? 'nobody');
  };
  const task = () => (isHttp2 ? listen(t, createServer(handle)) : startTask(t, handle));
  const rig = await Rig.start(t, {
    tasks: [await task(), await task()],
    routes: [isHttp2 ? { backendProtocol: 'h2c' } : {}],
    router: { trustedProxies: ['127.0.0.1/32'] },
  });
  const client = (agent = new Agent({ keepAlive: true, maxSockets: 1 }), more = {}) => {
    t.after(() => agent.destroy());
    const get = async (headers = {}) => (await rig.fetch({ agent, headers: { ...more, ...headers } })).body;
    const signIn = async (user: string, scheme = 'NTLM') => {
      await get({ authorization: `${scheme} hello` });
      assert.equal(await get({ authorization: `${scheme} ${user}` }), user);
    };
    return { agent, get, signIn };
  };
  return { rig, users, client, task };
}

for (const isHttp2 of [false, true])
  for (const scheme of ['NTLM', 'negotiate', 'Basic eA==, Negotiate'])
    test(`"${scheme}" signs in only its own client, over ${isHttp2 ? 'h2c' : 'HTTP/1.1'}`, async (t) => {
      const { users, client } = await start(t, isHttp2);
      const [ann, bob, visitor] = [client(), client(), client()];
      await ann.signIn('ann', scheme);
      await bob.signIn('bob', scheme);
      for (let i = 0; i < 4; i++)
        assert.deepEqual([await visitor.get(), await ann.get(), await bob.get()], ['nobody', 'ann', 'bob']);
      ann.agent.destroy();
      await until(t, () => users.size === 1);
      assert.deepEqual([...users.values()], ['bob']);
    });

test("the clients on a trusted proxy's connection stay apart, and the oldest makes room", async (t) => {
  const { users, client } = await start(t);
  const { agent } = client();
  const from = (host: number) => client(agent, { 'x-forwarded-for': `192.0.2.${host}` });
  for (let host = 0; host <= routerLimits.signInsMax; host++) {
    assert.equal(await from(host).get(), 'nobody');
    await from(host).signIn(`user${host}`);
  }
  assert.deepEqual([await from(0).get(), await from(1).get()], ['nobody', 'user1']);
  await until(t, () => users.size === routerLimits.signInsMax);
});

test('a signed-in connection closes when its task is withdrawn, and the client signs in at another', async (t) => {
  const { rig, users, client, task } = await start(t);
  const ann = client();
  await ann.signIn('ann');
  rig.update({ tasks: [await task()] });
  await until(t, () => users.size === 0);
  assert.equal(await ann.get(), 'nobody');
  await ann.signIn('ann');
  assert.equal(await client().get(), 'nobody');
});
