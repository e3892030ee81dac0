/** `cluster.watch` on a follower, through changes, a revocation, the loss of the quorum and a shutdown. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connectApi } from '../../../src/http/client.ts';
import { STACK_LABEL } from '../../../src/model/objects.ts';
import type { WatchMessage } from '../../../src/model/summary/api.ts';
import { aServiceSpec } from '../../support/fixtures/builders.ts';
import { waitFor } from '../../support/wait.ts';
import { LocalCluster } from '../lib/cluster.ts';

const selection = { nodes: true, services: true, tasks: {} };

test("a follower's watches show each caller its own rows, and outlive the quorum", async (t) => {
  const cluster = new LocalCluster();
  t.after(() => cluster.remove());
  const leader = await cluster.init('m1');
  const follower = await cluster.join('m2', leader, 'manager');
  const tokenOf = (name: string) =>
    waitFor('a token', () =>
      leader.call('identity.create', { name, role: 'viewer', stacks: ['shop'] }).catch(() => undefined),
    );
  const open = (token?: string) => {
    const api = connectApi(`unix://${follower.socketPath}`, undefined, token);
    const messages: WatchMessage[] = [];
    const read = async (): Promise<void> => {
      for await (const message of api.watch(selection, { signal: t.signal })) messages.push(message);
    };
    const until = (what: string, holds: (message: WatchMessage) => boolean) =>
      waitFor(what, async () => messages.find(holds));
    return { messages, until, ended: read().then(String, (error: { code: string }) => error.code) };
  };
  const [ann, bob] = [await tokenOf('ann'), await tokenOf('bob')];
  await waitFor('the history', async () => (await follower.call('event.list', {})).beginsAtMs !== null);
  const [admin, viewer, revoked] = [open(), open(ann.token), open(bob.token)];
  for (const { until } of [admin, viewer, revoked]) await until('all rows', ({ reset }) => reset === true);

  for (const stack of ['blog', 'shop'])
    await leader.call('service.create', {
      spec: aServiceSpec(`${stack}_web`, { labels: { [STACK_LABEL]: stack } }),
    });
  for (const { until } of [admin, viewer])
    await until('the service', ({ services }) => services.some(({ name }) => name === 'shop_web'));
  assert.match(JSON.stringify(admin.messages), /blog_web/);
  assert.doesNotMatch(JSON.stringify(viewer.messages), /blog/);
  const past = await follower.call('cluster.summary', { ...selection, at: admin.messages[0]?.atMs ?? 0 });
  assert.deepEqual([past.nodes.length, past.services], [2, []]);

  await leader.call('identity.remove', { ref: 'bob' });
  assert.equal(await revoked.ended, 'UNAUTHENTICATED');

  leader.signal('SIGKILL');
  for (const { until } of [admin, viewer]) await until('no leader', ({ hasLeader }) => !hasLeader);
  const late = await open().until('the last known rows', ({ reset }) => reset === true);
  assert.deepEqual([late.hasLeader, late.services.length], [false, 2]);
  // This manager would not know if the token had been revoked.
  assert.equal(await open(ann.token).ended, 'NO_LEADER');

  follower.signal('SIGTERM');
  assert.deepEqual([await admin.ended, await viewer.ended], ['UNAVAILABLE', 'UNAVAILABLE']);
});
