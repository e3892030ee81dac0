/** What a CA rotation withdraws, and the cluster's default user for process tasks. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, describe, test } from 'node:test';
import { connect } from 'node:tls';
import { type ClientCertificates, connectApi } from '../../src/http/client.ts';
import type { Daemon } from '../e2e/lib/daemon.ts';
import { freePort } from '../support/free-port.ts';
import { waitFor } from '../support/wait.ts';
import { addressOf, LocalCluster, NODE_FLAGS, waitUntilReady } from './lib/cluster.ts';

function accepts(port: number, certificates: ClientCertificates): Promise<boolean> {
  const api = connectApi(`tcp://127.0.0.1:${port}`, certificates);
  return api
    .call('info', {}, { signal: AbortSignal.timeout(30_000) })
    .then(
      () => true,
      () => false,
    )
    .finally(() => api.close());
}

describe('two managers that serve the API over TCP', () => {
  let cluster: LocalCluster;
  let leader: Daemon;
  let ports: readonly number[];

  before(async () => {
    cluster = new LocalCluster();
    ports = [await freePort(), await freePort()];
    leader = await cluster.init('m1', '--api-addr', `127.0.0.1:${ports[0]}`);
    const { manager: token } = await leader.call('cluster.tokens', { rotate: null });
    const second = cluster.daemon('m2');
    await second.start(
      'join',
      ...NODE_FLAGS,
      '--api-addr',
      `127.0.0.1:${ports[1]}`,
      '--token',
      token,
      await addressOf(leader),
    );
    await waitUntilReady(second, leader);
  });
  after(() => cluster.remove());

  async function newClient(): Promise<ClientCertificates> {
    const issued = await leader.call('cluster.certificate', { name: 'ops', hosts: null });
    return { ca: issued.rootCertificatePem, cert: issued.certificatePem, key: issued.privateKeyPem };
  }

  test('a rotation invalidates old certificates, their connections and the token secrets', async () => {
    const old = await newClient();
    const tokens = await leader.call('cluster.tokens', { rotate: null });
    for (const port of ports) await waitFor('the listener', () => accepts(port, old));
    const open = ports.map((port) =>
      connect({ host: '127.0.0.1', port, ...old })
        .on('error', () => {})
        .resume(),
    );
    await Promise.all(open.map((socket) => once(socket, 'secureConnect')));

    await leader.run('swarm', 'ca', '--rotate', '--quiet');

    await waitFor('the open connections to close', () => open.every((socket) => socket.destroyed));
    const fresh = await newClient();
    for (const port of ports) {
      await waitFor('the new certificate to work', () => accepts(port, fresh));
      // It trusts the new root, so that only the server's judgement counts.
      assert.equal(await accepts(port, { ...old, ca: fresh.ca }), false);
    }
    const rotated = await leader.call('cluster.tokens', { rotate: null });
    for (const role of ['worker', 'manager'] as const)
      assert.notEqual(rotated[role].split('-')[3], tokens[role].split('-')[3]);
  });

  test('the default user applies to services that name none', {
    skip: process.getuid?.() !== 0 && 'needs root',
  }, async () => {
    await leader.run('swarm', 'update', '--default-process-user', '65534');
    const job = ['service', 'create', '-q', '--runtime', 'process', '--mode', 'replicated-job'];
    for (const [name, flags, uid] of [
      ['plain', [], '65534'],
      ['own', ['--user', '65533'], '65533'],
    ] as const) {
      await leader.run(...job, '--name', name, ...flags, 'id', '-u');
      assert.equal((await leader.run('service', 'logs', '--raw', name)).trim(), uid);
    }
  });
});
