import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { type QueryClient, recordTypes, resolveName, type Resolution } from '../../../src/dns/resolve.ts';
import { canonicalAddress } from '../../../src/dns/record-names.ts';
import { NameTable } from '../../../src/dns/table.ts';
import type { RoutingState } from '../../../src/worker/types.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';

const front = network('front', 4097);
const back = network('back', 4098);
const ingress = network('ingress', 4096, { ingress: true });
const HOST: QueryClient = { kind: 'host' };

function container(
  networkId: string,
  address = '10.9.9.9',
  networkIds: readonly string[] | null = null,
): QueryClient {
  return {
    kind: 'container',
    networkId,
    address,
    client: networkIds === null ? null : { networkIds, stack: '' },
  };
}

function namesOf(state: RoutingState): NameTable {
  const table = new NameTable();
  table.update(state);
  return table;
}

function ask(
  state: RoutingState,
  asker: QueryClient,
  name: string,
  type: number = recordTypes.A,
): Resolution {
  return resolveName(namesOf(state), asker, { name, type }, seededRandom(1));
}

/** Sorted addresses, or the kind of the answer. */
function addresses(state: RoutingState, asker: QueryClient, name: string): string | string[] {
  const resolution = ask(state, asker, name);
  if (resolution.kind !== 'answer') return resolution.kind;
  return resolution.records.flatMap((record) => ('address' in record ? [record.address] : [])).toSorted();
}

const voting = routing({
  networks: [front, back, ingress],
  services: [
    service('vote_web', { stack: 'vote', tcp: [[8080, 80]] }),
    service('vote_db', { stack: 'vote' }),
    service('lone'),
    service('sleeper'),
  ],
  endpoints: [
    endpoint('vote_web', 1, {
      on: [
        [front, '10.16.1.5', ['web']],
        [ingress, '10.16.0.5'],
      ],
    }),
    endpoint('vote_web', 2, {
      nodeId: 'node-b',
      on: [
        [front, '10.16.1.6', ['web']],
        [ingress, '10.16.0.6'],
      ],
    }),
    endpoint('vote_db', 1, { on: [[back, '10.16.2.5', ['db', 'postgres']]] }),
    endpoint('lone', 1, { nodeAddress: '192.0.2.7' }),
  ],
});

test('a service answers under its names, aliases and tasks. names', () => {
  const asker = container(front.id);
  for (const name of ['web', 'vote_web', 'tasks.web', 'tasks.vote_web', 'WEB.', 'Tasks.Web']) {
    assert.deepEqual(addresses(voting, asker, name), ['10.16.1.5', '10.16.1.6'], name);
  }
  assert.deepEqual(addresses(voting, asker, 'web.2'), ['10.16.1.6']);
  assert.deepEqual(addresses(voting, asker, 'vote_web.1'), ['10.16.1.5']);
  assert.deepEqual(addresses(voting, container(back.id), 'postgres'), ['10.16.2.5']);
});

test('names of other networks are not answered: they may exist outside the cluster', () => {
  assert.equal(addresses(voting, container(front.id), 'vote_db'), 'forward');
  assert.equal(addresses(voting, container(front.id), 'db'), 'forward');
  assert.equal(addresses(voting, container(back.id), 'tasks.web'), 'forward');
  assert.equal(addresses(voting, container(front.id), 'web.3'), 'unknown-name', 'no such slot');
  assert.equal(addresses(voting, container(ingress.id), 'vote_web'), 'forward');
});

test('a task on several networks sees the names of all, whichever gateway it asks', () => {
  const byEndpoint = routing({
    networks: [front, back],
    services: [...voting.services.values(), service('both')],
    endpoints: [
      ...voting.endpoints.values(),
      endpoint('both', 1, {
        on: [
          [front, '10.16.1.9'],
          [back, '10.16.2.9'],
        ],
      }),
    ],
  });
  assert.deepEqual(addresses(byEndpoint, container(front.id, '10.16.1.9'), 'db'), ['10.16.2.5']);
  // A task without an endpoint record yet: the node knows its networks.
  const starting = container(front.id, '10.16.1.77', [front.id, back.id]);
  assert.deepEqual(addresses(voting, starting, 'db'), ['10.16.2.5']);
});

