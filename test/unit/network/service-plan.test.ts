import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { RoutingState } from '../../../src/worker/types.ts';
import { diffTable, loadTable } from '../../../src/network/kernel/nft/script.ts';
import type { NftTable } from '../../../src/network/plan/nft.ts';
import { planRules, type RulePlan } from '../../../src/network/plan/rule-planner.ts';
import type { KernelFeatures, RuleSettings } from '../../../src/network/plan/types.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';

const app = network('app', 4097, { peerList: [['192.0.2.2', '10.16.1.3/24']] });
const ingress = network('ingress', 4096, { ingress: true, peerList: [['192.0.2.2', '10.16.0.3/24']] });
const full: KernelFeatures = { bridgeNetfilter: true, policyRouting: true, conntrackTimeouts: true };
const settings: RuleSettings = { nodeId: 'node-a', address: '192.0.2.1', features: full };
const there = { nodeId: 'peer-0', nodeAddress: '192.0.2.2' };
const web = service('web', {
  tcp: [[8080, 80]],
  virtualIps: [{ networkId: app.id, address: '10.16.1.254/24' }],
});
const here1 = endpoint('web', 1, {
  on: [
    [app, '10.16.1.11'],
    [ingress, '10.16.0.11'],
  ],
});
const there2 = endpoint('web', 2, {
  ...there,
  on: [
    [app, '10.16.1.12'],
    [ingress, '10.16.0.12'],
  ],
});

function tableOf(plan: RulePlan, family: NftTable['family'] = 'ip'): NftTable {
  const table = plan.tables.find((one) => one.family === family);
  assert.ok(table !== undefined, `a table of family ${family}`);
  return table;
}

const rules = (plan: RulePlan, chain: string): readonly string[] =>
  tableOf(plan).chains.get(chain)?.rules ?? [];
const elements = (plan: RulePlan, set: string): string[] =>
  [...(tableOf(plan).sets.get(set)?.elements ?? [])].map(([key, value]) =>
    value === '' ? key : `${key} : ${value}`,
  );

