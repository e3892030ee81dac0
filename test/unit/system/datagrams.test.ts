import assert from 'node:assert/strict';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { type TestContext, test } from 'node:test';
import {
  DATAGRAM_BYTES_MAX,
  type DatagramHandler,
  type DatagramSocket,
  openDatagramSocket,
} from '../../../src/system/datagrams.ts';
import { waitFor } from '../../support/wait.ts';

async function open(
  t: TestContext,
  handler: DatagramHandler,
  host = '127.0.0.1',
  port = 0,
): Promise<DatagramSocket> {
  const socket = await openDatagramSocket(host, port, handler);
  t.after(() => socket.close());
  return socket;
}

/** A Node socket, and the text it has received. */
async function client(
  t: TestContext,
  host = '127.0.0.1',
): Promise<{ readonly socket: Socket; readonly port: number; readonly heard: string[] }> {
  const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4');
  t.after(() => socket.close());
  const heard: string[] = [];
  socket.on('message', (message, { address }) => heard.push(`${message.toString('latin1')} ${address}`));
  socket.bind(0, host);
  await once(socket, 'listening');
  return { socket, port: socket.address().port, heard };
}

test('each client gets a reply from the address it used, and its own address is in Node’s format', async (t) => {
  for (const [bound, asked, from, name] of [
    ['127.0.0.1', '127.0.0.1', '127.0.0.1', '127.0.0.1'],
    ['127.13.0.200', '127.13.0.200', '127.255.1.30', '127.255.1.30'],
    ['::1', '::1', '::1', '::1'],
    ['::', '::ffff:127.0.0.1', '::ffff:127.0.0.1', '::ffff:127.0.0.1'],
  ] as const) {
    const { port } = await open(
      t,
      (message, address) => Buffer.from(`${message.toString()} ${address}`),
      bound,
    );
    const { socket, heard } = await client(t, from);
    socket.send('hello', port, asked);
    await waitFor(`an answer from ${bound}`, () => heard.length === 1);
    assert.deepEqual(heard, [`hello ${name} ${asked}`]);
  }
});

test('thousands of datagrams at once: each client gets its own reply, immediately, later or never', async (t) => {
  const late: (() => void)[] = [];
  let asked = 0;
  const { port } = await open(t, (message, address) => {
    asked++;
    const text = message.toString('latin1');
    const answer = Buffer.from(`${address} to ${text}`);
    if (text.endsWith('0')) return null;
    if (!text.endsWith('1')) return answer;
    return new Promise((resolve) => late.push(() => resolve(answer)));
  });
  const clients = await Promise.all(Array.from({ length: 100 }, () => client(t)));
  const expected = clients.map((): string[] => []);
  for (let round = 0; round < 30; round++) {
    for (const [index, { socket }] of clients.entries()) {
      const text = `${'x'.repeat((round * index) % 500)}${index}.${round}`;
      socket.send(text, port, '127.0.0.1');
      if (!text.endsWith('0')) expected[index]?.push(`127.0.0.1 to ${text} 127.0.0.1`);
    }
    // A full receive buffer would drop what comes.
    await waitFor(`round ${round}`, () => asked === (round + 1) * clients.length);
  }
  const lateCount = expected.flat().filter((text) => text.endsWith('1 127.0.0.1')).length;
  assert.equal(late.length, lateCount);
  for (const answer of late.toReversed()) answer();
  await waitFor('every answer', () => clients.every(({ heard }, i) => heard.length === expected[i]?.length));
  assert.deepEqual(
    clients.map(({ heard }) => heard.toSorted()),
    expected.map((texts) => texts.toSorted()),
  );
});

test('datagrams of any length: too long ones are dropped, answers may be longer', async (t) => {
  const lengths: number[] = [];
  const { port } = await open(t, (message) => {
    lengths.push(message.length);
    return message.length === 1 ? Buffer.alloc(70_000) : Buffer.alloc(message.length * 10, 'y');
  });
  const { socket, heard } = await client(t);
  for (const length of [0, 1, 65_507, DATAGRAM_BYTES_MAX + 1, DATAGRAM_BYTES_MAX, 600]) {
    socket.send(Buffer.alloc(length), port, '127.0.0.1');
  }
  await waitFor('three answers', () => heard.length === 3);
  assert.deepEqual(lengths, [0, 1, DATAGRAM_BYTES_MAX, 600]);
  const from = ' 127.0.0.1'.length;
  assert.deepEqual(
    heard.map((text) => text.length - from).toSorted((a, b) => a - b),
    [0, 6_000, DATAGRAM_BYTES_MAX * 10],
  );
});

test('a client that has gone does not affect other replies', async (t) => {
  const { port } = await open(t, (message) => Buffer.from(message));
  const staying = await client(t);
  for (let round = 0; round < 20; round++) {
    const leaving = createSocket('udp4');
    leaving.bind(0, '127.0.0.1');
    await once(leaving, 'listening');
    for (let i = 0; i < 5; i++) {
      leaving.send('gone', port, '127.0.0.1');
      staying.socket.send('here', port, '127.0.0.1');
    }
    leaving.close();
  }
  await waitFor('every answer', () => staying.heard.length === 100);
});

test('closing during a batch stops the handler and replies, and frees the port', async (t) => {
  let calls = 0;
  const socket = await openDatagramSocket('127.0.0.1', 0, () => {
    calls++;
    void socket.close();
    return calls % 2 === 0 ? Buffer.from('too late') : Promise.resolve(Buffer.from('too late'));
  });
  const { socket: asker, heard } = await client(t);
  for (let i = 0; i < 10; i++) asker.send('x', socket.port, '127.0.0.1');
  await waitFor('a call', () => calls > 0);
  await open(t, () => Buffer.from('next'), '127.0.0.1', socket.port);
  await waitFor('the next one to answer', () => {
    asker.send('x', socket.port, '127.0.0.1');
    return heard.length > 0;
  });
  assert.equal(calls, 1);
  assert.deepEqual(new Set(heard), new Set(['next 127.0.0.1']));
});

test('a bind failure rejects with the system error code', async (t) => {
  const handler: DatagramHandler = () => null;
  const { port } = await open(t, handler);
  await assert.rejects(openDatagramSocket('127.0.0.1', port, handler), { code: 'EADDRINUSE' });
  await assert.rejects(openDatagramSocket('192.0.2.1', 0, handler), { code: 'EADDRNOTAVAIL' });
  await assert.rejects(openDatagramSocket('no-address', 0, handler));
});
