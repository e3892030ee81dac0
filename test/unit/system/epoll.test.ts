import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SOCK_CLOEXEC, SOCK_NONBLOCK, loadLibc } from '../../../src/system/libc.ts';
import { readSocketAddress, writeSocketAddress } from '../../../src/system/socket-address.ts';
import { EPOLLET, EPOLLIN, type EpollTarget, Epoll } from '../../../src/system/epoll.ts';

const library = loadLibc();

/** A pipe: what is written to `input` can be read from `output`. */
function pipe(): { readonly output: number; readonly input: number } {
  const ends = new Int32Array(2);
  assert.equal(library?.functions.pipe2(ends, SOCK_NONBLOCK | SOCK_CLOEXEC), 0);
  return { output: ends[0] ?? -1, input: ends[1] ?? -1 };
}

test('a stale event does not reach the new owner of its descriptor', {
  skip: library === null,
}, async () => {
  assert.ok(library !== null);
  const { functions } = library;
  const watcher = new Epoll(library);
  const heard: string[] = [];
  const watched = (name: string, fd: number, then = (): void => {}): EpollTarget => ({
    fd,
    slot: 0,
    generation: 0,
    onEvent() {
      heard.push(name);
      then();
    },
  });
  const [one, two] = [pipe(), pipe()];
  let successor: EpollTarget | null = null;
  // Both have an event in the same iteration; the first closes the second and reuses its descriptor.
  const second = watched('second', two.output);
  const first = watched('first', one.output, () => {
    if (successor !== null) return;
    watcher.release(second);
    const again = pipe();
    assert.equal(again.output, two.output, 'the system gives the lowest number that is free');
    successor = watched('successor', again.output);
    assert.ok(watcher.add(successor, EPOLLIN + EPOLLET));
    setImmediate(() => functions.close(again.input));
  });
  assert.ok(watcher.add(first, EPOLLIN + EPOLLET));
  assert.ok(watcher.add(second, EPOLLIN + EPOLLET));
  for (const { input } of [one, two]) assert.equal(functions.write(input, Buffer.from('x'), 1n), 1);
  while (!heard.includes('successor')) await new Promise((resolve) => setImmediate(resolve));
  // Its own event: the end of what can be written to it.
  assert.deepEqual(heard, ['first', 'successor']);
  watcher.close();
  assert.equal(first.fd, -1);
  for (const { input } of [one, two]) functions.close(input);
});

test('socket addresses are read as they were written', { skip: library === null }, () => {
  assert.ok(library !== null);
  const bytes = Buffer.alloc(28);
  for (const address of ['10.1.2.3', '::', '2001:db8::1:0:0:2', '::ffff:10.1.2.3']) {
    assert.notEqual(writeSocketAddress(library, bytes, { address, port: 8_080 }), null);
    assert.deepEqual(readSocketAddress(library, bytes), { address, port: 8_080 });
  }
  for (const address of ['localhost', '10.1.2', ':::', '']) {
    assert.equal(writeSocketAddress(library, bytes, { address, port: 1 }), null);
  }
});
