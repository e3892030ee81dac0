/** A Compose project that the `up` of a release deploys on two nodes, and what later ones must make of it. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Release } from '../../support/release.ts';
import { waitFor } from '../../support/wait.ts';
import type { Daemon } from './daemon.ts';
import type { Host } from './hosts.ts';
import { BUSYBOX_IMAGE } from './images.ts';

function fileOf(manager: Daemon): string {
  return join((manager.place as Host).directory, 'compose.yaml');
}

export function upProject(manager: Daemon): Promise<string> {
  return manager.run('up', '-f', fileOf(manager), '--resolve-image', 'never');
}

/** The seed ends only at its second start: 0.2.0 would repeat it for ever. */
export async function deployProject(manager: Daemon): Promise<void> {
  const project = `
name: shop
services:
  db:
    image: ${BUSYBOX_IMAGE}
    volumes: ["data:/data", /anonymous]
    networks: { default: { ipv4_address: 192.168.77.10 } }
    deploy: { placement: { constraints: [node.role==worker] } }
  app:
    image: ${BUSYBOX_IMAGE}
    volumes: ["./files:/data", /anonymous]
  seed:
    image: ${BUSYBOX_IMAGE}
    command: [sh, -c, "test -e /data/seeded || { touch /data/seeded; sleep 600; }"]
    stop_grace_period: 1s
    volumes: ["data:/data"]
    deploy: { placement: { constraints: [node.role==worker] } }
volumes: { data: {} }
networks:
  default: { driver: bridge, ipam: { config: [{ subnet: 192.168.77.0/24 }] } }
`;
  writeFileSync(fileOf(manager), project);
  await upProject(manager);
  for (const name of ['shop_db', 'shop_app'])
    await manager.run('exec', name, 'sh', '-c', `echo ${name} | tee /data/row /anonymous/row`);
}

/** The next `up` replaces the tasks of 0.2.0 by itself; those of a later release are replaced by force. */
export async function assertProjectKeepsItsData(manager: Daemon, release: Release): Promise<void> {
  if (release !== '0.2.0') {
    // The release's own container starts again.
    await manager.run('exec', 'shop_db', 'touch', '/own');
    await manager.run('compose', '-p', 'shop', 'restart', '-t', '0', 'db');
    await manager.run('exec', 'shop_db', 'test', '-e', '/own');
  }
  const hostname = await manager.run('exec', 'shop_app', 'hostname');
  if (release === '0.2.0') {
    const diff = await upProject(manager);
    assert.match(diff, /networks: \[shop_default\] -> \[shop_default\.v2\]/);
    assert.match(diff, /condition: any -> on-failure/);
  } else
    await Promise.all(
      ['shop_db', 'shop_app'].map((name) => manager.run('service', 'update', '--force', name)),
    );
  for (const name of ['shop_db', 'shop_app'])
    assert.equal(await manager.run('exec', name, 'cat', '/data/row', '/anonymous/row'), `${name}\n${name}\n`);
  assert.equal(await manager.run('exec', 'shop_app', 'hostname'), hostname);
  assert.match(await manager.run('exec', 'shop_app', 'ping', '-c1', 'db'), /from 192\.168\.77\.10/);
  if (release !== '0.2.0') return;
  await waitFor('the end of the seed', async () => {
    const tasks = await manager.call('task.list', { service: 'shop_seed', node: null, stack: null });
    return tasks.some(({ status, finished }) => status.state === 'complete' && finished === true);
  });
}