test('a task outside every network answers the address of its node, to all', () => {
  assert.deepEqual(addresses(voting, container(front.id), 'lone'), ['192.0.2.7']);
  assert.deepEqual(addresses(voting, container(back.id), 'tasks.lone'), ['192.0.2.7']);
  assert.deepEqual(addresses(voting, HOST, 'lone'), ['192.0.2.7']);
});

test('the host sees all services, and aliases that only one service has', () => {
  assert.deepEqual(addresses(voting, HOST, 'vote_web'), ['10.16.1.5', '10.16.1.6']);
  assert.deepEqual(addresses(voting, HOST, 'db'), ['10.16.2.5']);
  assert.equal(addresses(voting, HOST, 'tasks.example.com'), 'forward');
  const twice = routing({
    networks: [front],
    services: [service('a_web', { stack: 'a' }), service('b_web', { stack: 'b' })],
    endpoints: [
      endpoint('a_web', 1, { on: [[front, '10.16.1.1', ['web']]] }),
      endpoint('b_web', 1, { on: [[front, '10.16.1.3', ['web']]] }),
    ],
  });
  assert.equal(addresses(twice, HOST, 'web'), 'unknown-name');
  assert.deepEqual(addresses(twice, HOST, 'a_web'), ['10.16.1.1']);
  assert.deepEqual(addresses(twice, container(front.id), 'web'), ['10.16.1.1', '10.16.1.3']);
});

test('a service without tasks exists; names that are not ours are forwarded', () => {
  assert.deepEqual(addresses(voting, container(front.id), 'sleeper'), []);
  assert.deepEqual(addresses(voting, container(front.id), 'tasks.sleeper'), []);
  for (const name of [
    'tasks.nobody',
    'tasks.example.com',
    'tasks.web.example.com',
    'example.com',
    'lone.example.com',
    'lone.com',
    'nobody',
    '_ldap._tcp.example.com',
    '',
  ]) {
    assert.equal(addresses(voting, container(front.id), name), 'forward', name);
  }
});

test('AAAA and other types of a known name are empty, not unknown', () => {
  for (const type of [recordTypes.AAAA, 16, 15]) {
    assert.deepEqual(ask(voting, container(front.id), 'web', type), {
      kind: 'answer',
      records: [],
      extra: [],
    });
  }
});

test('PTR names the task; an address of ours without a task is unknown; others are forwarded', () => {
  const pointer = (asker: QueryClient, name: string): Resolution => ask(voting, asker, name, recordTypes.PTR);
  const found = pointer(container(front.id), '6.1.16.10.in-addr.arpa');
  assert.deepEqual(found.kind === 'answer' && found.records, [
    { type: 'PTR', name: '6.1.16.10.in-addr.arpa', target: 'vote_web.2.task-vote_web-2.front' },
  ]);
  assert.equal(pointer(container(front.id), '99.1.16.10.in-addr.arpa').kind, 'unknown-name');
  assert.equal(pointer(container(front.id), '1.2.0.192.in-addr.arpa').kind, 'forward');
});

test('SRV gives the port of each task and its address along', () => {
  const named = {
    name: 'http',
    protocol: 'tcp',
    targetPort: 80,
    publishedPort: 8080,
    publishMode: 'ingress',
  } as const;
  const state = routing({
    networks: [front],
    services: [service('web', { ports: [named] }), service('proc', { tcp: [[8081, 90]] })],
    endpoints: [
      endpoint('web', 1, { on: [[front, '10.16.1.5']] }),
      endpoint('proc', 1, {
        nodeAddress: '192.0.2.7',
        ports: [{ protocol: 'tcp', targetPort: 90, hostPort: 31_000 }],
      }),
    ],
  });
  for (const name of ['_http._tcp.web', '_80._tcp.web']) {
    const found = ask(state, container(front.id), name, recordTypes.SRV);
    assert.deepEqual(found, {
      kind: 'answer',
      records: [{ type: 'SRV', name, target: 'web.1.task', port: 80 }],
      extra: [{ type: 'A', name: 'web.1.task', address: '10.16.1.5' }],
    });
  }
  const mapped = ask(state, container(front.id), '_90._tcp.proc', recordTypes.SRV);
  assert.equal(
    mapped.kind === 'answer' && mapped.records[0]?.type === 'SRV' && mapped.records[0].port,
    31_000,
  );
  assert.equal(ask(state, container(front.id), '_http._udp.web', recordTypes.SRV).kind, 'unknown-name');
});

