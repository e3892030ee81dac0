import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import {
  AF_INET,
  SOCK_CLOEXEC,
  SOCK_NONBLOCK,
  SOCK_STREAM,
  type Libc,
  loadLibc,
} from '../../../src/system/libc.ts';
import { openRing, type RingSocket } from '../../../src/system/ring.ts';
import { writeSocketAddress } from '../../../src/system/socket-address.ts';
import { waitFor } from '../../support/wait.ts';

const library = loadLibc();
const firstRing = library === null ? null : openRing(library);
firstRing?.close();
const needs = { skip: firstRing === null };

function openDescriptors(): number {
  return readdirSync('/proc/self/fd').length;
}

/** A socket that notes what it is told. */
function listener(): RingSocket & { readonly heard: (readonly [string, number, number])[] } {
  const heard: (readonly [string, number, number])[] = [];
  return {
    heard,
    onConnected: (result) => void heard.push(['connected', result, 0]),
    onReceived: (result, buffer) => void heard.push(['received', result, buffer]),
    onHangUp: (flags) => void heard.push(['hang-up', flags, 0]),
    onSent: (result, buffer) => void heard.push(['sent', result, buffer]),
  };
}

async function startServer(t: TestContext, serve: (socket: Socket) => void): Promise<Buffer> {
  const server = createServer(serve).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(() => server.close());
  const address = Buffer.alloc(16);
  assert.ok(library !== null);
  const { port } = server.address() as AddressInfo;
  assert.equal(writeSocketAddress(library, address, { address: '127.0.0.1', port }), AF_INET);
  return address;
}

test('a socket is connected, written, read and closed by the ring', needs, async (t) => {
  const ring = library === null ? null : openRing(library);
  assert.ok(library !== null && ring !== null);
  const address = await startServer(t, (socket) => {
    socket.write('ring');
    socket.pipe(socket);
  });
  const before = openDescriptors();
  const fd = library.functions.socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  const socket = listener();
  const next = async (): Promise<readonly [string, number, number]> => {
    await waitFor('a result', () => socket.heard.length > 0);
    return socket.heard.shift() ?? ['', 0, 0];
  };
  ring.connect(fd, address, socket);
  assert.deepEqual(await next(), ['connected', 0, 0]);
  const read = async (): Promise<number> => {
    ring.receive(fd, false, socket);
    const [what, bytes, buffer] = await next();
    assert.deepEqual([what, bytes], ['received', 4]);
    assert.equal(String(ring.bytesOf(buffer, 0, bytes)), 'ring');
    return buffer;
  };
  const buffer = await read();
  ring.send(fd, buffer, 4, socket);
  assert.deepEqual(await next(), ['sent', 4, buffer]);
  ring.giveBack(await read());
  const name = ring.receive(fd, false, socket);
  ring.closeSocket(fd);
  ring.cancel(name);
  assert.deepEqual(await next(), ['received', -125, 0]);
  await waitFor('both descriptors', () => openDescriptors() === before);
  ring.close();
});

test('who is told of a result may close the ring', needs, async (t) => {
  const ring = library === null ? null : openRing(library);
  assert.ok(library !== null && ring !== null);
  const address = await startServer(t, (socket) => socket.on('error', () => {}));
  const before = openDescriptors();
  const fds = Array.from({ length: 3 }, () =>
    library.functions.socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0),
  );
  let told = 0;
  const closing = new Promise<void>((resolve) => {
    const onConnected = (): void => {
      told++;
      for (const fd of fds) ring.closeSocket(fd);
      ring.close();
      resolve();
    };
    for (const fd of fds) ring.connect(fd, address, { ...listener(), onConnected });
  });
  await closing;
  await waitFor('the descriptors', () => openDescriptors() < before);
  assert.equal(told, 1);
});

test('more can be asked for in a turn than the queue holds', needs, async () => {
  const ring = library === null ? null : openRing(library);
  assert.ok(library !== null && ring !== null);
  const before = openDescriptors();
  const ends = new Int32Array(2);
  for (let pipes = 0; pipes < 1_500; pipes++) {
    assert.equal(library.functions.pipe2(ends, SOCK_CLOEXEC), 0);
    for (const fd of ends) ring.closeSocket(fd);
  }
  await waitFor('all to be closed', () => openDescriptors() === before);
  ring.close();
});

test('a kernel that refuses any part of a ring leaves none, and nothing open', needs, () => {
  assert.ok(library !== null);
  const before = openDescriptors();
  const { functions } = library;
  let calls = 0;
  /** The library with a kernel that refuses the call of this number. */
  const refusing = (refused: number): Libc => {
    calls = 0;
    const syscall = (...args: Parameters<typeof functions.syscall>): bigint =>
      ++calls === refused ? -1n : functions.syscall(...args);
    const mmap = (...args: Parameters<typeof functions.mmap>): bigint =>
      ++calls === refused ? 2n ** 64n - 1n : functions.mmap(...args);
    return { ...library, functions: { ...functions, syscall, mmap } as typeof functions };
  };
  for (let refused = 1; refused <= 4; refused++) {
    assert.equal(openRing(refusing(refused)), null);
    assert.equal(calls, refused);
  }
  assert.equal(openDescriptors(), before);
});
