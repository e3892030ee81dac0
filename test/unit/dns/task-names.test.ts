/** The names that Docker's Swarm mode answers for single tasks and attached containers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { recordTypes, resolveName } from '../../../src/dns/resolve.ts';
import { type KnownClient, NameTable } from '../../../src/dns/table.ts';
import type { NetworkId, NodeId } from '../../../src/model/ids.ts';
import { withPeers } from '../../../src/model/network/peers.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';
import { dnsClients } from '../../../src/network/plan/resolvers.ts';

const own = network('My.App', 4097, {
  id: 'abcdefgh1234' as NetworkId,
  containers: [{ container: 'aaaaaaaaaaaa1111', address: '10.16.1.20/24', names: ['x'.repeat(70)] }],
});
const back = network('back', 4098);
const peer = (nodeId: string, last: number, names: readonly string[]) => ({
  nodeId: nodeId as NodeId,
  address: `192.0.2.${last}`,
  attachments: [{ networkId: own.id, address: `10.16.1.${last + 200}/24` }],
  containers: [{ networkId: own.id, container: `${last}`.repeat(8), address: `10.16.1.${last}/24`, names }],
});
const app = withPeers(
  own,
  [peer('up', 21, ['Solo', 'tool']), { ...peer('down', 22, ['lost']), down: true }],
  'self',
);
const table = new NameTable();
table.update(
  routing({
    networks: [app, back],
    services: [
      service('web', { virtualIps: [{ networkId: app.id, address: '10.16.1.100/24' }] }),
      service('db'),
    ],
    endpoints: [
      {
        ...endpoint('web', 1, { on: [[app, '10.16.1.5', ['example.com']]] }),
        names: ['Peer-1', 'twin', '0123456789ab'],
      },
      { ...endpoint('web', 2, { on: [[app, '10.16.1.6']] }), names: ['web', 'twin'] },
      { ...endpoint('db', 1, { on: [[back, '10.16.2.5']] }), names: ['primary'] },
    ],
  }),
);

function lookUp(name: string, type: number = recordTypes.A, client: KnownClient | null = null): string {
  const asker = { kind: 'container', networkId: app.id, address: '10.16.1.9', client } as const;
  const found = resolveName(table, asker, { name, type }, seededRandom(1));
  if (found.kind !== 'answer') return found.kind;
  return found.records
    .map((record) => ('address' in record ? record.address : record.target))
    .toSorted()
    .join();
}

test('every name is answered alone and qualified by its network', () => {
  const expected = {
    web: '10.16.1.100',
    'example.com': '10.16.1.100',
    'tasks.web': '10.16.1.5,10.16.1.6',
    'web.1.task-web-1': '10.16.1.5',
    'peer-1': '10.16.1.5',
    '0123456789ab': '10.16.1.5',
    twin: '10.16.1.5,10.16.1.6',
    solo: '10.16.1.21',
    tool: '10.16.1.21',
    '212121212121': '10.16.1.21',
    aaaaaaaaaaaa: '10.16.1.20',
  };
  for (const [name, addresses] of Object.entries(expected)) {
    assert.equal(lookUp(name), addresses, name);
    assert.equal(lookUp(`${name}.my.app`), addresses, name);
  }
  assert.equal(lookUp('web.1.task-web-1.sw-My.App-abcdefgh'), '10.16.1.5');
});

test('names on other networks, of lost nodes and with wrong parts are forwarded', () => {
  for (const name of [
    'primary',
    'primary.back',
    'web.back',
    'db.1.task-db-1',
    'web.2.task-web-1',
    'lost',
    'my.app',
    '@10.16.1.21',
  ])
    assert.equal(lookUp(name), 'forward', name);
});

test('a PTR record names the task or container with its network, unless DNS cannot hold the name', () => {
  const reverse = (last: number): string => lookUp(`${last}.1.16.10.in-addr.arpa`, recordTypes.PTR);
  assert.equal(reverse(5), 'web.1.task-web-1.my.app');
  assert.equal(reverse(21), 'solo.my.app');
  assert.equal(reverse(20), 'unknown-name');
});

test('an alias that is a real domain hides only its addresses and mail servers', () => {
  const TXT = 16;
  assert.equal(lookUp('example.com', TXT), 'forward');
  assert.equal(lookUp('_imap._tcp.example.com', recordTypes.SRV), 'forward');
  assert.equal(lookUp('example.com', recordTypes.AAAA), '');
  assert.equal(lookUp('example.com', recordTypes.MX), '');
});

test('a link leads to a service or to a container of another node, for its own container only', () => {
  const containers = [
    { container: 'c1', address: '10.16.1.9/24', options: { links: ['Solo:Far', 'web:site'] } },
  ];
  const [client = null] = dnsClients([], new Map([[app.id, { ...app, containers }]]), []);
  assert.deepEqual(
    ['far', 'site'].map((name) => lookUp(name, recordTypes.A, client)),
    ['10.16.1.21', '10.16.1.100'],
  );
  assert.equal(lookUp('far'), 'forward');
});
