/** The kernel's rules for selector services, and for tasks that are known by their node's address. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PortTarget } from '../../../src/model/network/selector-records.ts';
import type { EndpointRecord, ServiceRecord } from '../../../src/model/session/messages.ts';
import { planIptables } from '../../../src/network/plan/iptables.ts';
import { planRules, removedBackends, type RulePlan } from '../../../src/network/plan/rule-planner.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';

const app = network('app', 4097, { peerList: [['192.0.2.2', '10.16.1.3/24']] });
const ingress = network('ingress', 4096, { ingress: true });
const features = { bridgeNetfilter: true, policyRouting: true, conntrackTimeouts: true };
const front = service('front', {
  tcp: [[8080, 80]],
  virtualIps: [{ networkId: app.id, address: '10.16.1.254/24' }],
  selector: { networks: [{ networkId: app.id, aliases: [] }], ports: [{ protocol: 'tcp', port: 80 }] },
});
const VIP = 'd_10_16_1_254';

function task(slot: number, target: Partial<PortTarget>, isOnNode = false): EndpointRecord {
  const on = isOnNode
    ? ([[app, '']] as const)
    : ([
        [app, `10.16.1.1${slot}`],
        [ingress, `10.16.0.1${slot}`],
      ] as const);
  const targets = [{ protocol: 'tcp', port: 80, target: 8000 + slot, ...target } as const];
  return { ...endpoint('web', slot, { on }), selectedBy: [{ serviceId: front.id, targets }] };
}

function plan(endpoints: readonly EndpointRecord[], changes: Partial<ServiceRecord> = {}): RulePlan {
  const state = routing({ networks: [app, ingress], services: [{ ...front, ...changes }], endpoints });
  return planRules(state, { nodeId: 'node-a', address: '192.0.2.1', features });
}

const rules = ({ tables }: RulePlan, chain: string): string =>
  tables[0]?.chains.get(chain)?.rules.join('\n') ?? '';
const keys = ({ tables }: RulePlan, set: string): string[] => [
  ...(tables[0]?.sets.get(set)?.elements.keys() ?? []),
];

test("each port of a virtual IP leads to each task's own port", () => {
  const planned = plan([task(1, {}), task(2, { nodePort: 21_000 }, true), task(3, { protocol: 'udp' })]);
  assert.equal(rules(planned, VIP), `tcp dport 80 goto ${VIP}_tcp_80\nudp dport 80 goto ${VIP}_udp_80`);
  assert.match(
    rules(planned, `${VIP}_tcp_80`),
    /\{ 0 : 10\.16\.1\.11 \. 8001, 1 : 192\.0\.2\.1 \. 21000 \}$/,
  );
  assert.equal(rules(planned, `${VIP}_udp_80`), 'meta l4proto udp dnat to 10.16.1.13:8003');
  assert.deepEqual(keys(planned, 'itself'), ['10.16.1.11 . 10.16.1.11', '10.16.1.13 . 10.16.1.13']);
});

test('without endpoints the virtual IP exists and rejects', () => {
  assert.deepEqual([keys(plan([]), 'virtual'), keys(plan([]), 'services')], [['10.16.1.254'], []]);
});

test('a service without ports passes every port on', () => {
  const any = { ...task(1, {}), selectedBy: [{ serviceId: front.id, targets: [], anyPort: true as const }] };
  assert.equal(rules(plan([any]), VIP), `goto ${VIP}_any`);
  assert.equal(rules(plan([any]), `${VIP}_any`), 'dnat to 10.16.1.11');
});

test('session affinity tells apart two tasks at one address', () => {
  const tasks = [task(1, { nodePort: 21_001 }, true), task(2, { nodePort: 21_002 }, true)];
  const planned = plan(tasks, { sessionAffinity: 'client-ip' });
  for (const port of [21_001, 21_002])
    assert.match(rules(planned, `${VIP}_tcp_80_192_0_2_1_${port}`), new RegExp(`dnat to 192.0.2.1:${port}$`));
});

test('a published port leads only to ports that are exposed for it', () => {
  const planned = plan([task(1, { ingress: true }), task(2, {})]);
  assert.match(rules(planned, 'd_tcp_8080'), /dnat to 10\.16\.0\.11:8001$/);
  assert.deepEqual(keys(planned, 'exposed'), ['10.16.0.11 . tcp . 8001']);
});

test("a task at the node's address has its port opened to the network, and loses only that port's flows", () => {
  const planned = plan([task(1, { nodePort: 21_001 }, true)]);
  assert.deepEqual(
    [keys(planned, 'node_ports_4097'), keys(planned, 'node_peers_4097')],
    [['tcp . 21001'], ['192.0.2.2']],
  );
  assert.equal(rules(plan([task(1, {})]), 'node_tasks'), '');
  assert.deepEqual([...removedBackends(planned, plan([])).keys()], ['192.0.2.1 21001']);
});

test("the chains for such tasks and for the router both stay before ufw's policy", () => {
  const needs = { bridges: [], ports: [], routerPorts: [80], hasNodeTasks: true };
  const ufw = ['-A INPUT -j ufw-before-input', '-A INPUT -j ufw-after-logging-input'];
  const lines = planIptables(needs, ufw);
  const jumps = lines.filter((line) => line.startsWith('-I'));
  assert.deepEqual(jumps, ['-I INPUT 2 -j SWARMD-TASKS', '-I INPUT 3 -j SWARMD-ROUTER']);
  const applied = ufw.toSpliced(1, 0, '-A INPUT -j SWARMD-TASKS', '-A INPUT -j SWARMD-ROUTER');
  assert.deepEqual(planIptables(needs, [...lines.filter((line) => !jumps.includes(line)), ...applied]), []);
});
