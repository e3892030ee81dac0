/** A one-node cluster of a release that holds every kind of object. */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Framework } from '../../../src/client/index.ts';
import { TestRepository } from '../../support/git-repository.ts';
import { commandOf, importFrom, isAtLeast, type Release, releaseTree } from '../../support/release.ts';
import { waitFor } from '../../support/wait.ts';
import { Daemon } from './daemon.ts';
import { deployPods } from './earlier-manifests.ts';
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

/** The volume's name could be of two stacks, so its origin is stored. */
const blogCompose = (edition: number): string => `
services:
  site:
    image: ${BUSYBOX_IMAGE}
    command: [sh, -c, "echo news > /pages/index.html; exec httpd -f -p 80 -h /pages"]
    volumes: ["all_pages:/pages"]
    x-routes: ["blog.test=80,issuer=cluster", "ordered.example.com=80"]
    deploy:
      labels: {edition: "${edition}"}
      x-priority: 5
volumes:
  all_pages:
`;

/** A written directory, an anonymous volume, a hook, and the policies that came with 0.4.0. */
const NOTES_PROJECT = `
name: notes
services:
  app:
    image: ${BUSYBOX_IMAGE}
    volumes: ["./files:/files", /anonymous, "cache:/cache", "pages:/pages"]
    post_start: [{command: ["true"]}, {command: ["true"]}]
volumes:
  cache: {x-backup: false}
  pages: {x-backup: {to: offsite, exclude: [tmp]}}
`;

/** In the project `notes`: a file in its directory, in its anonymous volume, and in its container alone. */
export const NOTES_FILES: readonly string[] = ['/files/row', '/anonymous/row', '/row'];

/** The cluster builds it from git, with a variable that it keeps. */
const WIKI_FILES = {
  'compose.yaml': 'services: {site: {build: ., scale: 0, environment: {TITLE: $TITLE}}}',
  Dockerfile: 'FROM scratch\nCOPY Dockerfile /\n',
};

/** An identity provider that serves only its metadata, on the host's loopback. */
const ISSUER = 'http://127.0.0.1:9000';
const PROVIDER = `
const issuer = '${ISSUER}';
const metadata = { issuer, authorization_endpoint: issuer, token_endpoint: issuer, jwks_uri: issuer };
require('node:http')
  .createServer((_, response) => response.setHeader('content-type', 'application/json').end(JSON.stringify(metadata)))
  .listen(9000, '127.0.0.1');
`;

/** Where the manager accepts tokens, on its host. */
export const API_ADDRESS = '127.0.0.1:2376';

export interface RichCluster {
  readonly manager: Daemon;
  readonly engine: Engine;
  /** Of the deployer `ci`; 0.1.0 has no tokens. */
  readonly token: string | null;
}

/** Subscribes the framework `batch` with the release's client, and leaves it without a stream. Returns its id. */
export async function subscribeFramework(manager: Daemon, release: Release): Promise<string | undefined> {
  const client = await importFrom<{ Framework: typeof Framework }>(
    releaseTree(release),
    'src/client/index.ts',
  );
  const hosts = [`unix://${manager.socketPath}`];
  const framework = new client.Framework({ name: 'batch', hosts, failoverTimeoutMs: 3_600_000 });
  for await (const { kind } of framework.events()) if (kind === 'subscribed') framework.close();
  return framework.id;
}

