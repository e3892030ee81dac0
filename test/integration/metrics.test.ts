/** Metrics of real daemons, as Prometheus reads them: on an address of their own, and on each daemon's socket. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import type { Daemon } from '../e2e/lib/daemon.ts';
import { freePort } from '../support/free-port.ts';
import { fetchMetrics, readMetrics } from '../support/metrics-text.ts';
import { waitFor } from '../support/wait.ts';
import { ANSWER, LocalCluster, NODE_FLAGS } from './lib/cluster.ts';

const SECRET = 'the-payload-of-a-secret';

describe('metrics', () => {
  let cluster: LocalCluster;
  let manager: Daemon;
  let worker: Daemon;
  let port: number;

  const scrape = (): Promise<string> => fetchMetrics({ host: '127.0.0.1', port });
  const values = async (): Promise<Map<string, number>> => readMetrics(await scrape());

  before(async () => {
    cluster = new LocalCluster();
    port = await freePort();
    manager = await cluster.init('m1', '--metrics-addr', `127.0.0.1:${port}`);
    worker = await cluster.join('w1', manager, 'worker');
  });
  after(() => cluster.remove());

  test('a leader reports on the cluster and on its own tasks', async () => {
    const flags = ['--runtime', 'process', '-d', '--restart-delay', '100ms'];
    await manager.run('service', 'create', '--name', 'web', '--replicas', '4', ...flags, ...ANSWER);
    await manager.run('service', 'create', '--name', 'bad', ...flags, 'sh', '-c', 'exit 3');
    await manager.waitForRunning('web', 4);
    const failures = 'swarmd_service_task_failures_total{service="bad"}';
    const found = await waitFor('failures', async () => {
      const now = await values();
      return (now.get(failures) ?? 0) >= 2 && now;
    });
    assert.equal(found.get('swarmd_service_tasks{service="web",state="running"}'), 4);
    assert.equal(found.get('swarmd_service_task_failures_total{service="web"}'), 0);
    assert.equal(found.get('swarm_manager_leader'), 1);
    assert.equal(found.get('swarm_manager_nodes{state="ready"}'), 2);
    assert.equal(found.get('swarmd_dispatcher_sessions'), 2);
    assert.ok((found.get('swarm_dispatcher_scheduling_delay_seconds_count') ?? 0) >= 4);
    assert.ok((found.get('swarmd_raft_log_write_seconds_count') ?? 0) > 0);
    const { nodeId } = await manager.call('info', {});
    for (const task of (await manager.tasks('web')).filter((one) => one.nodeId === nodeId)) {
      const labels = `{service="web",slot="${task.slot}",task="${task.id}"}`;
      assert.ok((found.get(`swarmd_task_memory_bytes${labels}`) ?? 0) > 1e6, labels);
    }
  });

  test('a worker reports only on itself, on its socket', async () => {
    const found = readMetrics(await fetchMetrics({ socketPath: worker.socketPath }));
    assert.equal(found.get('swarm_node_manager'), 0);
    assert.equal(found.get('swarmd_node_connected'), 1);
    const names = [...found.keys()].join('\n');
    assert.match(names, /^swarmd_task_cpu_seconds_total\{service="web"/m);
    assert.doesNotMatch(names, /^(swarm_manager|swarmd_raft|swarmd_service|swarmd_nodes)/m);
  });

  test('metrics contain no secret', async () => {
    await manager.cli(['secret', 'create', 'password', '-'], { input: SECRET });
    const { manager: token } = await manager.call('cluster.tokens', { rotate: null });
    const now = await waitFor('the secret to be counted', async () => {
      const answer = await scrape();
      return readMetrics(answer).get('swarm_manager_secrets_total') === 1 && answer;
    });
    for (const hidden of [SECRET, 'password', token, token.split('-').at(-1) ?? token]) {
      assert.ok(!now.includes(hidden));
    }
  });

  test('the address is persisted, and never prevents a daemon from restarting', async () => {
    assert.equal(await manager.stop(), 0);
    const other = cluster.daemon('other');
    await other.start('daemon', ...NODE_FLAGS, '--metrics-addr', `127.0.0.1:${port}`);
    assert.equal((await values()).get('swarm_node_manager'), 0);
    await manager.start('daemon', ...NODE_FLAGS.slice(4));
    assert.match(manager.log(), /metrics are not served yet.*process \d+\) listens there/);
    assert.equal(await other.stop(), 0);
    await waitFor('the metrics', async () => (await values()).get('swarm_manager_leader') === 1, {
      timeoutMs: 30_000,
    });
  });

  test('an unusable address is refused, and the attempt leaves nothing behind', async () => {
    const bad: readonly (readonly [string, RegExp])[] = [
      [`127.0.0.1:${port}`, /process \d+\) listens there/],
      ['192.0.2.7:9323', /does not belong to this machine/],
      ['127.0.0.1:0', /port 0/],
      ['127.0.0.1:70000', /not host:port/],
    ];
    for (const [address, reason] of bad) {
      const daemon = cluster.daemon('refused');
      const { code, stderr } = await daemon.attempt('init', ...NODE_FLAGS, '--metrics-addr', address);
      assert.notEqual(code, 0);
      assert.match(stderr, reason);
      assert.ok(!existsSync(join(daemon.dataDir, 'identity.json')), address);
    }
  });
});
