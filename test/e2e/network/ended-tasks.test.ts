/**
 * A node leaves a network when its last task there has ended.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { waitFor } from '../../support/wait.ts';
import { BUSYBOX_IMAGE } from '../lib/images.ts';
import { startOneHost } from '../lib/one-host.ts';
import { restartWith } from '../lib/rich-state.ts';

test('the logs of an ended task last as long as its record, although its node has left the network', async (t) => {
  const { bed, host, engine, daemon } = await startOneHost();
  t.after(() => bed.remove());
  await daemon.run('network', 'create', '--subnet', '10.9.0.0/24', 'back');
  const hasBridge = async (): Promise<boolean> => (await host.run(['ip', 'addr'])).includes('inet 10.9.0.');
  const containers = async (): Promise<number> =>
    (await engine.callJson<unknown[]>({ method: 'GET', path: '/containers/json?all=1' })).length;
  const create = ['service', 'create', '-d', '--no-resolve-image', '--network', 'back', '--name'];

  await daemon.run(...create, 'job', '--mode', 'replicated-job', BUSYBOX_IMAGE, 'echo', 'last words');
  await waitFor(
    'the end of the job',
    async () => (await daemon.tasks('job'))[0]?.status.state === 'complete',
  );
  await waitFor(
    'the node to leave',
    async () => (await daemon.call('node.list', {}))[0]?.attachments.length === 0,
  );
  await restartWith(daemon, daemon.command);
  await waitFor('the removal of the bridge', async () => !(await hasBridge()));
  assert.equal(await containers(), 1);
  assert.match(await daemon.run('service', 'logs', 'job'), /last words/);

  await daemon.run(...create, 'web', BUSYBOX_IMAGE);
  await daemon.waitForRunning('web', 1);
  assert.ok(await hasBridge());
  assert.match(await daemon.run('service', 'logs', 'job'), /last words/);

  await daemon.run('service', 'rm', 'job');
  await waitFor("the removal of the job's container", async () => (await containers()) === 1);
  await daemon.run('exec', 'web', 'true');
});
