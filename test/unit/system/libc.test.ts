import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { execFileSync, spawnSync } from 'node:child_process';
import { test } from 'node:test';
import {
  AF_INET,
  EAGAIN,
  ECONNREFUSED,
  SOCK_CLOEXEC,
  SOCK_DGRAM,
  SOCK_NONBLOCK,
  type Libc,
  loadLibc,
} from '../../../src/system/libc.ts';

/** A socket of the library on the loopback, with its port. */
function boundSocket({ functions }: Libc): { readonly fd: number; readonly port: number } {
  const fd = functions.socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  const address = Buffer.alloc(16);
  address.writeUInt16LE(AF_INET, 0);
  address.set([127, 0, 0, 1], 4);
  assert.equal(functions.bind(fd, address, address.length), 0);
  functions.getsockname(fd, address, Buffer.from([16, 0, 0, 0]));
  return { fd, port: address.readUInt16BE(2) };
}

const modulePath = new URL('../../../src/system/libc.ts', import.meta.url).pathname;

function loadWith(...flags: string[]): string {
  const program = `import { loadLibc } from ${JSON.stringify(modulePath)}; console.log(loadLibc() !== null);`;
  return execFileSync(process.execPath, [...flags, '--input-type=module-typescript', '-e', program], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  });
}

test('a socket is polled by the event loop until polling stops', async () => {
  const library = loadLibc();
  assert.ok(library !== null, 'the Node of the project on Linux has it');
  const { functions } = library;
  const { fd, port } = boundSocket(library);
  const message = Buffer.alloc(16);
  assert.equal(functions.recv(fd, message, 16n, 0), -1n);
  assert.equal(library.errno(), EAGAIN);

  const heard = Promise.withResolvers<string>();
  const leave = library.onReadable(fd, () => {
    const length = functions.recv(fd, message, 16n, 0);
    heard.resolve(message.toString('latin1', 0, Number(length)));
  });
  const client = createSocket('udp4');
  client.send('hello', port, '127.0.0.1');
  assert.equal(await heard.promise, 'hello');
  leave();
  functions.close(fd);
  client.close();
  await once(client, 'close');
});

test('a listener may settle promises and throw, as anywhere else', async () => {
  const library = loadLibc();
  assert.ok(library !== null);
  const { fd, port } = boundSocket(library);
  const seen: string[] = [];
  const over = Promise.withResolvers<void>();
  const leave = library.onReadable(fd, () => {
    library.functions.recv(fd, Buffer.alloc(16), 16n, 0);
    void Promise.resolve().then(() => seen.push('promise'));
    setImmediate(() => {
      seen.push('later turn');
      over.resolve();
    });
  });
  const client = createSocket('udp4');
  client.send('x', port, '127.0.0.1');
  await over.promise;
  assert.deepEqual(seen, ['promise', 'later turn']);
  leave();
  library.functions.close(fd);
  client.close();

  // The descriptor is always readable. The first call throws, which must surface as a normal uncaught exception.
  const program = `
    import { loadLibc } from ${JSON.stringify(modulePath)};
    process.on('uncaughtException', ({ message }) => process.exit(message === 'told' ? 7 : 1));
    loadLibc().onReadable(process.stdin.fd, () => { throw new Error('told'); });
    setTimeout(() => {}, 10_000);`;
  const child = spawnSync(process.execPath, ['--input-type=module', '-e', program], { input: 'x' });
  assert.equal(child.status, 7, String(child.stderr));
});

test('a pending socket error is reported, and so is later data', async () => {
  const library = loadLibc();
  assert.ok(library !== null);
  const { fd, port } = boundSocket(library);
  const { functions } = library;
  // Sets IP_RECVERR, so that the kernel queues ICMP errors.
  const tellErrors = (flag: number): number =>
    functions.setsockopt(fd, 0, 11, Buffer.from([flag, 0, 0, 0]), 4);
  assert.equal(tellErrors(1), 0);
  const client = createSocket('udp4');
  const heard = Promise.withResolvers<string>();
  const errors: number[] = [];
  const leave = library.onReadable(fd, () => {
    const message = Buffer.alloc(16);
    const length = Number(functions.recv(fd, message, 16n, 0));
    if (length >= 0) heard.resolve(message.toString('latin1', 0, length));
    if (length >= 0 || errors.length > 0) return;
    errors.push(library.errno());
    tellErrors(0);
    client.send('after it', port, '127.0.0.1');
  });
  const nobody = boundSocket(library);
  functions.close(nobody.fd);
  const address = Buffer.from([
    AF_INET,
    0,
    nobody.port >> 8,
    nobody.port & 255,
    127,
    0,
    0,
    1,
    ...Buffer.alloc(8),
  ]);
  functions.sendto(fd, address, 1n, 0, address, address.length);
  assert.equal(await heard.promise, 'after it');
  assert.deepEqual(errors, [ECONNREFUSED]);
  leave();
  functions.close(fd);
  client.close();
});

test('the process exits normally while sockets are being polled', () => {
  const program = `
    import { loadLibc } from ${JSON.stringify(modulePath)};
    const { functions, onReadable } = loadLibc();
    const fd = functions.socket(${AF_INET}, ${SOCK_DGRAM | SOCK_NONBLOCK}, 0);
    const address = Buffer.from([${AF_INET}, 0, 0, 0, 127, 0, 0, 1, ...Buffer.alloc(8)]);
    functions.bind(fd, address, 16);
    functions.getsockname(fd, address, Buffer.from([16, 0, 0, 0]));
    onReadable(fd, () => {});
    process.on('exit', () => {
      // There is something to read while everything is being taken down.
      functions.sendto(fd, address, 1n, 0, address, 16);
      process.exitCode = 7;
    });`;
  const child = spawnSync(process.execPath, ['--input-type=module', '-e', program]);
  assert.equal(child.status, 7, String(child.stderr));
});

test('without node:ffi there are no bindings and no experimental warning', () => {
  assert.equal(loadWith('--no-experimental-ffi'), 'false\n');
  assert.equal(loadWith(), 'true\n');
});
