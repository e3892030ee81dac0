import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { IngressTable } from '../../../src/ingress/table.ts';
import type { ServiceId } from '../../../src/model/ids.ts';
import type { EndpointRecord } from '../../../src/model/session/messages.ts';
import { desiredNetworks, isForwarded, planForwarding } from '../../../src/network/plan/networks.ts';
import type { FdbEntry } from '../../../src/network/plan/operations.ts';
import { planPolicies } from '../../../src/network/plan/policy.ts';
import { removedBackends, RulePlanner } from '../../../src/network/plan/rule-planner.ts';
import { FLOOD_MAC } from '../../../src/network/plan/types.ts';
import type { RoutingState } from '../../../src/worker/types.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';

const peerList = [['192.0.2.2', '10.16.0.3/24']] as const;
const dual = { subnet6: 'fd00:1::/64', gateway6: 'fd00:1::2/64' };
const app = network('app', 4097, { peerList, ...dual });
const ingress = network('ingress', 4096, { ingress: true, peerList });
const overlay = {
  nodeId: 'node-a',
  address: '192.0.2.1',
  pathMtu: 1_500,
  encrypts: true,
  vxlanPort: 4_790,
  overlay: true,
};
const NAMES = ['web', 'db', 'q'];
const target = { protocol: 'tcp', port: 80, target: 8_000, ingress: true } as const;
const selectedBy = [{ serviceId: 'svc-all' as ServiceId, targets: [target] }];

/** Each task in several versions. Those of one slot may share their addresses. */
const tasks = NAMES.flatMap((name, owner) =>
  [1, 2].flatMap((slot) =>
    [10 * owner + slot, slot].flatMap((host): EndpointRecord[] => {
      const on = [
        [app, `10.16.1.${host}`],
        [ingress, `10.16.0.${host}`],
      ] as const;
      const there = endpoint(name, slot, { on, nodeId: 'peer-0', nodeAddress: '192.0.2.2' });
      const ports = [{ protocol: 'tcp', targetPort: 80, hostPort: 30_000 + host } as const];
      return [
        endpoint(name, slot, { on }),
        there,
        { ...there, selectedBy },
        endpoint(name, slot, { on: [[app, '']], ports }),
      ];
    }),
  ),
);

/** Each service in several versions. Some claim the same port. */
const services = [...NAMES, 'all'].flatMap((name, index) => {
  const virtualIps = [
    { networkId: app.id, address: `10.16.1.${250 + index}/24`, address6: `fd00:1::f${index}/64` },
  ];
  const base = { virtualIps, ...(name === 'all' && { selector: { ports: [], networks: [] } }) };
  const networkPolicy = { ingress: [{ peers: [{ service: 'db' }, { service: 'all' }] }] };
  return [
    service(name, { ...base, tcp: [[8_080 + index, 80]] }),
    service(name, { ...base, tcp: [[8_080, 80]], sessionAffinity: 'client-ip' }),
    service(name, { ...base, mode: 'dnsrr', networkPolicy }),
  ];
});
const members = new Map(
  tasks.map((task) => [task, { ...task, service: task.serviceId.slice('svc-'.length) }]),
);
const otherPeer = network('', 0, { peerList: [['192.0.2.2', '10.16.0.9/24']] }).peers;
const secret = { ...app, encrypted: true as const };

const step = fc.oneof(
  { weight: 3, arbitrary: fc.record({ task: fc.constantFrom(...tasks), isGone: fc.boolean() }) },
  { weight: 2, arbitrary: fc.record({ service: fc.constantFrom(...services), isGone: fc.boolean() }) },
  fc.record({
    networks: fc.constantFrom(
      [app, ingress],
      [app],
      [ingress],
      [{ ...app, peers: [] }, ingress],
      [app, { ...ingress, peers: [] }],
      [app, { ...ingress, peers: otherPeer }],
      [secret, ingress],
      [{ ...secret, peers: [] }, ingress],
    ),
  }),
  fc.record({
    foreignPorts: fc.subarray(['tcp/8080', 'tcp/8081']),
    loopback: fc.boolean(),
    bridgeNetfilter: fc.boolean(),
  }),
);

