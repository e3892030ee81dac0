/** The names that lead to the router. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type QueryClient, recordTypes, resolveName } from '../../../src/dns/resolve.ts';
import { NameTable } from '../../../src/dns/table.ts';
import type { AssignedNetwork } from '../../../src/model/session/messages.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';

const [own, shared, far] = [
  network('own', 1),
  network('shared', 2),
  network('far', 3, { portNodes: ['192.0.2.9'] }),
];
const table = new NameTable();
table.update(
  routing({
    networks: [own, shared, far],
    services: [
      service('edge_swarmd-router', {
        stack: 'edge',
        mode: 'dnsrr',
        selector: { networks: [], ports: [], isRouter: true },
        networkNames: [{ networkId: shared.id, names: ['traefik', 'id.corp.test'], joinedAt: 1 }],
      }),
      service('lb'),
    ],
    endpoints: [endpoint('lb', 1, { on: [[own, '10.0.1.7', ['marathon-lb-internal.marathon.mesos']]] })],
  }),
);

function taskOn(...networks: AssignedNetwork[]): QueryClient {
  const networkIds = networks.map(({ id }) => id);
  return {
    kind: 'container',
    networkId: networkIds[0] ?? '',
    address: '',
    client: { networkIds, stack: 'app' },
  };
}

function lookUp(client: QueryClient, name: string, type: number = recordTypes.A, names = table): string {
  const found = resolveName(names, client, { name, type }, seededRandom(1));
  return found.kind === 'answer'
    ? found.records.map((one) => ('address' in one ? one.address : one.type)).join()
    : found.kind;
}

test("the router's own names lead to the gateway of the task's network", () => {
  for (const name of [
    'Router.swarmd.internal.',
    'marathon-lb.marathon.mesos',
    'marathon-lb.marathon.l4lb.thisdcos.directory',
  ])
    assert.equal(lookUp(taskOn(own, shared), name), '10.0.1.2');
  assert.equal(lookUp(taskOn(own), 'router.swarmd.internal', recordTypes.AAAA), '');
  assert.equal(lookUp(taskOn(own), 'marathon-lb-internal.marathon.mesos'), '10.0.1.7');
});

test("on a node without published ports, marathon-lb's names lead to those that have them", () => {
  assert.equal(lookUp(taskOn(far), 'marathon-lb.marathon.mesos'), '192.0.2.9');
  assert.equal(lookUp(taskOn(far), 'router.swarmd.internal'), '10.0.3.2');
});

test('an alias leads to the gateway of its network, for the tasks on it, and hides only addresses', () => {
  const TXT = 16;
  for (const name of ['traefik', 'id.corp.test', 'tasks.traefik'])
    assert.equal(lookUp(taskOn(own, shared), name), '10.0.2.2');
  assert.equal(lookUp(taskOn(shared), 'id.corp.test', TXT), 'forward');
  assert.equal(lookUp(taskOn(own), 'id.corp.test'), 'forward');
  assert.equal(lookUp({ kind: 'host' }, 'id.corp.test'), 'forward');
});

test("a stack's host name hides the alias of another stack, but not its own alias", () => {
  const namesOn = (...networks: AssignedNetwork[]) =>
    networks.map(({ id }) => ({ networkId: id, names: ['git.corp.test'], joinedAt: 1 }));
  const selector = { networks: [], ports: [], isRouter: true };
  const alias = (stack: string, networkNames) =>
    service(`${stack}_router`, { stack, mode: 'dnsrr', selector, networkNames });
  const git = service('app_git', { stack: 'app', networkNames: namesOn(own, shared) });
  const on = [
    [own, '10.0.1.7'],
    [shared, '10.0.2.7'],
  ];
  const endpoints = [{ ...endpoint('app_git', 1, { on }), names: ['git.corp.test'] }];
  const foundBeside = (...aliases): string[] => {
    const names = new NameTable();
    names.update(routing({ networks: [own, shared], services: [git, ...aliases], endpoints }));
    return lookUp(taskOn(own, shared), 'git.corp.test', recordTypes.A, names).split(',').sort();
  };
  const ofEdge = alias('edge', namesOn(shared));
  assert.deepEqual(foundBeside(ofEdge), ['10.0.1.7', '10.0.2.7']);
  assert.deepEqual(foundBeside(ofEdge, alias('app', namesOn(own, shared))), ['10.0.1.2', '10.0.2.2']);
});
