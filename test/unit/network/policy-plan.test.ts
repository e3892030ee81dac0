import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NetworkPolicy } from '../../../src/model/network/network-policy.ts';
import { NO_POLICIES, planPolicies } from '../../../src/network/plan/policy.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';

const app = network('app', 1, { peerList: [['192.0.2.2', '10.0.1.3/24']] });
const ingress = network('ingress', 0, { ingress: true });
const members = new Map(
  Object.entries({
    db: endpoint('db', 1, {
      on: [
        [app, '10.0.1.5'],
        [ingress, '10.0.0.5'],
      ],
    }),
    web: endpoint('web', 1, { nodeId: 'peer-0', on: [[app, '10.0.1.6']] }),
    agent: endpoint('agent', 1, { nodeId: 'peer-0', on: [[app, '']] }),
  }).map(([name, task]) => [task.taskId, { ...task, service: name }]),
);
const stateOf = (networkPolicy: NetworkPolicy) => ({
  ...routing({ networks: [app, ingress], services: [service('db', { networkPolicy })] }),
  members,
});

function planOf(policy: NetworkPolicy) {
  const { sets, chains } = planPolicies(stateOf(policy), 'node-a').parts.get('ip') ?? assert.fail();
  return {
    rules: (name: string) => new Map(chains).get(name)?.rules,
    keys: (name: string) => [...(new Map(sets).get(name)?.elements.keys() ?? [])],
  };
}

test('a node without a task that has a policy gets no rules', () => {
  assert.equal(planPolicies(stateOf({ ingress: [] }), 'peer-0'), NO_POLICIES);
});

test('peers match without being endpoints, and everything else is dropped', () => {
  const peers = [
    { service: 'web' },
    { service: 'agent' },
    { service: '*' },
    { cidr: '10.9.9.9/8', except: ['10.1.0.0/16'] },
    { cidr: '::/0' },
  ];
  const { rules, keys } = planOf({ ingress: [{ peers, ports: [{ protocol: 'udp', port: 1, endPort: 9 }] }] });
  const rule = 'policy_ingress_svc-db_0';
  assert.deepEqual(rules('policy_ingress_svc-db'), [
    `ip saddr @${rule} jump ${rule}`,
    `ip saddr 10.0.0.0/8 ip saddr != 10.1.0.0/16 jump ${rule}`,
    `ip saddr 10.0.1.0/24 jump ${rule}`,
    'drop',
  ]);
  assert.deepEqual(rules(rule), ['udp dport 1-9 accept']);
  assert.deepEqual(keys(rule), ['10.0.1.6', '10.0.1.3']);
  assert.equal(rules('policy_out'), undefined);
});

test('the address on the ingress network is restricted as a source only', () => {
  const { rules, keys } = planOf({ ingress: [], egress: [] });
  assert.deepEqual(keys('policy_ingress'), ['10.0.1.5']);
  assert.deepEqual(keys('policy_egress'), ['10.0.1.5', '10.0.0.5']);
  assert.equal(rules('policy_node')?.at(-1), 'ip saddr vmap @policy_egress');
});

test('a peer may be given by the id of its service', () => {
  const { keys } = planOf({ ingress: [{ peers: [{ service: service('web').id }] }] });
  assert.deepEqual(keys('policy_ingress_svc-db_0'), ['10.0.1.6']);
});
