/** Prometheus on a cluster whose daemons have no metrics listener. */
import assert from 'node:assert/strict';
import { eventually, type TrialCluster } from '../../e2e/formats/trial-cluster.ts';
import { makeDebianImages } from '../debian-images.ts';

const IMAGE = 'debian/prometheus:2';
const PROXY_IMAGE = 'debian/haproxy:2';
const EXPORTER = 'mkdir /tmp/www; echo "orders 7" >/tmp/www/stats.txt; exec httpd -f -p 8000 -h /tmp/www';

interface QueryResponse {
  readonly data: { readonly result: readonly { readonly metric: Record<string, string> }[] };
}

export async function prometheusScrapesCluster(cluster: TrialCluster): Promise<void> {
  const engines = cluster.nodes.map(({ engine }) => engine);
  await makeDebianImages(engines, {
    packages: ['prometheus'],
    programs: { prometheus: 'prometheus' },
    entries: [{ kind: 'link', path: 'bin/prometheus', target: '/usr/bin/prometheus' }],
    images: [IMAGE],
  });
  await makeDebianImages(engines, {
    packages: ['haproxy', 'liblua5.3-0', 'libopentracing-c-wrapper0', 'libopentracing1'],
    programs: { haproxy: '../sbin/haproxy' },
    images: [PROXY_IMAGE],
  });
  const options = ['--set', `IMAGE=${IMAGE}`, '--set', `PROXY_IMAGE=${PROXY_IMAGE}`];
  await cluster.swarmd('package', 'install', '--strict', 'prometheus', ...options);
  const labels = ['scrape=true', 'port=8000', 'path=/stats.txt'].map((label) => `prometheus.io/${label}`);
  for (const [name, flag] of [
    ['by-service', '--label'],
    ['by-container', '--container-label'],
    ['unlabelled', '--env'],
  ] as const) {
    const flags = ['--name', name, '--network', 'prometheus_default', '--stop-signal', 'SIGKILL'];
    const given = labels.flatMap((label) => [flag, label]);
    await cluster.swarmd('service', 'create', '-d', ...flags, ...given, PROXY_IMAGE, 'sh', '-c', EXPORTER);
  }

  // Prometheus reads every task of the cluster, also those that have no container.
  await cluster.swarmd(
    'service',
    'create',
    '-d',
    '--name',
    'process',
    '--runtime',
    'process',
    'sleep',
    '3600',
  );

  const [client] = await cluster.ready('unlabelled', 1);
  const expectSeries = (query: string, label: string, expected: readonly string[]): Promise<void> =>
    eventually(query, async () => {
      const url = `http://prometheus:9090/api/v1/query?query=${encodeURIComponent(query)}`;
      const { data } = JSON.parse(await cluster.sh(client, `wget -qO- '${url}'`)) as QueryResponse;
      assert.deepEqual(data.result.map(({ metric }) => metric[label] ?? '').toSorted(), expected);
    });
  await expectSeries('up{job="swarmd"} == 1', 'node', ['h1', 'h2', 'h3']);
  await expectSeries('swarm_manager_leader == 1', 'node', ['h1']);
  await expectSeries('swarmd_task_memory_bytes{service="prometheus_node"}', 'node', ['h1', 'h2', 'h3']);
  await expectSeries('orders == 7', 'service', ['by-container', 'by-service']);
  await expectSeries('up == 0', 'instance', []);

  const [server] = await cluster.ready('prometheus_server', 1);
  const statusOf = async (args: string): Promise<string | undefined> =>
    /HTTP\/1\.1 (\d+)/.exec(await cluster.sh(server, `wget -S -O /dev/null ${args} || true`))?.[1];
  const token = '--header "Authorization: Bearer $(cat /run/secrets/token)"';
  assert.equal(await statusOf(`${token} http://discovery:9323/nodes`), '200');
  assert.equal(await statusOf('http://discovery:9323/nodes'), '401');
  assert.equal(await statusOf(`${token} http://discovery:9323/swarm`), '403');
  assert.equal(await statusOf(`${token} --post-data {} http://discovery:9323/nodes`), '403');
  assert.equal(await statusOf(`${token} http://node:9323/nodes`), '403');

  await cluster.swarmd('service', 'rm', 'by-service', 'by-container', 'unlabelled', 'process');
  await cluster.swarmd('package', 'uninstall', 'prometheus');
}