test('the target of every SRV record fits into a URL, and leads to its task alone', () => {
  const state = routing({
    networks: [front],
    services: ['web', 'php7.4'].map((name) => service(name, { tcp: [[8080, 80]] })),
    endpoints: [
      endpoint('web', 1, { on: [[front, '10.16.1.5']] }),
      endpoint('web', 2, { on: [[front, '10.16.1.6']] }),
      { ...endpoint('php7.4', 1, { on: [[front, '10.16.1.7']] }), slot: 0, nodeId: '1'.repeat(25) },
    ],
  });
  const client = container(front.id);
  for (const base of ['web', 'tasks.web', 'web.2', `web.${front.name}`, 'php7.4']) {
    const found = ask(state, client, `_80._tcp.${base}`, recordTypes.SRV);
    assert.ok(found.kind === 'answer' && found.extra.length > 0, base);
    for (const record of found.extra) {
      assert.equal(URL.parse(`http://${record.name}:80/`)?.hostname, record.name);
      const resolved = ask(state, client, record.name, recordTypes.A);
      assert.deepEqual(resolved, { kind: 'answer', records: [record], extra: [] });
    }
  }
  assert.equal(ask(state, client, 'web.3.task', recordTypes.A).kind, 'unknown-name');
  assert.equal(ask(state, client, 'other.1.task', recordTypes.A).kind, 'forward');
});

test('a task of a global service is named by its node', () => {
  const state = routing({
    networks: [front],
    services: [service('agent')],
    endpoints: [endpoint('agent', 0, { nodeId: 'abcdefghijklmnopqrstuvwxy', on: [[front, '10.16.1.5']] })],
  });
  assert.deepEqual(addresses(state, container(front.id), 'agent.abcdefghijklmnopqrstuvwxy'), ['10.16.1.5']);
  assert.equal(addresses(state, container(front.id), 'agent.0123456789012345678901234'), 'unknown-name');
});

test('answers come in every order', () => {
  const table = namesOf(voting);
  const random = seededRandom(7);
  const first = new Set<string>();
  for (let i = 0; i < 50; i++) {
    const found = resolveName(table, container(front.id), { name: 'web', type: recordTypes.A }, random);
    if (found.kind === 'answer' && found.records[0]?.type === 'A') first.add(found.records[0].address);
  }
  assert.deepEqual([...first].toSorted(), ['10.16.1.5', '10.16.1.6']);
});

test('property: a name has exactly the addresses of its endpoints', async () => {
  await fc.assert(
    fc.property(fc.uniqueArray(fc.integer({ min: 3, max: 250 }), { maxLength: 20 }), (hosts) => {
      const state = routing({
        networks: [front],
        services: [service('web')],
        endpoints: hosts.map((host, index) =>
          endpoint('web', index + 1, { on: [[front, `10.16.1.${host}`]] }),
        ),
      });
      const wanted = hosts.map((host) => `10.16.1.${host}`).toSorted();
      assert.deepEqual(addresses(state, container(front.id), 'web'), wanted);
    }),
  );
});

test('property: any name gets an answer', async () => {
  await fc.assert(
    fc.property(fc.string({ maxLength: 80 }), fc.nat({ max: 70_000 }), (name, type) => {
      const { kind } = ask(voting, container(front.id), name, type);
      assert.ok(kind === 'answer' || kind === 'unknown-name' || kind === 'forward');
    }),
  );
});

