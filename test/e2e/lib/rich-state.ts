/** A one-node cluster of the release that holds every kind of object. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { commandOf, releaseTree } from '../../support/release.ts';
import { waitFor } from '../../support/wait.ts';
import { Daemon } from './daemon.ts';
import { Engine } from './engine.ts';
import type { Host, TestBed } from './hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from './images.ts';

const REGISTRY_AUTH = Buffer.from('{"username":"user","password":"pass"}').toString('base64url');

const COMPOSE = `
services:
  web:
    runtime: process
    command: [sh, -c, "echo hello; exec sleep 600"]
    environment: {GREETING: "grüß dich"}
    deploy:
      replicas: 2
      labels: {tier: front}
      update_config: {parallelism: 2, order: start-first}
  db:
    image: ${BUSYBOX_IMAGE}
    ports: ["8080:80"]
    volumes: [{type: volume, source: data, target: /data}]
    networks: [back]
    configs: [settings]
    secrets: [password]
    deploy:
      resources: {reservations: {memory: 10M}}
      placement: {constraints: [node.role == manager]}
  leap-day:
    runtime: process
    command: ["true"]
    deploy: {mode: replicated-job, x-schedule: {cron: "0 0 29 2 *"}}
networks:
  back: {attachable: true}
volumes:
  data: {name: "data-{{.Task.Slot}}"}
configs:
  settings: {file: ./settings.txt}
secrets:
  password: {external: true}
`;

/** Starts the release on the bed's first host, deploys the stack `shop`, and waits until nothing changes any more. */
export async function startRichRelease(bed: TestBed): Promise<{ manager: Daemon; engine: Engine }> {
  const host = bed.hosts[0] as Host;
  const engine = new Engine(host);
  await engine.start();
  await makeBusyboxImage(engine);
  const manager = new Daemon(host, 'node');
  manager.command = commandOf(releaseTree());
  await manager.start(
    'init',
    '--advertise-addr',
    host.address,
    '--engine-host',
    `unix://${engine.socketPath}`,
  );
  await manager.call('secret.create', { spec: { name: 'password', labels: { a: 'b' }, data: 'AP8K' } });
  const file = join(host.directory, 'compose.yml');
  writeFileSync(file, COMPOSE);
  writeFileSync(join(host.directory, 'settings.txt'), 'colour = blue\n');
  await manager.run('stack', 'deploy', '-d', '--resolve-image', 'never', '-c', file, 'shop');
  await manager.waitForRunning('shop_web', 2, 60_000);
  await manager.waitForRunning('shop_db', 1, 60_000);
  const { meta, spec } = await manager.call('service.inspect', { ref: 'shop_db' });
  await manager.call('service.update', {
    ref: 'shop_db',
    version: meta.version,
    spec: { ...spec, labels: { ...spec.labels, changed: 'yes' } },
    registryAuth: REGISTRY_AUTH,
  });
  await waitFor('the update to complete', async () => {
    const { updateStatus } = await manager.call('service.inspect', { ref: 'shop_db' });
    return updateStatus?.state !== 'updating';
  });
  return { manager, engine };
}

/** Stops a daemon as an upgrade does, so that its tasks are not replaced while it starts again. */
export async function stopForRestart(daemon: Daemon): Promise<void> {
  if (daemon.running) daemon.signal('SIGUSR2');
  assert.equal(await daemon.ended(), 0);
}

/** Stops a one-node cluster and starts it with another version; waits until the node has registered again. */
export async function restartWith(
  manager: Daemon,
  command: readonly string[],
  unlockKey?: string,
): Promise<void> {
  await stopForRestart(manager);
  const logged = manager.log().length;
  manager.command = command;
  await manager.start('daemon');
  if (unlockKey !== undefined) await manager.call('node.unlock', { key: unlockKey });
  await waitFor('a new session', () => manager.log().includes('session opened', logged));
}
