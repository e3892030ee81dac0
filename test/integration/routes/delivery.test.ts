/**
 * Routes on real daemons: which nodes serve them, and that requests in flight outlive updates and restarts.
 * The daemons share a kernel, so one of them at a time can have the router's ports.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import type { Daemon } from '../../e2e/lib/daemon.ts';
import { waitFor } from '../../support/wait.ts';
import { type Answer, ANSWER, LocalCluster, publishedPort } from '../lib/cluster.ts';

const cluster = new LocalCluster();
let manager: Daemon;
let worker: Daemon;
let port: number;

const send = (method: string, path: string): ReturnType<typeof request> =>
  request({ host: '127.0.0.1', port, method, path, headers: { host: 'web.test' }, agent: false });

async function ask(): Promise<Answer> {
  const [response] = (await once(send('GET', '/').end(), 'response')) as [IncomingMessage];
  assert.equal(response.statusCode, 200);
  return JSON.parse(await text(response)) as Answer;
}

/** Begins a request that stays in flight until the returned function has checked its end. */
async function inFlight(): Promise<() => Promise<void>> {
  const sent = send('POST', '/echo');
  sent.write('begun, ');
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  const body = text(response).catch((error: unknown) => String(error));
  return async () => {
    sent.end('finished');
    assert.equal(await body, 'begun, finished');
  };
}

/** Runs `work` while a client sends one request after another, none of which may fail. */
async function underLoad(work: () => Promise<unknown>): Promise<void> {
  const state = { isDone: false };
  const load = async (): Promise<void> => {
    while (!state.isDone) await ask();
  };
  await Promise.all([load(), work().finally(() => (state.isDone = true))]);
}

const isClosed = (): Promise<boolean> =>
  ask().then(
    () => false,
    (error: NodeJS.ErrnoException) => error.code === 'ECONNREFUSED',
  );
const idOf = async (daemon: Daemon): Promise<string> => (await daemon.call('info', {})).nodeId;
const label = async (daemon: Daemon, edge: boolean): Promise<string> =>
  await manager.run('node', 'update', '--label-add', `edge=${edge}`, await idOf(daemon));
const warningsOf = async (daemon: Daemon): Promise<string> =>
  (await manager.call('node.inspect', { ref: await idOf(daemon) })).description.warnings?.join('\n') ?? '';

before(async () => {
  manager = await cluster.init();
  worker = await cluster.join('w1', manager, 'worker');
  port = await publishedPort();
  const ports = ['--http-port', String(port), '--https-port', String(await publishedPort())];
  await manager.run('swarm', 'update', ...ports, '--router-constraint-add', 'node.labels.edge==true');
  const flags = ['--runtime', 'process', '--name', 'web', '--replicas', '2', '--route', 'http://web.test=80'];
  await manager.run('service', 'create', '-d', ...flags, ...ANSWER);
  await manager.waitForRunning('web', 2);
});
after(() => cluster.remove());

test('only a labelled node serves the route, from the tasks of both nodes, with no port published', async () => {
  assert.ok(await isClosed());
  await label(worker, true);
  const seen = new Set<unknown>();
  await waitFor('both tasks to answer', async () => seen.add((await ask()).env['SWARMD_SLOT']).size === 2);
  assert.equal(manager.dataPlanePid(), null);
  assert.doesNotMatch(await manager.run('service', 'ls'), /\/tcp/);
});

test('an update stops a task only after its request in flight', async () => {
  const finish = await inFlight();
  await underLoad(async () => {
    await manager.run(
      'service',
      'update',
      '-d',
      '--update-parallelism',
      '0',
      '--env-add',
      'VERSION=2',
      'web',
    );
    await waitFor('the idle task to be replaced', async () => (await ask()).env['VERSION'] === '2');
  });
  await finish();
  await manager.waitForTasks(
    'web',
    (running) => running.filter(({ specVersion }) => specVersion > 1).length === 2,
  );
});

test("requests go on while the router's daemon restarts", async () => {
  const finish = await inFlight();
  await underLoad(async () => {
    worker.signal('SIGUSR2');
    await worker.ended();
    await worker.start('daemon');
    await waitFor(
      'its session',
      async () => (await manager.call('node.inspect', { ref: await idOf(worker) })).status.state === 'ready',
    );
  });
  await finish();
});

test('a node reports who has its port, and takes it when it is free', async () => {
  await label(manager, true);
  const owner = new RegExp(`HTTP port ${port} is in use .*process ${worker.dataPlanePid()}`);
  await waitFor('the warning', async () => owner.test(await warningsOf(manager)));
  const finish = await inFlight();
  await label(worker, false);
  await waitFor('the end of the warning', async () => (await warningsOf(manager)) === '');
  await ask();
  await finish();
});

test('the port closes with the last route, and its requests finish', async () => {
  const finish = await inFlight();
  await manager.run('service', 'rm', 'web');
  await waitFor('the port to close', isClosed);
  await finish();
});
