/**
 * A routed stack of containers on two hosts with a firewall, seen from outside. The tests build on one another.
 * @needs firewalls
 */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { waitFor } from '../../support/wait.ts';
import { type EngineNode, startEngineCluster } from '../lib/engine-cluster.ts';
import { makeTestBed } from '../lib/hosts.ts';
import { makeNodeTestImage, NODE_IMAGE } from '../lib/images.ts';
import { startRequestLoad } from './request-load.ts';

const HOST = 'shop.example.test';
const SLOW = { timeoutMs: 120_000 };

const bed = await makeTestBed({ hosts: 2 });
after(() => bed.remove());
for (const host of bed.hosts) {
  const copy = join(host.directory, 'ufw');
  const rules = 'ufw allow 2377/tcp; ufw allow 4790/udp; ufw --force enable';
  await host.run(['sh', '-ec', `cp -a /etc/ufw ${copy}; mount --bind ${copy} /etc/ufw; ${rules}`]);
}
const nodes = await startEngineCluster(bed.hosts, [{ role: 'manager' }, { role: 'worker' }]);
const [manager, worker] = nodes as [EngineNode, EngineNode];
await Promise.all(nodes.map(({ engine }) => makeNodeTestImage(engine)));
const addresses = bed.hosts.map(({ address }) => address);

async function deploy(version: string): Promise<void> {
  const file = join(manager.host.directory, 'compose.yml');
  writeFileSync(
    join(manager.host.directory, 'server.ts'),
    readFileSync(join(import.meta.dirname, 'abrupt-server.ts')),
  );
  writeFileSync(
    file,
    `services:
  web:
    image: ${NODE_IMAGE}
    command: [node, /server.mts]
    environment: {VERSION: ${version}}
    configs: [{source: server, target: /server.mts}]
    x-routes: ["http://${HOST}=80", "https://${HOST}/account=80"]
    deploy:
      placement: {constraints: [node.role==worker]}
      update_config: {monitor: 100ms}
configs:
  server: {file: server.ts}
`,
  );
  const { code, stderr } = await manager.daemon.cli(
    ['stack', 'deploy', '--detach=false', '-c', file, 'shop'],
    SLOW,
  );
  assert.equal(code, 0, stderr);
}

function fetchVia(
  address: string,
  url: string,
  ...args: string[]
): Promise<{ status: number; body: string }> {
  return bed.client.fetch(url, { args: ['--connect-to', `::${address}:`, ...args] });
}

const isClosed = async (address: string): Promise<boolean> =>
  (await bed.client.exec(['curl', '-s', '-m', '1', `http://${address}/`])).code !== 0;

test('every node serves a service that publishes no port, and the task learns the address of the client', async () => {
  await deploy('one');
  for (const address of addresses) {
    await waitFor('the route', async () => (await fetchVia(address, `http://${HOST}/`)).status === 200, SLOW);
    const forged = await fetchVia(address, `http://${HOST}/`, '-H', 'X-Forwarded-For: 10.78.0.6');
    assert.equal(forged.body, 'one 0 10.78.0.5');
    assert.equal((await fetchVia(address, 'http://other.example.test/')).status, 404);
  }
  assert.deepEqual((await manager.daemon.call('service.inspect', { ref: 'shop_web' })).endpoint.ports, []);
});

test('an https route redirects plain requests, and is served over HTTP/2', async () => {
  for (const address of addresses) {
    const follow = ['--location', '--insecure', '-w', ' %{url_effective} %{http_version}\n%{http_code}'];
    const { body } = await waitFor(
      'TLS',
      () => fetchVia(address, `http://${HOST}/account/1`, ...follow),
      SLOW,
    );
    assert.equal(body, `one 0 10.78.0.5 https://${HOST}/account/1 2`);
  }
});

test('no request is lost while the only replica is replaced and both daemons restart', async () => {
  const stopLoad = startRequestLoad(bed.client, HOST, addresses);
  await worker.daemon.stop();
  await worker.daemon.start('daemon');
  await manager.daemon.kill();
  await manager.daemon.start('daemon');
  await deploy('two');
  const { versions, failures } = await stopLoad();
  assert.deepEqual(failures, {});
  assert.deepEqual(Object.keys(versions), ['one', 'two']);
});

test('the ports close with the last route', async () => {
  await manager.daemon.run('stack', 'rm', 'shop');
  for (const address of addresses) await waitFor('a closed port', () => isClosed(address), SLOW);
});
