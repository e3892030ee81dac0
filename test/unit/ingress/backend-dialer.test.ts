import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { PortBackends } from '../../../src/ingress/backends.ts';
import { BackendDialer } from '../../../src/ingress/backend-dialer.ts';
import type { Backend } from '../../../src/ingress/table.ts';
import type { DialOutcome, TcpSocket, TcpSockets } from '../../../src/ingress/tcp-sockets.ts';

const END = { address: '192.0.2.7', port: 7 };

interface Dialled {
  readonly host: string;
  readonly settle: (outcome: DialOutcome) => void;
  isReset: boolean;
}

/** A dialer for `hosts`, with scripted sockets. */
function search(...hosts: string[]): {
  readonly reach: BackendDialer;
  readonly clock: ManualClock;
  readonly backends: PortBackends;
  readonly dialled: Dialled[];
  /** The host that connected; null for none, undefined while dialing. */
  readonly found: () => string | null | undefined;
  readonly close: () => void;
} {
  const clock = new ManualClock();
  const backends = new PortBackends({ ejectMs: 2_000 }, { clock });
  backends.set(hosts.map(backend));
  const dialled: Dialled[] = [];
  const bySocket = new Map<TcpSocket, string>();
  const socket = (reset: () => void): TcpSocket => ({
    remote: END,
    local: END,
    onClose: null,
    join() {},
    reset,
  });
  const sockets: TcpSockets = {
    listen: () => Promise.reject(new Error('not asked for')),
    connect({ host }, settle) {
      const one: Dialled = { host, settle, isReset: false };
      dialled.push(one);
      const made = socket(() => {
        one.isReset = true;
      });
      bySocket.set(made, host);
      return made;
    },
    close() {},
  };
  let found: string | null | undefined;
  let closed = false;
  const deps = { backends, clock, sockets, isClosed: () => closed };
  const reach = new BackendDialer(
    socket(() => {}),
    { connectMs: 1_000, waitMs: 3_000 },
    deps,
    (upstream) => {
      assert.equal(found, undefined, 'it ends once');
      found = upstream === null ? null : (bySocket.get(upstream) ?? null);
    },
  );
  const close = (): void => {
    closed = true;
    backends.wakeWaiting();
  };
  return { reach, clock, backends, dialled, found: () => found, close };
}

function backend(host: string): Backend {
  return { taskId: `task-${host}`, nodeId: 'node-a', host, port: 80, local: false };
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
const hostsOf = (dialled: readonly Dialled[]): string[] => dialled.map(({ host }) => host);

test('after a refused connection the next backend is tried at once', () => {
  const { reach, dialled, found } = search('a', 'b', 'c');
  reach.next();
  dialled[0]?.settle('failed');
  dialled[1]?.settle('failed');
  assert.deepEqual(hostsOf(dialled), ['a', 'b', 'c']);
  dialled[2]?.settle('connected');
  assert.equal(found(), 'c');
});

test('a slow backend is hedged; the first to connect wins, and the other is cancelled and ejected', () => {
  const { reach, clock, backends, dialled, found } = search('a', 'b');
  reach.next();
  clock.advance(249);
  assert.deepEqual(hostsOf(dialled), ['a']);
  clock.advance(1);
  assert.deepEqual(hostsOf(dialled), ['a', 'b']);
  dialled[1]?.settle('connected');
  assert.equal(found(), 'b');
  assert.deepEqual(
    dialled.map(({ isReset }) => isReset),
    [true, false],
  );
  const next = (): string | undefined => backends.choose(new Set(), { remote: END })?.host;
  assert.deepEqual([next(), next()], ['b', 'b']);
});

test('all backends are retried until the wait is over', async () => {
  const { reach, clock, dialled, found } = search('a');
  reach.next();
  for (let tries = 1; found() === undefined; tries++) {
    assert.ok(tries < 100, 'it ends');
    clock.advance(tries === 1 ? 0 : 100);
    await turn();
    dialled.at(-1)?.settle('failed');
  }
  assert.equal(found(), null);
  assert.equal(clock.monotonicMs(), 3_000);
});

test('an attempt times out, and the backend is retried', async () => {
  const { reach, clock, dialled, found } = search('a');
  reach.next();
  clock.advance(1_000);
  assert.equal(dialled[0]?.isReset, true);
  clock.advance(100);
  await turn();
  assert.deepEqual(hostsOf(dialled), ['a', 'a']);
  dialled[1]?.settle('connected');
  assert.equal(found(), 'a');
});

test('a local failure ends dialing and ejects no backend', () => {
  const { reach, backends, dialled, found } = search('a', 'b');
  reach.next();
  dialled[0]?.settle('own-failure');
  assert.equal(found(), null);
  const next = (): string | undefined => backends.choose(new Set(), { remote: END })?.host;
  assert.deepEqual(new Set([next(), next()]), new Set(['a', 'b']));
});

test('the first backend to appear is dialed; closing the port ends the wait', async () => {
  const first = search();
  first.reach.next();
  first.backends.set([backend('late')]);
  await turn();
  first.dialled[0]?.settle('connected');
  assert.equal(first.found(), 'late');

  const second = search();
  second.reach.next();
  second.close();
  await turn();
  assert.equal(second.found(), null);

  const stopped = search('a');
  stopped.reach.next();
  stopped.reach.stop();
  assert.equal(stopped.dialled[0]?.isReset, true);
  stopped.clock.advance(10_000);
  assert.equal(stopped.found(), undefined);
});
