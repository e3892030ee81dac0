/** What `swarmd doctor` names as a cluster grows. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkHost } from '../../../src/host/doctor/core/check-host.ts';
import { sizeChecks } from '../../../src/manager/api/size-checks.ts';
import type { Check } from '../../../src/model/doctor.ts';
import type { ClusterSpec } from '../../../src/model/spec.ts';
import { aCluster, aNetwork, aNode, aService, aTask, aTaskSpec } from '../../support/fixtures/builders.ts';
import { healthyHost, healthyMember } from '../../support/fixtures/doctor.ts';
import { MemoryLog } from '../../support/fixtures/manager.ts';

const remedies = (checks: readonly Check[]): string =>
  checks
    .map(({ remedy }) => remedy)
    .join('\n')
    .trim();

function onHost(nodes: number, limits = {}, role: 'manager' | 'worker' = 'manager'): string {
  const member = healthyMember({ role, size: { nodes, tasks: 30 * nodes } });
  return remedies(checkHost(healthyHost({ member, limits: { ...healthyHost().limits, ...limits } })));
}

function aState(nodes: number, spec: Partial<ClusterSpec> = {}, nodeOf = (_index: number) => ({})) {
  const log = new MemoryLog();
  const add = (table: string, object: object): void =>
    void log.apply([{ kind: 'create', table, object } as never]);
  add('cluster', { ...aCluster(spec), sizedHeartbeatMs: 2_000 });
  for (let index = 1; index <= nodes; index++) add('node', aNode(`n${index}`, nodeOf(index)));
  return { add, advice: () => remedies(sizeChecks(log.store)) };
}

test("a host's limits are named before they are reached, and the named values suffice", () => {
  assert.equal(onHost(400), '');
  assert.match(onHost(500), /sysctl -w .*gc_thresh3=65536$/);
  assert.match(onHost(3_500), /sysctl -w net.core.somaxconn=32768/);
  assert.doesNotMatch(onHost(3_500, {}, 'worker'), /somaxconn/);
  assert.match(onHost(300, { openFiles: 1_024 }), /LimitNOFILE=524288/);
  assert.match(onHost(5_000, { memoryBytes: 2 ** 32 }), /each manager 7 GiB/);
  assert.equal(onHost(5_000, { neighbours: 65_536, listenBacklog: 32_768 }), '');
});

test('an ingress network that the nodes would fill is named before a port is published', () => {
  const adviceFor = (nodes: number, subnet: string): string => {
    const { add, advice } = aState(nodes);
    add('network', aNetwork('ingress', { subnet, spec: { ...aNetwork('ingress').spec, ingress: true } }));
    return advice();
  };
  assert.equal(adviceFor(190, '10.0.0.0/24') + adviceFor(191, '10.255.0.0/17'), '');
  assert.match(adviceFor(191, '10.0.0.0/24'), /network create --ingress --subnet-size 17 ingress$/);
});

test('a network that is nearly full is named', () => {
  const { add, advice } = aState(200, {}, (index) => ({
    attachments: [{ networkId: 'app', address: `10.0.1.${index}/24` }],
  }));
  add('network', aNetwork('app'));
  assert.match(advice(), /network create --subnet-size 20 app/);
});

test('a set period is advised once very many nodes have fenced tasks', () => {
  const adviceFor = (fenced: number, heartbeatMs: number): string => {
    const { add, advice } = aState(512, { heartbeatMs });
    const spec = aTaskSpec({ whenCutOff: 'stop' });
    for (let index = 1; index <= fenced; index++)
      add('task', aTask(`t${index}`, 'db', 'assigned', { nodeId: aNode(`n${index}`).id, spec }));
    return advice();
  };
  assert.match(adviceFor(512, 1_000), /--dispatcher-heartbeat 2s/);
  assert.doesNotMatch(adviceFor(511, 1_000) + adviceFor(512, 2_000), /heartbeat/);
});

test('a large fan-out is named', () => {
  const at = (index: number) => ({ networkId: 'app', address: `10.1.${index >> 8}.${index & 255}/16` });
  const containers = Array.from({ length: 21_000 }, (_, index) => at(2_000 + index));
  const { add, advice } = aState(1_000, {}, (index) => ({ attachments: [at(index)] }));
  add('network', aNetwork('app', { subnet: '10.1.0.0/16' }));
  assert.equal(advice(), '');
  add('node', { ...aNode('full'), containers });
  assert.match(advice(), /--constraint-add node.labels.pool/);
});

test('a large cluster is told of a short period, of working managers and of ports on all nodes', () => {
  const adviceFor = (nodes: number, spec: Partial<ClusterSpec>, availability: 'active' | 'drain'): string => {
    const { add, advice } = aState(nodes, spec);
    add('node', aNode('m', { spec: { role: 'manager', availability } }));
    const web = aService('web');
    const ports = [{ protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'ingress' }];
    add('service', {
      ...web,
      spec: { ...web.spec, endpoint: { ...web.spec.endpoint, ports } },
      endpoint: { ...web.endpoint, ports },
    });
    return advice();
  };
  assert.equal(adviceFor(510, {}, 'active'), '');
  assert.match(
    adviceFor(511, { heartbeatMs: 500 }, 'active'),
    /heartbeat 1s\n.*drain --move-volumes m\n.*--ingress-constraint-add/s,
  );
  assert.equal(adviceFor(511, { ingressConstraints: ['node.labels.edge==true'] }, 'drain'), '');
});
