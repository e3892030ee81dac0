/** The names of Services across stacks and namespaces. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { recordTypes, resolveName } from '../../../src/dns/resolve.ts';
import { NameTable } from '../../../src/dns/table.ts';
import type { ServiceOffer } from '../../../src/model/network/reach.ts';
import type { SelectorRecord } from '../../../src/model/network/selector-records.ts';
import type { AssignedNetwork, EndpointRecord, ServiceRecord } from '../../../src/model/session/messages.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';

const stack = (name: string, vni: number, ...patterns: string[]): AssignedNetwork =>
  network(name, vni, { reach: { stack: name, patterns } });
const [web, old, young] = [stack('web', 1, '*'), stack('old', 2, 'old'), stack('young', 3, '*')];
const [team, guest, compose] = [stack('team', 4, 'young'), stack('guest', 5, '*'), network('compose', 6)];
const secret = { ...stack('secret', 7, '*'), encrypted: true } as const;
const networks = [web, old, young, team, guest, compose, secret];
const DB = 'db.shop.svc.cluster.local';
const PORT = { name: 'sql', protocol: 'tcp', port: 5432 } as const;

/** Headless if `host` is 0. Those of earlier networks are older. */
function offered(
  on: AssignedNetwork,
  name: string,
  host: number,
  more: Partial<SelectorRecord & ServiceOffer> = {},
): ServiceRecord {
  const [short = '', namespace = ''] = name.split('.');
  const { onlyTo, creatorStacks, createdAt = on.vni, ...selector } = more;
  return service(`${on.name}_${short}-svc`, {
    stack: on.name,
    namespace,
    offer: { name, createdAt, ...(onlyTo && { onlyTo }), ...(creatorStacks && { creatorStacks }) },
    mode: host === 0 ? 'dnsrr' : 'vip',
    virtualIps: host === 0 ? [] : [{ networkId: on.id, address: `10.0.${on.vni}.${host}/24` }],
    selector: { networks: [{ networkId: on.id, aliases: [name, short] }], ports: [PORT], ...selector },
  });
}

function pod(on: AssignedNetwork, slot: number, by: ServiceRecord): EndpointRecord {
  const targets = [{ ...PORT, target: 5432 }];
  return {
    ...endpoint(`${on.name}_db`, slot, { on: [[on, `10.0.${on.vni}.${slot + 10}`, ['db']]] }),
    names: [`db-${slot}`],
    selectedBy: [{ serviceId: by.id, targets, hostname: `db-${slot}` }],
  };
}

function resolver(services: readonly ServiceRecord[], endpoints: readonly EndpointRecord[] = []) {
  const table = new NameTable();
  table.update(routing({ networks, services, endpoints }));
  return (from: AssignedNetwork, name: string, type: 'A' | 'SRV' = 'A', namespace = 'shop'): string => {
    const client = { networkIds: [from.id], stack: from.name, namespace };
    const asker = { kind: 'container', networkId: from.id, address: '', client } as const;
    const found = resolveName(table, asker, { name, type: recordTypes[type] }, seededRandom(1));
    if (found.kind !== 'answer') return found.kind;
    return found.records
      .map((one) => ('address' in one ? one.address : one.target))
      .sort()
      .join();
  };
}

test('a Service resolves in the stacks that reach its own, and only by its full name', () => {
  const lookUp = resolver([offered(young, DB, 100)]);
  assert.deepEqual(
    [web, team, old, compose, secret].map((from) => lookUp(from, DB)),
    ['10.0.3.100', '10.0.3.100', 'unknown-name', 'unknown-name', 'unknown-name'],
  );
  for (const name of ['db', 'db-svc', 'young_db-svc']) assert.equal(lookUp(web, name), 'forward', name);
});

test('of namesakes the own answers, or else the oldest that is reached', () => {
  const lookUp = resolver([offered(young, DB, 100), offered(old, DB, 100)]);
  assert.deepEqual(
    [web, young, team].map((from) => lookUp(from, DB)),
    ['10.0.2.100', '10.0.3.100', '10.0.3.100'],
  );
});

test('the pods of two headless namesakes are never mixed', () => {
  const [first, second] = [offered(old, DB, 0), offered(young, DB, 0)];
  const lookUp = resolver([first, second], [pod(old, 0, first), pod(old, 1, first), pod(young, 2, second)]);
  assert.equal(lookUp(web, DB), '10.0.2.10,10.0.2.11');
  assert.equal(lookUp(web, `db-1.${DB}`), '10.0.2.11');
  assert.equal(lookUp(web, `_sql._tcp.${DB}`, 'SRV'), `db-0.${DB},db-1.${DB}`);
  assert.equal(lookUp(web, `db-2.${DB}`), 'unknown-name');
  assert.equal(lookUp(young, `db-1.${DB}`), 'unknown-name');
  assert.equal(lookUp(web, 'db-1'), 'forward');
});

test('an external name leads across stacks, as far as the asker reaches', () => {
  const alias = 'sql.shop.svc.cluster.local';
  const lookUp = resolver([offered(old, DB, 100), offered(young, alias, 0, { externalName: DB })]);
  assert.equal(lookUp(web, alias), `10.0.2.100,${DB}`);
  assert.equal(lookUp(team, alias), 'unknown-name');
});

test("a Service in a namespace that is not its writer's serves only that writer's stacks, and yields", () => {
  const own = offered(guest, DB, 100, { onlyTo: ['guest', 'we*'], createdAt: 0 });
  assert.deepEqual(
    [web, young].map((from) => resolver([own])(from, DB)),
    ['10.0.5.100', 'unknown-name'],
  );
  assert.equal(resolver([own, offered(old, DB, 100)])(web, DB), '10.0.2.100');
});

test('a bare name stays in its namespace', () => {
  const db = offered(web, DB, 100);
  const workload = service('web_db', { stack: 'web', namespace: 'shop', mode: 'dnsrr' });
  const lookUp = resolver([db, workload], [pod(web, 1, db)]);
  const names = ['db', 'db-1', 'db-1.db', 'tasks.db', DB, 'web_db'];
  const from = (namespace: string): string[] => names.map((name) => lookUp(web, name, 'A', namespace));
  assert.deepEqual(from('shop'), [
    '10.0.1.100',
    '10.0.1.11',
    '10.0.1.11',
    '10.0.1.11',
    '10.0.1.100',
    '10.0.1.11',
  ]);
  assert.deepEqual(from('staging'), ['forward', 'forward', 'forward', 'forward', '10.0.1.100', '10.0.1.11']);
});

test("a deployer's older Service keeps the name in that deployer's stacks, and yields it in all others", () => {
  const first = offered(guest, DB, 100, { creatorStacks: ['guest', 'web'], createdAt: 0 });
  const lookUp = resolver([first, offered(old, DB, 100)]);
  assert.deepEqual([lookUp(web, DB), lookUp(young, DB)], ['10.0.5.100', '10.0.2.100']);
  assert.equal(resolver([first])(young, DB), '10.0.5.100');
});
