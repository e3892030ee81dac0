/**
 * The guards against the real Docker Compose.
 * @needs engine compose
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { systemClock } from '../../src/base/clock.ts';
import { silentLogger } from '../../src/base/log.ts';
import { applyGuards, NO_GUARDS } from '../../src/worker/runtime/docker/compose-guards.ts';
import { DockerEngine } from '../../src/worker/runtime/docker/engine.ts';
import { Engine } from '../e2e/lib/engine.ts';
import { makeLocalBed } from '../e2e/lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from '../e2e/lib/images.ts';

let bed;
let engine;

before(async () => {
  bed = await makeLocalBed();
  engine = new Engine(bed.hosts[0]);
  await engine.start();
  await makeBusyboxImage(engine);
});
after(async () => {
  await engine.removeContainers();
  await engine.stop();
  bed.remove();
});

function guard(wanted) {
  const quiet = { clock: systemClock(), log: silentLogger, labels: [], onEvent() {}, onConnected() {} };
  const client = new DockerEngine(`unix://${engine.socketPath}`, quiet);
  return applyGuards(client, 'node1', { ...NO_GUARDS, ...wanted }, AbortSignal.timeout(60_000));
}

/** Returns a function that runs Compose for a project with one service, and tells whether that runs afterwards. */
function project(name, keys) {
  const [host] = bed.hosts;
  const file = join(host.directory, `${name}.json`);
  const db = {
    image: BUSYBOX_IMAGE,
    command: 'sleep 600',
    stop_signal: 'SIGKILL',
    volumes: ['data:/data'],
    ...keys,
  };
  writeFileSync(file, JSON.stringify({ name, services: { db }, volumes: { data: {} } }));
  const compose = (...words) =>
    host.exec(['docker-compose', '-H', `unix://${engine.socketPath}`, '-f', file, ...words]);
  return async (...words) => {
    await compose(...words);
    return (await compose('ps', '--all', '--quiet', '--status', 'running')).stdout !== '';
  };
}

test('a guarded network stops up and run, also after compose stop, until the guard goes', async () => {
  const runsAfter = project('shop', {});
  assert.equal(await runsAfter('up', '-d'), true);
  const networks = new Map([['shop_default', 'shop']]);
  assert.deepEqual(await guard({ networks }), { areLasting: false }, "Compose's network is in use");
  await runsAfter('stop');
  assert.deepEqual(await guard({ networks }), { areLasting: true });
  for (const words of ['start', 'up -d', 'run -d db', 'down', 'up -d'])
    assert.equal(await runsAfter(...words.split(' ')), false, words);
  await guard({});
  await runsAfter('down', '--remove-orphans');
  assert.equal(await runsAfter('up', '-d'), true);
});

test('a guarded name stops a service with network_mode, also after compose stop, until the guard goes', async () => {
  const runsAfter = project('bank', { network_mode: 'none' });
  assert.equal(await runsAfter('up', '-d'), true);
  await runsAfter('stop');
  const task = await engine.runContainer({ Image: BUSYBOX_IMAGE, Cmd: ['true'] });
  assert.deepEqual(await guard({ containers: new Map([['bank-db-1', task]]) }), { areLasting: false });
  for (const words of ['start', 'up -d', 'down', 'up -d'])
    assert.equal(await runsAfter(...words.split(' ')), false, words);
  await guard({});
  assert.equal(await runsAfter('up', '-d'), true);
});