/** States that each differ from the last in a few records or settings. */
const histories = fc
  .tuple(
    fc.subarray(tasks),
    fc.subarray(services),
    fc.array(fc.array(step, { minLength: 1, maxLength: 3 }), { minLength: 2, maxLength: 8 }),
  )
  .map(([firstTasks, firstServices, batches]) => {
    let state = routing({ networks: [app, ingress], services: firstServices, endpoints: firstTasks });
    let host = { foreignPorts: [] as string[], loopback: false, bridgeNetfilter: true };
    const put = <Value>(table: ReadonlyMap<string, Value>, id: string, value: Value, isGone: boolean) =>
      new Map([...[...table].filter(([key]) => key !== id), ...(isGone ? [] : [[id, value] as const])]);
    return batches.map((batch) => {
      for (const one of batch) {
        if ('task' in one)
          state = { ...state, endpoints: put(state.endpoints, one.task.taskId, one.task, one.isGone) };
        else if ('service' in one)
          state = { ...state, services: put(state.services, one.service.id, one.service, one.isGone) };
        else if ('networks' in one) state = { ...state, networks: routing(one).networks };
        else host = one;
      }
      const features = {
        bridgeNetfilter: host.bridgeNetfilter,
        policyRouting: true,
        conntrackTimeouts: true,
      };
      const own = Array.from(
        state.endpoints,
        ([id, task]) => [id, members.get(task) ?? assert.fail()] as const,
      );
      return {
        state: { ...state, members: new Map(own) },
        settings: { ...overlay, features, loopback: host.loopback, foreignPorts: new Set(host.foreignPorts) },
      };
    });
  });

test('property: a plan that follows changes equals the plan from scratch', async () => {
  await fc.assert(
    fc.property(histories, (history) => {
      const planner = new RulePlanner();
      const plans = history.map(({ state, settings }) =>
        planner.plan(state, settings, planPolicies(state, 'node-a')),
      );
      for (const [index, { state, settings }] of history.entries()) {
        const [copy, plan = assert.fail(), before = plan] = [
          structuredClone(state),
          plans[index],
          plans[index - 1],
        ];
        assert.deepEqual(plan, new RulePlanner().plan(copy, settings, planPolicies(copy, 'node-a')));
        const lost = [...before.backends].filter(([key]) => !plan.backends.has(key));
        assert.deepEqual(removedBackends(before, plan), new Map(lost));
      }
    }),
  );
});

test("property: the proxy's table that follows changes equals the table from scratch", async () => {
  await fc.assert(
    fc.property(histories, (history) => {
      const table = new IngressTable(overlay);
      assert.deepEqual(
        history.map(({ state }) => table.update(state)),
        history.map(({ state }) => new IngressTable(overlay).update(structuredClone(state))),
      );
    }),
  );
});

const inputsOf = ({ networks, endpoints }: RoutingState) => ({ networks: [...networks.values()], endpoints });
/** A device has one entry for each MAC address but the flood address. */
const slotOf = ({ device, mac, peer }: FdbEntry): string =>
  `${device} ${mac} ${mac === FLOOD_MAC ? peer : ''}`;

function allEntries({ networks, endpoints }: RoutingState): Map<string, FdbEntry> {
  const entries = desiredNetworks(networks.values(), endpoints.values(), overlay).devices.flatMap(
    ({ name, forwarding }) => forwarding.map((entry): FdbEntry => ({ kind: 'fdb', device: name, ...entry })),
  );
  return new Map(entries.map((entry) => [slotOf(entry), entry]));
}

test('property: the changes of forwarding entries lead to the entries from scratch, and none is needless', async () => {
  await fc.assert(
    fc.property(histories, (history) => {
      for (const [index, { state }] of history.entries()) {
        const before = history[index - 1]?.state ?? state;
        const [kernel, desired] = [allEntries(before), allEntries(state)];
        for (const entry of [...kernel.values(), ...desired.values()])
          assert.equal(
            isForwarded(inputsOf(state), entry, overlay),
            desired.get(slotOf(entry))?.peer === entry.peer,
          );
        const steps = planForwarding(inputsOf(before), inputsOf(state), overlay);
        if (steps === null) {
          assert.notEqual(state.networks, before.networks);
          continue;
        }
        for (const operation of steps.flatMap((one) => (one.kind === 'kernel' ? one.operations : []))) {
          assert.ok('entry' in operation && operation.entry.kind === 'fdb');
          const { kind, entry } = operation;
          assert.equal(kernel.get(slotOf(entry))?.peer === entry.peer, kind === 'delete-entry');
          if (kind === 'delete-entry') kernel.delete(slotOf(entry));
          else kernel.set(slotOf(entry), entry);
        }
        assert.deepEqual(kernel, desired);
      }
    }),
  );
});
