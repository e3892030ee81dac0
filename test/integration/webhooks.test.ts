/** Webhooks and quotas on three real managers, through the command line. */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import type { Daemon } from '../e2e/lib/daemon.ts';
import { isSigned, WebhookReceiver } from '../support/fakes/webhook-receiver.ts';
import { freePort } from '../support/free-port.ts';
import { waitFor } from '../support/wait.ts';
import { LocalCluster } from './lib/cluster.ts';

describe('webhooks and quotas of three managers', () => {
  let cluster: LocalCluster;
  let managers: Daemon[];
  let follower: Daemon;
  let receiver: WebhookReceiver;
  let secret: string;

  before(async () => {
    // Outside the range of ephemeral ports, so that it is still free when the receiver starts again.
    receiver = await new WebhookReceiver().start(await freePort());
    cluster = new LocalCluster();
    const first = await cluster.init('m1', '--availability', 'drain');
    managers = [
      first,
      await cluster.join('m2', first, 'manager'),
      await cluster.join('m3', first, 'manager'),
    ];
    follower = managers[1] as Daemon;
    secret = (await follower.run('webhook', 'create', 'ops', `${receiver.origin}/T0KEN`)).trim();
  });
  after(() => {
    receiver.stop();
    cluster.remove();
  });

  async function failUpdateOf(name: string): Promise<void> {
    await follower.run('service', 'create', '-d', '--runtime', 'process', '--name', name, 'sleep', '600');
    await follower.waitForRunning(name, 1);
    await follower.run('service', 'update', '-d', '--args', 'never', '--restart-condition', 'none', name);
  }

  const delivery = (type: string, objectId: string) =>
    waitFor(`${type} of ${objectId}`, () =>
      receiver.deliveries.find(
        ({ body }) =>
          body.type === type &&
          body.data.events.some((event) => [event.objectId, event.name].includes(objectId)),
      ),
    );

  test('a quota refuses a service and its scaling, and lists its usage', async () => {
    await follower.run('quota', 'set', 'team-*', '--tasks', '2', '--memory', '1G');
    const create = [
      'service',
      'create',
      '-d',
      '--runtime',
      'process',
      '--name',
      'team-a_web',
      '--label',
      'com.docker.stack.namespace=team-a',
    ];
    assert.match((await follower.cli([...create, 'sleep', '600'])).stderr, /requires a memory limit/);
    await follower.run(
      ...create,
      '--limit-memory',
      '256M',
      '--constraint',
      'node.hostname==none',
      'sleep',
      '600',
    );
    const { code, stderr } = await follower.cli(['service', 'scale', '-d', 'team-a_web=3']);
    assert.equal(code, 1);
    assert.match(stderr, /quota team-\* exceeded for tasks: used 1, wanted 3, allowed 2/);
    assert.match(await follower.run('quota', 'ls'), /team-\* +1\/2 +0\/- +256MiB\/1GiB/);
    await follower.run('quota', 'rm', 'team-*');
    await follower.run('service', 'scale', '-d', 'team-a_web=3');
  });

  test('a test message and a failed update reach the receiver, signed', async () => {
    await follower.run('webhook', 'test', 'ops');
    assert.equal(receiver.deliveries[0]?.body.type, 'webhook.test');
    await failUpdateOf('web');
    const failed = await delivery('alert.update_failed', 'web');
    assert.match(failed.body.text, /^Update failed: .*web update paused$/);
    assert.ok(await isSigned(failed, secret));
    await waitFor('the record', async () =>
      /ops +http:\/\/127\.0\.0\.1:\d+ +all +all +0 +0 .* ago: delivered/.test(
        await follower.run('webhook', 'ls'),
      ),
    );
  });

  test('the leader is killed while the receiver is down: the alert arrives, and so does that of the leader', async () => {
    receiver.stop();
    assert.match((await follower.cli(['webhook', 'test', 'ops'])).stderr, /connection refused/);
    await failUpdateOf('api');
    await waitFor('a queued alert', async () => (await follower.call('webhook.list', {}))[0]?.pending === 1);
    const infos = await Promise.all(managers.map((manager) => manager.call('info', {})));
    const position = infos.findIndex(({ nodeId, raft }) => raft?.leaderNodeId === nodeId);
    await managers[position]?.kill();
    await receiver.start();
    assert.ok(await isSigned(await delivery('alert.update_failed', 'api'), secret));
    assert.ok(await isSigned(await delivery('alert.node_lost', infos[position]?.nodeId ?? ''), secret));
    const ofWeb = receiver.deliveries.filter(({ body }) => body.text.includes('web update paused'));
    assert.equal(ofWeb.length, 1, 'the next leader does not repeat what was delivered');
    for (const manager of managers) assert.ok(!manager.log().includes('T0KEN'));
  });
});
