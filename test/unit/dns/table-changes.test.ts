import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { NameTarget } from '../../../src/dns/record-names.ts';
import { type Names, type NameScope, NameTable } from '../../../src/dns/table.ts';
import type { EndpointRecord, ServiceRecord } from '../../../src/model/session/messages.ts';
import type { RoutingState } from '../../../src/worker/types.ts';
import { buildNames } from '../../support/name-table-model.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';

const front = network('front', 4097);
const back = network('back', 4098, { subnet6: 'fd00:2::/64' });
const ingress = network('ingress', 4096, { ingress: true });
const NETWORKS = [front, back, ingress];
const ALIASES = ['www', 'web', 'DB', 'web.1', 'tasks.www'];
const NAMES = ['web', 's_web', 't_web', 'db', 's_db'];
const NODES = ['192.0.2.1', '192.0.2.2'];
const TASKS = 6;

/** Service `index`; its virtual addresses are its own. */
const services = fc
  .record({
    index: fc.nat({ max: 2 }),
    name: fc.constantFrom(...NAMES, 'S_Web'),
    stack: fc.constantFrom('', 's', 't'),
    on: fc.subarray([front, back]),
    port: fc.constantFrom(80, 81),
  })
  .map(({ index, name, stack, on, port }): ServiceRecord => {
    const virtualIps = on.map((one) => ({
      networkId: one.id,
      address: `${one === front ? '10.16.1' : '10.16.2'}.${200 + index}/24`,
      ...(one === back ? { address6: `fd00:2:0::${200 + index}/64` } : {}),
      aliases: [],
    }));
    return { ...service(String(index), { stack, virtualIps, tcp: [[port, port]] }), name };
  });

/** Task `index`, which has the same addresses whatever it belongs to. */
const endpoints = fc
  .record({
    index: fc.nat({ max: TASKS - 1 }),
    owner: fc.nat({ max: 3 }),
    slot: fc.nat({ max: 2 }),
    node: fc.constantFrom(0, 1),
    on: fc.subarray(NETWORKS),
    aliases: fc.subarray(ALIASES),
    atNode: fc.boolean(),
  })
  .map(({ index, owner, slot, node, on, aliases, atNode }): EndpointRecord => {
    const nodeAddress = NODES[node] as string;
    const place = (one: (typeof NETWORKS)[number]): string =>
      atNode ? '' : `10.16.${one.vni & 255}.${index + 1}`;
    const record = endpoint(String(owner), slot, {
      nodeId: `node-${node}`,
      nodeAddress,
      on: on.map((one) => [one, place(one), one === ingress ? [] : aliases]),
    });
    return { ...record, taskId: `task-${index}` as EndpointRecord['taskId'] };
  });

/** The lookups after each step; `null` applies the next change without any. */
const steps = fc.array(
  fc.oneof(
    { weight: 4, arbitrary: endpoints.map((record) => ({ kind: 'put-endpoint', record }) as const) },
    { weight: 2, arbitrary: services.map((record) => ({ kind: 'put-service', record }) as const) },
    fc.nat({ max: TASKS - 1 }).map((index) => ({ kind: 'remove-endpoint', id: `task-${index}` }) as const),
    fc.nat({ max: 2 }).map((index) => ({ kind: 'remove-service', id: `svc-${index}` }) as const),
    fc.subarray(NETWORKS).map((networks) => ({ kind: 'networks', networks }) as const),
    fc.boolean().map((works) => ({ kind: 'virtual-addresses', works }) as const),
    fc.constant({ kind: 'ask' } as const),
  ),
  { minLength: 1, maxLength: 60, size: 'max' },
);

const BASES = [...new Set([...NAMES, ...ALIASES.map((alias) => alias.toLowerCase())])];
const ASKED = BASES.flatMap((base) => [base, `tasks.${base}`, `${base}.1`, `${base}.2`, `${base}.node-0`]);
const ADDRESSES = [
  ...NODES,
  ...Array.from({ length: TASKS }, (_, index) => [0, 1, 2].map((net) => `10.16.${net}.${index + 1}`)).flat(),
  ...Array.from({ length: 5 }, (_, index) => [`10.16.1.${200 + index}`, `fd00:2::${200 + index}`]).flat(),
];

/** All answers, in an order that does not depend on how they were found. */
function answers(names: Names): unknown {
  const targetText = ({ addresses, endpoint: task, ports, stack }: NameTarget): string =>
    JSON.stringify([addresses, task?.taskId, ports, stack]);
  const scopeAnswers = (scope: NameScope | undefined) => [
    ASKED.map((name) => [name, scope?.targets(name).map(targetText).toSorted()]),
    ADDRESSES.map((address) => [address, scope?.nameOf(address)]),
  ];
  return {
    host: scopeAnswers(names.host),
    networks: NETWORKS.map(({ id }) => scopeAnswers(names.scope(id))),
    states: ASKED.map((name) => [name, names.serviceState(name)]),
    askers: ADDRESSES.map((address) => [address, names.clientAt(address)]),
    subnets: names.subnets,
  };
}

test('property: incremental updates give the same names as building from the final state', async () => {
  await fc.assert(
    fc.property(steps, (all) => {
      const table = new NameTable();
      let state = routing({ networks: NETWORKS });
      let works = true;
      for (const step of [...all, { kind: 'ask' } as const]) {
        const next = { ...state, services: new Map(state.services), endpoints: new Map(state.endpoints) };
        if (step.kind === 'put-endpoint') next.endpoints.set(step.record.taskId, step.record);
        else if (step.kind === 'put-service') next.services.set(step.record.id, step.record);
        else if (step.kind === 'remove-endpoint') next.endpoints.delete(step.id);
        else if (step.kind === 'remove-service') next.services.delete(step.id);
        else if (step.kind === 'networks') next.networks = routing({ networks: step.networks }).networks;
        else if (step.kind === 'virtual-addresses') works = step.works;
        else {
          table.update(state, works);
          const without = [...state.services].map(([id, one]) => [id, { ...one, virtualIps: [] }] as const);
          const whole: RoutingState = works ? state : { ...state, services: new Map(without) };
          assert.deepEqual(answers(table), answers(buildNames(whole)));
        }
        state = next;
      }
    }),
    { numRuns: 300 },
  );
});
