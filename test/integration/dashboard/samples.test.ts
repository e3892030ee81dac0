/** The samples of a real task and its route, on three managers whose leader is killed. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { after, test } from 'node:test';
import type { Column } from '../../../src/model/samples/api.ts';
import type { Daemon } from '../../e2e/lib/daemon.ts';
import { waitFor } from '../../support/wait.ts';
import { ANSWER, LocalCluster, publishedPort } from '../lib/cluster.ts';

const cluster = new LocalCluster();
after(() => cluster.remove());

const EACH_SECOND = ['--sample-interval', '1s'];

test('samples outlive the leader, and the next one goes on collecting', async () => {
  const leader = await cluster.init('m1', ...EACH_SECOND);
  const second = await cluster.join('m2', leader, 'manager', ...EACH_SECOND);
  const third = await cluster.join('m3', leader, 'manager', ...EACH_SECOND);
  const onSecond = `node.id==${(await second.call('info', {})).nodeId}`;
  const port = await publishedPort();
  const ports = ['--http-port', String(port), '--https-port', String(await publishedPort())];
  await leader.run('swarm', 'update', ...ports, '--router-constraint-add', onSecond);
  const flags = ['--runtime', 'process', '--name', 'web', '--constraint', onSecond];
  await leader.run('service', 'create', '-d', ...flags, '--route', 'http://web.test=80', ...ANSWER);
  const { id } = await leader.call('service.inspect', { ref: 'web' });

  /** Sends requests until the manager has a step from `sinceMs` on with CPU time, memory and requests. */
  const measured = (manager: Daemon, sinceMs: number) =>
    waitFor(`samples on ${manager.name}`, async () => {
      const sent = get({ host: '127.0.0.1', port, headers: { host: 'web.test' }, agent: false });
      await text(((await once(sent, 'response')) as [IncomingMessage])[0]);
      const rangeMs = 120_000;
      const usage = await manager.call('samples.usage', { scope: { kind: 'service', id }, rangeMs });
      const traffic = await manager.call('samples.traffic', { serviceId: id, route: 'web.test/', rangeMs });
      const isUsed = (column: Column, startMs: number): boolean =>
        column.some((value, at) => (value ?? 0) > 0 && startMs + at * usage.stepMs >= sinceMs);
      const { cpu, memoryBytes } = usage.total;
      const hasUsage = isUsed(cpu, usage.startMs) && isUsed(memoryBytes, usage.startMs);
      return hasUsage && isUsed(traffic.requestsPerSecond, traffic.startMs) ? usage : undefined;
    });

  const before = await measured(third, 0);
  assert.deepEqual(
    before.deployments.map(({ kind, name }) => [kind, name]),
    [['create', 'web']],
  );
  assert.ok(before.total.receivedBytesPerSecond.every((value) => value === null));
  await leader.kill();
  const later = await measured(third, Date.now());
  const at = before.total.memoryBytes.findLastIndex((value) => value !== null);
  const shift = (later.startMs - before.startMs) / later.stepMs;
  assert.equal(later.total.memoryBytes[at - shift], before.total.memoryBytes[at]);
  assert.deepEqual(later.deployments, before.deployments);
});