/** Adds the kinds of objects that came with 0.2.0. Returns a token. */
async function addObjectsOf020(manager: Daemon, release: Release): Promise<string> {
  const host = manager.place as Host;
  for (const line of [
    `oidc set --issuer ${ISSUER} --client-id swarmd --group staff=viewer`,
    'join-token create --name rack --uses 3 --label rack=1 worker',
    'grant add blog privileged',
    'quota set --tasks 20 blog',
    `webhook create --alert update-failed chat ${ISSUER}/hook`,
    'framework weight batch 2',
    `image push -d ${BUSYBOX_IMAGE}`,
    // Nothing listens there: the account is stored, and the order fails.
    'swarm update --acme-email ops@example.com --acme-accept-terms --acme-directory https://127.0.0.1:9001/dir',
  ])
    await manager.run(...line.split(' '));
  await subscribeFramework(manager, release);
  const repository = new TestRepository(join(host.directory, 'blog'));
  repository.commit('First edition', { 'compose.yml': blogCompose(1) });
  const follow = ['--follow', repository.path, '--interval', '1h', '--resolve-image', 'never'];
  await manager.run('stack', 'deploy', ...follow, '-c', 'compose.yml', 'blog');
  await manager.waitForRunning('blog_site', 1, 60_000);
  repository.commit('Second edition', { 'compose.yml': blogCompose(2) });
  await manager.call('source.sync', { stack: 'blog', force: false });
  await waitFor('the order to fail', async () =>
    JSON.stringify(await manager.call('route.list', { stack: null, service: null })).includes('"retryAt"'),
  );
  return (await manager.call('identity.create', { name: 'ci', role: 'deployer', stacks: ['blog'] })).token;
}

/** Adds the kinds of objects that came with 0.3.0. */
async function addObjectsOf030(manager: Daemon): Promise<void> {
  const target = join(manager.place.directory, 'backups');
  mkdirSync(target);
  const rule = `--issuer ${ISSUER} --audience swarmd --claim repository=a/b --role deployer --stack blog`;
  await manager.run('oidc', 'trust', 'set', 'pipeline', ...rule.split(' '));
  await manager.run('backup-target', 'create', 'offsite', target, '--no-cluster');
  await Promise.all([
    manager.run('volume', 'backup', '--to', 'offsite', 'blog_all_pages'),
    deployPods(manager),
  ]);
}

/** Adds what came with 0.4.0. The project `notes` ends stopped, with its container kept. */
async function addObjectsOf040(manager: Daemon): Promise<void> {
  const { directory } = manager.place;
  const file = join(directory, 'notes.yaml');
  writeFileSync(file, NOTES_PROJECT);
  const repository = new TestRepository(join(directory, 'wiki'));
  repository.commit('First page', WIKI_FILES);
  const follow = ['--follow', repository.path, '--interval', '1h', '-e', 'TITLE=Ours'];
  await Promise.all([
    manager.run('up', '-f', file, '--resolve-image', 'never'),
    manager.run('up', '-p', 'wiki', ...follow),
  ]);
  await manager.call('source.hook', { stack: 'wiki', rotate: false });
  await manager.run('exec', 'notes_app', 'sh', '-c', `echo kept | tee ${NOTES_FILES.join(' ')}`);
  for (const line of [
    'grant add wiki build',
    'stack backup --to offsite notes',
    'volume verify notes_pages',
    'compose -p notes stop',
  ])
    await manager.run(...line.split(' '));
}

/** Starts the release on the bed's first host, deploys the stack `shop`, and waits until nothing changes any more. */
export async function startRichRelease(bed: TestBed, release: Release): Promise<RichCluster> {
  const host = bed.hosts[0] as Host;
  const engine = new Engine(host);
  await engine.start();
  await makeBusyboxImage(engine);
  const manager = new Daemon(host, 'node');
  manager.command = commandOf(releaseTree(release));
  await manager.start(
    'init',
    '--advertise-addr',
    host.address,
    ...(release === '0.1.0' ? [] : ['--api-addr', API_ADDRESS]),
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
  if (release === '0.1.0') return { manager, engine, token: null };
  const provider = host.spawn([process.execPath, '--input-type=commonjs', '-e', PROVIDER], 'provider');
  await waitFor('the identity provider', () => host.fetch(ISSUER));
  const token = await addObjectsOf020(manager, release);
  if (isAtLeast(release, '0.3.0')) await addObjectsOf030(manager);
  if (isAtLeast(release, '0.4.0')) await addObjectsOf040(manager);
  await provider.stop();
  return { manager, engine, token };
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
