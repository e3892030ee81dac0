/** Canaries on a real daemon: their share of the requests, promotion, and the managers' own verdict. */
import assert from 'node:assert/strict';
import { get } from 'node:http';
import { after, before, describe, test } from 'node:test';
import type { Daemon } from '../../e2e/lib/daemon.ts';
import { waitFor } from '../../support/wait.ts';
import { LocalCluster, publishedPort } from '../lib/cluster.ts';

/** Answers with its version, and with status 500 if that is `bad`. */
const PROGRAM = `const { VERSION, PORT } = process.env;
require('http').createServer((_, r) => r.writeHead(VERSION === 'bad' ? 500 : 200, { connection: 'close' }).end(VERSION)).listen(PORT)`;

function version(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    get({ port, host: '127.0.0.1', agent: false, headers: { host: 'web.test' } }, (response) => {
      response
        .setEncoding('utf8')
        .toArray()
        .then((parts) => resolve(parts.join('')), reject);
    }).on('error', reject);
  });
}

/** How many of 20 requests each version answers. */
async function shares(port: number): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  for (let i = 0; i < 20; i++) {
    const answer = await version(port);
    counts[answer] = (counts[answer] ?? 0) + 1;
  }
  return counts;
}

describe('canaries', () => {
  let cluster: LocalCluster;
  let leader: Daemon;
  let routed: number;
  let published: number;

  before(async () => {
    cluster = new LocalCluster();
    [routed, published] = [await publishedPort(), await publishedPort()];
    leader = await cluster.init('m1');
    await leader.run(
      'swarm',
      'update',
      '--http-port',
      String(routed),
      '--https-port',
      String(await publishedPort()),
    );
    await leader.run(
      ...[
        'service',
        'create',
        '--name',
        'web',
        '--runtime',
        'process',
        '--replicas',
        '2',
        '--env',
        'VERSION=v1',
      ],
      ...[
        '--route',
        'http://web.test=80',
        '--publish',
        `${published}:80`,
        '--readiness-probe',
        'interval=200ms,tcp:80',
      ],
      ...[
        '--update-canary',
        '1',
        '--canary-weight',
        '25',
        '--update-monitor',
        '100ms',
        '--rollback-monitor',
        '100ms',
      ],
      ...['--', process.execPath, '-e', PROGRAM],
    );
  });
  after(() => cluster.remove());

  async function running(): Promise<string[]> {
    const tasks = await leader.call('task.list', { service: 'web', node: null, stack: null });
    return tasks.flatMap(({ id, desiredState }) => (desiredState === 'running' ? id : [])).toSorted();
  }

  test('a canary gets its share of the routed requests and no others, until it is promoted', async () => {
    const old = await running();
    await leader.run('service', 'update', '--env-add', 'VERSION=v2', 'web');
    await waitFor('the canary to get requests', async () => (await version(routed)) === 'v2');
    assert.deepEqual(await shares(routed), { v1: 15, v2: 5 });
    assert.deepEqual(await shares(published), { v1: 20 });
    const [canary = ''] = (await running()).filter((id) => !old.includes(id));

    await leader.run('service', 'promote', 'web');
    assert.deepEqual(await shares(routed), { v2: 20 });
    assert.deepEqual(await shares(published), { v2: 20 });
    assert.ok((await running()).includes(canary));
  });

  /** Updates the service, and sends requests until the update has ended. */
  async function analyzed(next: string): Promise<string> {
    const analysis = ['--canary-analysis', 'period=1s,min-requests=10,latency-ratio=1000'];
    await leader.run('service', 'update', '--detach', '--env-add', `VERSION=${next}`, ...analysis, 'web');
    return await waitFor('the verdict', async () => {
      await shares(routed);
      const { updateStatus } = await leader.call('service.inspect', { ref: 'web' });
      return updateStatus?.completedAt !== undefined && updateStatus.message;
    });
  }

  test('the managers roll back a canary that answers with errors, and promote a good one', async () => {
    const old = await running();
    assert.match(
      await analyzed('bad'),
      /^canaries rolled back: too many errors \(canaries: 100% errors in \d+ requests/,
    );
    assert.deepEqual(await running(), old);
    assert.equal(await analyzed('v3'), 'update completed');
    assert.deepEqual(await shares(routed), { v3: 20 });
    assert.match(await leader.run('audit'), /updater .*service\.promote/);
  });
});
