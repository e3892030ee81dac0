/** The current metrics of autoscalers and pods, which a read takes from the leader. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { resources } from '../../../../src/manager/controllers/kubernetes/schema/resources.ts';
import type { Call } from '../../../../src/kubernetes/server/call.ts';
import { podMetrics } from '../../../../src/kubernetes/server/metrics.ts';
import { list } from '../../../../src/kubernetes/server/reads.ts';
import type { WholeReply } from '../../../../src/kubernetes/server/replies.ts';
import type { Table } from '../../../../src/kubernetes/tables/table.ts';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { object } from '../../../support/fixtures/kubernetes.ts';
import { at, ReadCluster, running } from '../../../support/fixtures/kubernetes-reader.ts';
import { callOf } from '../../../support/fixtures/kubernetes-requests.ts';

test('an autoscaler shows what the leader has measured, and is listed without that too', async () => {
  const cluster = new ReadCluster();
  await cluster.put(running('Deployment', 'web', 'app:1', {}, { resources: { requests: { cpu: '200m' } } }));
  const metrics = [
    {
      type: 'Pods',
      pods: { metric: { name: 'queue' }, target: { type: 'AverageValue', averageValue: '5' } },
    },
    { type: 'Resource', resource: { name: 'cpu', target: { type: 'Utilization', averageUtilization: 80 } } },
    { type: 'Resource', resource: { name: 'memory', target: { type: 'AverageValue', averageValue: '1Gi' } } },
  ];
  const spec = { scaleTargetRef: { kind: 'Deployment', name: 'web' }, maxReplicas: 5, metrics };
  await cluster.put(object('HorizontalPodAutoscaler', 'web', { apiVersion: 'autoscaling/v2', spec }));
  const targets = async (call: () => Promise<unknown>) => {
    const reply = await list({
      request: { headers: { accept: 'application/json;as=Table;v=v1' } },
      query: new URLSearchParams(),
      target: { namespace: 'shop', name: '' },
      resource: resources.find(({ kind }) => kind === 'HorizontalPodAutoscaler'),
      caller: LOCAL_ADMIN,
      signal: new AbortController().signal,
      reader: cluster.reader,
      endpoint: { call },
    } as unknown as Call);
    const { columnDefinitions, rows } = JSON.parse((reply as WholeReply).body.toString()) as Table;
    return rows[0]?.cells[columnDefinitions.findIndex(({ name }) => name === 'Targets')];
  };
  const measured = { [cluster.service('shop_web').id]: { nanoCpus: 50e6, memoryBytes: 300 * 2 ** 20 } };
  assert.equal(
    await targets(() => Promise.resolve(measured)),
    '<unknown>/5, cpu: 25%/80%, memory: 300Mi/1Gi',
  );
  assert.equal(
    await targets(() => Promise.reject(new SwarmdError('UNAVAILABLE', 'no leader'))),
    '<unknown>/5, cpu: <unknown>/80%, memory: <unknown>/1Gi',
  );
});

test("a pod's metrics have a row for each container", async () => {
  const cluster = new ReadCluster();
  const containers = ['app', 'proxy'].map((name) => ({ name, image: 'app:1' }));
  await cluster.put(object('Pod', 'web', { spec: { containers } }));
  await cluster.run(10);
  let seconds = 0;
  const call = (): Promise<object> => {
    seconds++;
    const shares = ['', 'proxy'].map((name, i) => ({
      name,
      cpuNanos: seconds * i * 1e6,
      memoryBytes: 1024 << i,
    }));
    const task = {
      taskId: 'a',
      serviceId: cluster.service('shop_web').id,
      atMs: seconds * 1_000,
      containers: shares,
    };
    return Promise.resolve({ tasks: [task] });
  };
  const reply = await podMetrics({
    ...callOf(cluster, 'Pod/web', {}),
    endpoint: { call },
  } as unknown as Call);
  assert.deepEqual(at(JSON.parse((reply as WholeReply).body.toString()), 'containers'), [
    { name: 'app', usage: { cpu: '0n', memory: '1Ki' } },
    { name: 'proxy', usage: { cpu: '1000000n', memory: '2Ki' } },
  ]);
});