test('a service with a virtual IP resolves to it; tasks. names, SRV and PTR resolve to the tasks', () => {
  const dual = network('dual', 4099, { subnet6: 'fd00:1::/64' });
  const web = service('s_web', {
    stack: 's',
    tcp: [[8080, 80]],
    virtualIps: [{ networkId: dual.id, address: '10.16.3.4/24', address6: 'fd00:1::4/64' }],
  });
  const task = endpoint('s_web', 1, { on: [[dual, '10.16.3.9', ['www']]] });
  const [attachment] = task.networks;
  assert.ok(attachment !== undefined);
  const state = routing({
    networks: [dual],
    services: [web, service('idle', { virtualIps: [{ networkId: dual.id, address: '10.16.3.5/24' }] })],
    endpoints: [
      { ...task, networks: [{ ...attachment, address6: 'fd00:1::9/64' }] },
      endpoint('s_web', 2, { on: [[dual, '10.16.3.10', ['www']]] }),
    ],
  });
  const asker = container(dual.id);
  const texts = (name: string, type: number): string[] => {
    const found = ask(state, asker, name, type);
    assert.ok(found.kind === 'answer', `${name}: ${found.kind}`);
    return found.records.map((record) => ('address' in record ? record.address : record.target)).toSorted();
  };
  for (const name of ['web', 's_web', 'www']) {
    assert.deepEqual(texts(name, recordTypes.A), ['10.16.3.4'], name);
    assert.deepEqual(texts(name, recordTypes.AAAA), ['fd00:1::4'], name);
  }
  assert.deepEqual(texts('idle', recordTypes.A), ['10.16.3.5']);
  assert.deepEqual(texts('tasks.web', recordTypes.A), ['10.16.3.10', '10.16.3.9']);
  assert.deepEqual(texts('tasks.www', recordTypes.AAAA), ['fd00:1::9']);
  assert.deepEqual(texts('_80._tcp.web', recordTypes.SRV), ['web.1.task', 'web.2.task']);
  assert.deepEqual(texts('4.3.16.10.in-addr.arpa', recordTypes.PTR), ['s_web']);
  const nibbles = (last: string): string => `${last}.${'0.'.repeat(23)}1.0.0.0.0.0.d.f.ip6.arpa`;
  assert.deepEqual(texts(nibbles('9'), recordTypes.PTR), ['s_web.1.task-s_web-1.dual']);
  assert.equal(ask(state, asker, nibbles('8'), recordTypes.PTR).kind, 'unknown-name');
  assert.equal(ask(state, asker, '1.ip6.arpa', recordTypes.PTR).kind, 'forward');
});

test('on a network shared by stacks, the client’s own stack takes precedence', () => {
  const state = routing({
    networks: [front],
    services: [
      service('a_web', { stack: 'a' }),
      service('b_web', { stack: 'b' }),
      service('b_job', { stack: 'b' }),
    ],
    endpoints: [
      endpoint('a_web', 1, { on: [[front, '10.16.1.1']] }),
      endpoint('b_web', 1, { on: [[front, '10.16.1.2']] }),
      endpoint('b_job', 1, { on: [[front, '10.16.1.3']] }),
    ],
  });
  assert.deepEqual(addresses(state, container(front.id, '10.16.1.3'), 'web'), ['10.16.1.2']);
  assert.deepEqual(addresses(state, container(front.id, '10.16.1.1'), 'tasks.web'), ['10.16.1.1']);
  assert.deepEqual(addresses(state, container(front.id, '10.16.1.1'), 'job'), ['10.16.1.3']);
  assert.deepEqual(addresses(state, container(front.id, '10.16.1.99'), 'web'), ['10.16.1.1', '10.16.1.2']);
});

test('an alias resolves to the virtual IP of its own service, even if that service’s name is ambiguous', () => {
  const state = routing({
    networks: [front],
    services: [
      service('web', { virtualIps: [{ networkId: front.id, address: '10.16.1.200/24' }] }),
      service('s_web', { stack: 's', virtualIps: [{ networkId: front.id, address: '10.16.1.201/24' }] }),
    ],
    endpoints: [endpoint('web', 1, { on: [[front, '10.16.1.1', ['www']]] })],
  });
  assert.deepEqual(addresses(state, container(front.id), 'www'), ['10.16.1.200']);
});

test('addresses are canonicalised', () => {
  assert.equal(canonicalAddress('10.0.0.1/24'), '10.0.0.1');
  assert.equal(canonicalAddress('FD00:0:0::1/64'), 'fd00::1');
  for (const text of ['', '10.0.0', 'a.b.c.d', '1.2.3.4.5', '1..2.3'])
    assert.equal(canonicalAddress(text), '');
});
