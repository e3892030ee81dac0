/** The rules that route between the networks of Kubernetes stacks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId } from '../../../src/model/ids.ts';
import type { AssignedNetwork } from '../../../src/model/session/messages.ts';
import {
  concernsRawTable,
  firewallNeeds,
  planIptables,
  planRawTable,
} from '../../../src/network/plan/iptables.ts';
import { reachPart } from '../../../src/network/plan/reach.ts';
import { dnsGateways } from '../../../src/network/plan/resolvers.ts';
import { planRules } from '../../../src/network/plan/rule-planner.ts';
import { endpoint, network, routing } from '../../support/fixtures/routing.ts';

const stack = (name: string, vni: number, ...patterns: string[]): AssignedNetwork =>
  network(name, vni, { reach: { stack: name, patterns } });
const [web, db, compose] = [stack('web', 1, '*'), stack('db', 2, 'db'), network('compose', 3)];
const ingress = network('ingress', 4, { ingress: true });
const byId = (...networks: AssignedNetwork[]) => routing({ networks }).networks;

test('a bridge leads to the subnets that its stack reaches, and no other bridge anywhere', () => {
  const secret = { ...stack('secret', 5, '*'), encrypted: true } as const;
  const sets = new Map(reachPart(byId(web, db, compose, secret), []).sets);
  const reached = [...(sets.get('reach_bridges')?.elements ?? [])].map(([bridge, verdict]) => [
    bridge,
    ...(sets.get(verdict.replace('goto ', ''))?.elements.keys() ?? []),
  ]);
  assert.deepEqual(reached, [
    ['"sw1"', web.subnet, db.subnet],
    ['"sw2"', db.subnet],
    ['"sw5"', secret.subnet],
  ]);
});

test('a pod that sends from its ingress address is seen under its own', () => {
  const on = (own: AssignedNetwork, host: number) => ({
    ...endpoint(own.name, 1, {
      on: [
        [own, `10.0.${own.vni}.9`],
        [ingress, `10.0.4.${host}`],
      ],
    }),
    service: own.name,
  });
  const sets = new Map(reachPart(byId(web, db, compose, ingress), [on(web, 7), on(compose, 8)]).sets);
  assert.deepEqual(sets.get('reach_callers')?.elements, new Map([['"sw4" . 10.0.4.7', 'goto reach_1']]));
  assert.deepEqual(sets.get('reach_sources')?.elements, new Map([['10.0.4.7', '10.0.1.9']]));
});

test('the rules grow with the number of stacks, and a single stack has none', () => {
  const all = Array.from({ length: 100 }, (_, index) => stack(`s${index}`, index + 1, '*'));
  const { sets, chains } = reachPart(byId(...all), []);
  assert.equal(chains.length, 2);
  assert.equal(sets.flatMap(([, { elements }]) => [...elements]).length, 300);
  const features = { bridgeNetfilter: true, policyRouting: true, conntrackTimeouts: true };
  const plan = (one: AssignedNetwork) =>
    planRules(routing({ networks: [one, compose] }), {
      nodeId: 'a' as NodeId,
      address: '192.0.2.1',
      features,
    });
  assert.deepEqual(plan(web), plan(network('web', 1)));
});

test('the DNS server does not listen on a network to which the node only routes', () => {
  const client = { addresses: [], networkIds: [web.id], stack: 'web', upstreams: 'host' } as const;
  const gateways = dnsGateways(byId(web, db, compose), { onBridge: true, onHost: false, pathMtu: 1500 }, [
    client,
  ]);
  assert.deepEqual(
    gateways.map(({ networkId }) => networkId),
    [web.id, compose.id],
  );
});

test("the exception in the raw table precedes the engine's rules, and goes with the routing", () => {
  const [routes, alone] = [firewallNeeds([web, db], [], new Set()), firewallNeeds([web], [], new Set())];
  const rule = '-m mark --mark 0x5c000000/0xff000000 -j ACCEPT';
  const [own, admin] = [`-A PREROUTING ${rule}`, '-A PREROUTING -s 192.0.2.7/32 -j DROP'];
  const engine = '-A PREROUTING -d 10.0.1.9/32 ! -i sw1 -j DROP';
  assert.deepEqual(planRawTable(routes, [admin, engine]), [`-I PREROUTING 2 ${rule}`]);
  assert.deepEqual(planRawTable(routes, [own, engine]), []);
  assert.deepEqual(planRawTable(routes, [engine, own]), [`-D PREROUTING ${rule}`, `-I PREROUTING 1 ${rule}`]);
  assert.deepEqual(planRawTable(alone, [own, engine]), [`-D PREROUTING ${rule}`]);
  assert.equal(concernsRawTable(alone, planIptables(routes, [])), true);
  assert.equal(concernsRawTable(alone, planIptables(alone, [])), false);
});
