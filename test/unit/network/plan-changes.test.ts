import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import type { EndpointRecord } from '../../../src/model/session/messages.ts';
import { desiredNetworks, planForwarding } from '../../../src/network/plan/networks.ts';
import { removedBackends, planRules, type RulePlan } from '../../../src/network/plan/services.ts';
import { groupTasks, type TaskGroups } from '../../../src/network/plan/endpoints.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';

const peerList = [['192.0.2.2', '10.16.0.3/24']] as const;
const dual = { subnet6: 'fd00:1::/64', gateway6: 'fd00:1::2/64' };
const app = network('app', 4097, { peerList, ...dual });
const ingress = network('ingress', 4096, { ingress: true, peerList });
const overlay = {
  nodeId: 'node-a',
  address: '192.0.2.1',
  pathMtu: 1_500,
  encrypts: false,
  vxlanPort: 4_790,
  overlay: true,
};
const features = { bridgeNetfilter: true, policyRouting: true, conntrackTimeouts: true };
const NAMES = ['web', 'db', 'q'];
/** Each task in two versions: here, and on the other node. */
const records = NAMES.flatMap((name, owner) =>
  [1, 2, 3].flatMap((slot) => {
    const host = 10 * owner + slot;
    const on = [
      [app, `10.16.1.${host}`],
      [ingress, `10.16.0.${host}`],
    ] as const;
    const there = { nodeId: 'peer-0', nodeAddress: '192.0.2.2' };
    return [endpoint(name, slot, { on }), endpoint(name, slot, { on, ...there })];
  }),
);

const states = fc
  .record({
    tasks: fc.uniqueArray(fc.constantFrom(...records), { selector: ({ taskId }) => taskId }),
    sticky: fc.boolean(),
    networks: fc.constantFrom([app, ingress], [app], [ingress], [{ ...app, peers: [] }, ingress]),
    bridgeNetfilter: fc.boolean(),
  })
  .map(({ tasks, sticky, networks, bridgeNetfilter }) => ({
    routing: routing({
      networks,
      services: NAMES.map((name, index) =>
        service(name, {
          tcp: [[8080 + index, 80]],
          virtualIps: [{ networkId: app.id, address: `10.16.1.${250 + index}/24` }],
          ...(sticky ? { sessionAffinity: 'client-ip' as const } : {}),
        }),
      ),
      endpoints: tasks,
    }),
    settings: { ...overlay, features: { ...features, bridgeNetfilter } },
  }));

const addresses = ({ backends: targets }: RulePlan): ReadonlySet<string> =>
  new Set([...targets].flat().map(({ address }) => address));

test('property: memoised rule plans equal plans computed from scratch', () => {
  fc.assert(
    fc.property(fc.array(states, { minLength: 2, maxLength: 6 }), (all) => {
      let groups: TaskGroups = new Map();
      let before: RulePlan | null = null;
      for (const { routing: state, settings } of all) {
        groups = groupTasks(state.endpoints.values(), groups);
        const plan = planRules(state, settings, groups);
        const anew = planRules(structuredClone(state), settings);
        assert.deepEqual(plan.tables, anew.tables);
        assert.deepEqual(plan.routes, anew.routes);
        assert.deepEqual(addresses(plan), addresses(anew));
        if (before !== null) {
          const lost = [...removedBackends(before, plan).keys()].toSorted();
          assert.deepEqual(lost, [...addresses(before).difference(addresses(plan))].toSorted());
        }
        before = plan;
      }
    }),
  );
});

test('property: forwarding follows tasks the same whether records are known or new', () => {
  const tasks = fc.uniqueArray(fc.constantFrom(...records), { selector: ({ taskId }) => taskId });
  fc.assert(
    fc.property(tasks, tasks, (one, two) => {
      const desired = (endpoints: readonly EndpointRecord[]) =>
        desiredNetworks([app, ingress], endpoints, overlay);
      const anew = planForwarding(desired(structuredClone(one)), desired(structuredClone(two)));
      assert.deepEqual(planForwarding(desired(one), desired(two)), anew);
    }),
  );
});