test('closed connections to tasks are forgotten before a task ends, where the kernel can', () => {
  const state = routing({ networks: [app], services: [web], endpoints: [here1] });
  const rule = 'ip daddr @networks meta l4proto tcp ct timeout set "closed"';
  const plan = planRules(state, settings);
  assert.equal(rules(plan, 'postrouting')[0], rule);
  assert.match(loadTable(tableOf(plan)), /^add ct timeout ip swarmd closed \{.*time_wait : 1/m);
  const without = planRules(state, { ...settings, features: { ...full, conntrackTimeouts: false } });
  assert.ok(!loadTable(tableOf(without)).includes('ct timeout'));
});

test('a virtual IP balances round robin, from its own network and from the host', () => {
  const plan = planRules(routing({ networks: [app], services: [web], endpoints: [here1, there2] }), settings);
  assert.deepEqual(elements(plan, 'services'), ['"sw4097" . 10.16.1.254 : goto d_10_16_1_254']);
  assert.deepEqual(elements(plan, 'host'), ['10.16.1.254 : goto d_10_16_1_254']);
  assert.deepEqual(rules(plan, 'd_10_16_1_254'), [
    'dnat to numgen inc mod 2 map { 0 : 10.16.1.11, 1 : 10.16.1.12 }',
  ]);
  assert.deepEqual(
    elements(plan, 'itself'),
    ['10.16.1.11 . 10.16.1.11'],
    'a task here may be sent to itself',
  );
  assert.deepEqual([...plan.routes.keys()], ['local 10.16.1.254']);
  assert.deepEqual(
    [...plan.backends],
    [
      ['10.16.1.11', 'node-a'],
      ['10.16.1.12', 'peer-0'],
    ],
  );
  assert.equal(
    rules(plan, 'postrouting').some((rule) => rule.includes('ct mark')),
    false,
    'callers keep their address',
  );
});

test('a service without tasks rejects connections; one in dnsrr mode has no frontend', () => {
  const rr = service('rr', { mode: 'dnsrr', virtualIps: [] });
  const plan = planRules(routing({ networks: [app], services: [web, rr] }), settings);
  assert.deepEqual(elements(plan, 'services'), []);
  assert.deepEqual(elements(plan, 'virtual'), ['10.16.1.254']);
  assert.ok(
    rules(plan, 'input_refuse').every((rule) => rule.includes('@virtual') && rule.includes('reject')),
  );
});

test('client affinity: a client goes back to its task, a new one is given one by its address', () => {
  const sticky = { ...web, sessionAffinity: 'client-ip' as const };
  const plan = planRules(
    routing({ networks: [app], services: [sticky], endpoints: [here1, there2] }),
    settings,
  );
  assert.deepEqual(rules(plan, 'd_10_16_1_254'), [
    'ip saddr @d_10_16_1_254_10_16_1_11 goto d_10_16_1_254_10_16_1_11',
    'ip saddr @d_10_16_1_254_10_16_1_12 goto d_10_16_1_254_10_16_1_12',
    'jhash ip saddr mod 2 seed 0x5d vmap { 0 : goto d_10_16_1_254_10_16_1_11, 1 : goto d_10_16_1_254_10_16_1_12 }',
  ]);
  assert.deepEqual(rules(plan, 'd_10_16_1_254_10_16_1_11'), [
    'update @d_10_16_1_254_10_16_1_11 { ip saddr } dnat to 10.16.1.11',
  ]);
});

test('a published port prefers a task here; a node without one sends clients on through the task’s node', () => {
  const both = routing({ networks: [app, ingress], services: [web], endpoints: [here1, there2] });
  const near = planRules(both, settings);
  assert.deepEqual(elements(near, 'published'), ['tcp . 8080 : goto d_tcp_8080']);
  assert.deepEqual(rules(near, 'd_tcp_8080'), [
    'ct mark set 0x5d000000 meta l4proto tcp dnat to 10.16.0.11:80',
  ]);

  const far = planRules(routing({ networks: [ingress], services: [web], endpoints: [there2] }), settings);
  assert.deepEqual(rules(far, 'd_tcp_8080'), [
    'ct mark set 0x5d000000 meta l4proto tcp dnat to 10.16.0.12:80',
  ]);
  assert.deepEqual(
    [...far.routes.keys()],
    [
      '10.16.0.12 via 10.16.0.3 dev sw4096 table main',
      '10.16.0.3 lladdr 02:5d:0a:10:00:03 dev sw4096',
      'default via 10.16.0.3 dev sw4096 table 1561329667',
      'ip fwmark 0x5d100003 lookup 1561329667',
      'ip iif lo fwmark 0x5d000000/0xff000000 lookup main',
    ],
  );
  assert.deepEqual(elements(far, 'ways'), ['02:5d:0a:10:00:03 : 0x5d100003']);
});

test('ports that only the proxy serves are left to it', () => {
  const atNode = endpoint('web', 3, { ports: [{ protocol: 'tcp', targetPort: 80, hostPort: 32_000 }] });
  const headed = { ...web, ports: web.ports.map((port) => ({ ...port, proxyProtocol: 'v2' as const })) };
  const hosted = { ...web, ports: web.ports.map((port) => ({ ...port, publishMode: 'host' as const })) };
  for (const [services, endpoints] of [
    [[web], [here1, atNode]],
    [[headed], [here1]],
    [[hosted], [here1]],
    [[web], []],
  ] as const) {
    assert.deepEqual(
      elements(planRules(routing({ networks: [ingress], services, endpoints }), settings), 'published'),
      [],
    );
  }
});

test('a port that another program of the node has stays its own', () => {
  const state = routing({ networks: [ingress], services: [web], endpoints: [here1] });
  const foreignPorts = new Set(['tcp/8080']);
  assert.deepEqual(elements(planRules(state, { ...settings, foreignPorts }), 'published'), []);
});

test('published ports answer on loopback where its packets get out, and nobody else sends there', () => {
  const state = routing({ networks: [ingress], services: [web], endpoints: [here1] });
  const called = 'ip daddr != @networks fib daddr type local meta l4proto . th dport vmap @published';
  for (const [loopback, rule] of [
    [false, `ip daddr != 127.0.0.0/8 ${called}`],
    [true, called],
  ] as const) {
    const plan = planRules(state, { ...settings, loopback });
    assert.equal(rules(plan, 'output').at(-1), rule);
    assert.deepEqual(rules(plan, 'guard'), ['ip daddr 127.0.0.0/8 goto to_loopback']);
    assert.equal(rules(plan, 'to_loopback')[0], 'iifname "sw*" drop');
  }
});

test('each missing kernel feature costs callers their address, and nothing else', () => {
  const state = routing({ networks: [app, ingress], services: [web], endpoints: [there2] });
  const noBridge = planRules(state, { ...settings, features: { ...full, bridgeNetfilter: false } });
  assert.deepEqual(rules(noBridge, 'd_10_16_1_254'), ['ct mark set 0x5e000000 dnat to 10.16.1.12']);
  assert.ok(rules(noBridge, 'postrouting').includes('ct mark 0x5e000000 masquerade'));
  const noPolicy = planRules(state, {
    ...settings,
    features: { ...full, policyRouting: false, conntrackTimeouts: true },
  });
  assert.ok(rules(noPolicy, 'postrouting').includes('ct mark 0x5d000000 oifname "sw4096" masquerade'));
  assert.deepEqual([...noPolicy.routes.keys()], ['local 10.16.1.254']);
});

test('dual stack: the same in IPv6', () => {
  const dual = { ...app, subnet6: 'fd00:1::/64', gateway6: 'fd00:1::2/64' };
  const virtualIps = [{ networkId: app.id, address: '10.16.1.254/24', address6: 'fd00:1::fe/64' }];
  const task = { ...here1, networks: here1.networks.map((one) => ({ ...one, address6: 'fd00:1::b/64' })) };
  const plan = planRules(
    routing({ networks: [dual], services: [{ ...web, virtualIps }], endpoints: [task] }),
    settings,
  );
  const table = tableOf(plan, 'ip6');
  assert.deepEqual(table.chains.get('d_fd00_1__fe')?.rules, ['dnat to fd00:1::b']);
  assert.deepEqual([...plan.routes.keys()], ['local 10.16.1.254', 'proxy fd00:1::fe dev sw4097']);
});

test('removing an endpoint changes only the chains of its frontends', () => {
  const state = (endpoints: readonly (typeof here1)[]): RoutingState =>
    routing({ networks: [app, ingress], services: [web], endpoints });
  const before = tableOf(planRules(state([here1, there2]), settings));
  const after = tableOf(planRules(state([there2]), settings));
  assert.deepEqual(diffTable(before, after)?.split('\n'), [
    'flush chain ip swarmd d_10_16_1_254',
    'flush chain ip swarmd d_tcp_8080',
    'add rule ip swarmd d_10_16_1_254 dnat to 10.16.1.12',
    'add rule ip swarmd d_tcp_8080 ct mark set 0x5d000000 meta l4proto tcp dnat to 10.16.0.12:80',
    'delete element ip swarmd itself { 10.16.1.11 . 10.16.1.11 }',
    'delete element ip swarmd exposed { 10.16.0.11 . tcp . 80 }',
    '',
  ]);
  assert.equal(diffTable(after, after), '');
});

/** What the kernel would hold after `script`, by the few words that the plan uses. */
function interpret(script: string, held: Map<string, Set<string>>): Map<string, Set<string>> {
  const items = (text: string): string[] => text.split(', ').filter((item) => item !== '');
  for (const line of script.split('\n')) {
    const [, verb, kind, name = '', rest = ''] = /^(\w+) (\w+) \w+ swarmd ?(\w*) ?(.*)$/.exec(line) ?? [];
    const inner = rest.replace(/^\{ | \}$/g, '');
    if (kind === 'table') held.clear();
    else if (kind === 'element') {
      const set = held.get(`set ${name}`) as Set<string>;
      if (verb === 'add') {
        for (const item of items(inner)) {
          assert.ok(!set.has(item), `twice: ${item}`);
          set.add(item);
        }
      } else {
        for (const key of items(inner)) {
          const found = [...set].find((item) => item === key || item.startsWith(`${key} : `));
          assert.ok(found !== undefined, `not there: ${key}`);
          set.delete(found);
        }
      }
    } else if (verb === 'flush') held.get(`chain ${name}`)?.clear();
    else if (kind === 'rule') held.get(`chain ${name}`)?.add(rest);
    else if (verb === 'delete') {
      for (const words of held.values()) {
        for (const word of words)
          assert.doesNotMatch(word, new RegExp(`(goto |@)${name}\\b`), `${line}: in use`);
      }
      held.delete(`${kind === 'chain' ? 'chain' : 'set'} ${name}`);
    } else if (verb === 'add') held.set(`${kind === 'chain' ? 'chain' : 'set'} ${name}`, new Set());
  }
  return held;
}

test('property: a difference leads to what loading the whole table leads to', async () => {
  const task = fc.record({
    slot: fc.integer({ min: 1, max: 6 }),
    name: fc.constantFrom('web', 'db', 'q'),
    away: fc.boolean(),
  });
  const state = fc
    .record({
      tasks: fc.uniqueArray(task, { maxLength: 8, selector: ({ slot }) => slot }),
      sticky: fc.boolean(),
      services: fc.subarray(['web', 'db', 'q']),
    })
    .map(({ tasks, sticky, services }) =>
      routing({
        networks: [app, ingress],
        services: services.map((name, index) =>
          service(name, {
            tcp: [[8080 + index, 80]],
            virtualIps: [
              { networkId: app.id, address: `10.16.1.${250 + ['web', 'db', 'q'].indexOf(name)}/24` },
            ],
            ...(sticky ? { sessionAffinity: 'client-ip' as const } : {}),
          }),
        ),
        endpoints: tasks.map(({ slot, name, away }) =>
          endpoint(name, slot, {
            ...(away ? there : {}),
            on: [
              [app, `10.16.1.${slot}`],
              [ingress, `10.16.0.${slot}`],
            ],
          }),
        ),
      }),
    );
  await fc.assert(
    fc.property(state, state, (one, two) => {
      const [before, after] = [tableOf(planRules(one, settings)), tableOf(planRules(two, settings))];
      const held = interpret(loadTable(before), new Map());
      interpret(diffTable(before, after) ?? loadTable(after), held);
      const whole = interpret(loadTable(after), new Map());
      const sorted = (content: Map<string, Set<string>>) =>
        [...content]
          .map(([name, words]) => [name, [...words]] as const)
          .toSorted(([a], [b]) => (a < b ? -1 : 1));
      const unordered = (content: Map<string, Set<string>>) =>
        sorted(content).map(([name, words]) => [name, name.startsWith('set') ? words.toSorted() : words]);
      assert.deepEqual(unordered(held), unordered(whole));
    }),
    { numRuns: 150 },
  );
});
