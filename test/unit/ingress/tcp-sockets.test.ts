import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createHash, type Hash } from 'node:crypto';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { nodeSockets, type TcpSocket, type TcpSockets } from '../../../src/ingress/tcp-sockets.ts';
import { socketWays } from '../../support/socket-ways.ts';
import { waitFor } from '../../support/wait.ts';

/** Runs a test with every socket implementation. */
function forEach(title: string, run: (t: TestContext, sockets: TcpSockets) => Promise<void>): void {
  for (const [way, make] of Object.entries(socketWays)) {
    test(`${title} (${way})`, { skip: make === null }, async (t) => {
      const sockets = make?.() ?? nodeSockets;
      try {
        await run(t, sockets);
      } finally {
        sockets.close();
      }
    });
  }
}

/** Forwards every connection to `target`; `clients` are those still open. */
async function forward(
  sockets: TcpSockets,
  target: number,
): Promise<{ readonly port: number; readonly clients: Set<TcpSocket>; readonly close: () => Promise<void> }> {
  const clients = new Set<TcpSocket>();
  const listener = await sockets.listen({ address: '127.0.0.1', port: 0 }, (client) => {
    clients.add(client);
    client.onClose = () => clients.delete(client);
    const upstream = sockets.connect({ host: '127.0.0.1', port: target }, (outcome) => {
      if (outcome === 'connected') client.join(upstream, null);
      else client.reset();
    });
  });
  return { port: listener.port, clients, close: () => listener.close() };
}

async function startTask(t: TestContext, serve: (socket: Socket) => void): Promise<number> {
  const server = createServer({ allowHalfOpen: true }, serve);
  server.listen({ port: 0, host: '127.0.0.1', backlog: 1_024 });
  await once(server, 'listening');
  t.after(() => server.close());
  return (server.address() as AddressInfo).port;
}

function openDescriptors(): number {
  return readdirSync('/proc/self/fd').length;
}

/** A seeded generator of numbers in [0, 1). */
function randomFrom(seed: number): () => number {
  let state = seed;
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return state / 2 ** 32;
  };
}

/** Sends chunks of random size while reading with random pauses. Returns what was sent and received. */
async function converse(socket: Socket, seed: number): Promise<{ said: string; heard: string }> {
  const random = randomFrom(seed);
  const [said, heard]: [Hash, Hash] = [createHash('sha256'), createHash('sha256')];
  const talk = async (): Promise<void> => {
    const largest = random() < 0.3 ? 2_000_000 : 3_000;
    for (let chunks = Math.floor(random() * 12); chunks > 0; chunks--) {
      const chunk = Buffer.alloc(1 + Math.floor(random() * largest), Math.floor(random() * 256));
      said.update(chunk);
      if (!socket.write(chunk)) await once(socket, 'drain');
    }
    socket.end();
  };
  socket.on('data', (chunk: Buffer) => {
    heard.update(chunk);
    if (random() > 0.05) return;
    socket.pause();
    setTimeout(() => socket.resume(), random() * 20);
  });
  await Promise.all([talk(), once(socket, 'end')]);
  return { said: said.digest('hex'), heard: heard.digest('hex') };
}

forEach('whatever both sides say at once arrives whole, whoever ends first', async (t, sockets) => {
  const before = openDescriptors();
  const tasks: Promise<{ said: string; heard: string }>[] = [];
  const target = await startTask(t, (socket) => tasks.push(converse(socket, 7_919 * tasks.length)));
  const { port, clients, close } = await forward(sockets, target);
  for (let round = 0; round < 4; round++) {
    const talks = Array.from({ length: 16 }, async (_, index) => {
      const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
      return await converse(socket, round * 1_000 + index);
    });
    const ours = await Promise.all(talks);
    const theirs = await Promise.all(tasks.splice(0));
    const sorted = (values: string[]): string[] => values.toSorted();
    assert.deepEqual(sorted(ours.map(({ said }) => said)), sorted(theirs.map(({ heard }) => heard)));
    assert.deepEqual(sorted(ours.map(({ heard }) => heard)), sorted(theirs.map(({ said }) => said)));
  }
  await waitFor('all to be let go', () => clients.size === 0);
  await close();
  // The task's own listener is left, and what the first use of the event loop opened.
  await waitFor('the descriptors', () => openDescriptors() <= before + 3);
});

const states: Readonly<Record<string, (one: Socket, other: Socket) => Promise<void>>> = {
  'that said nothing': async () => {},
  'that is in use': async (one, other) => {
    one.write('x');
    await once(other, 'data');
  },
  'whose other side does not read': async (one, other) => {
    other.pause();
    let written = -1;
    while (written !== one.bytesWritten - one.writableLength) {
      written = one.bytesWritten - one.writableLength;
      for (let blocks = 0; blocks < 200; blocks++) one.write(Buffer.alloc(65_536));
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    other.resume();
  },
  'that has ended its own side': async (one, other) => {
    one.end('x');
    other.resume();
    await once(other, 'end');
  },
  'whose other side has ended': async (one, other) => {
    other.end('x');
    one.resume();
    await once(one, 'end');
  },
};

forEach('a connection that breaks breaks the other, and leaves nothing open', async (t, sockets) => {
  const accepted: ((socket: Socket) => void)[] = [];
  const target = await startTask(t, (socket) => accepted.shift()?.(socket));
  const { port, clients, close } = await forward(sockets, target);
  const before = openDescriptors();
  for (const [state, reach] of Object.entries(states)) {
    for (const side of ['client', 'task'] as const) {
      const task = new Promise<Socket>((resolve) => accepted.push(resolve));
      const client = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
      const ends = { client, task: await task };
      const [one, other] = side === 'client' ? [ends.client, ends.task] : [ends.task, ends.client];
      one.on('error', () => {});
      let heard: string | undefined;
      other.on('error', ({ code }: NodeJS.ErrnoException) => (heard ??= code));
      await reach(one, other);
      one.resetAndDestroy();
      other.resume();
      await waitFor(
        `the break of a connection ${state} by the ${side}`,
        () => {
          // A side that has already read EOF notices the reset only when it writes.
          if (other.readableEnded && other.writable) other.write('?');
          return other.destroyed;
        },
        { timeoutMs: 10_000 },
      );
      assert.match(heard ?? '', /^(ECONNRESET|EPIPE)$/);
    }
  }
  await waitFor('all to be let go', () => clients.size === 0);
  await waitFor('the descriptors', () => openDescriptors() <= before);
  await close();
});

forEach('who resets its clients ends both sides; nothing else is touched', async (t, sockets) => {
  const tasks: Socket[] = [];
  const target = await startTask(t, (socket) => tasks.push(socket.on('error', () => {}).resume()));
  const { port, clients, close } = await forward(sockets, target);
  const ours = Array.from({ length: 50 }, () => connect({ port, host: '127.0.0.1' }).on('error', () => {}));
  await waitFor('the tasks to be reached', () => tasks.length === 50);
  const [kept] = clients;
  for (const client of clients) if (client !== kept) client.reset();
  await waitFor('both sides to hear', () => [...ours, ...tasks].filter((end) => end.destroyed).length === 98);
  assert.equal(clients.size, 1);
  kept?.reset();
  await waitFor('the last one', () => [...ours, ...tasks].every((end) => end.destroyed));
  await close();
});

forEach('any number of connections may speak at once', async (t, sockets) => {
  const target = await startTask(t, (socket) => socket.on('error', () => {}).pipe(socket));
  const { port, close } = await forward(sockets, target);
  const clients = Array.from({ length: 600 }, () => connect({ port, host: '127.0.0.1' }));
  for (let round = 0; round < 3; round++) {
    const answers = clients.map((client) => once(client, 'data'));
    for (const [index, client] of clients.entries()) client.write(`${round} ${index}`);
    const heard = (await Promise.all(answers)).map(([answer]) => String(answer));
    assert.deepEqual(
      heard,
      clients.map((_, index) => `${round} ${index}`),
    );
  }
  for (const client of clients) client.destroy();
  await close();
});

test('a port in use is reported, and a host name is resolved', async (t) => {
  const target = await startTask(t, (socket) => socket.on('error', () => {}).end('found'));
  for (const make of Object.values(socketWays)) {
    const sockets = make?.() ?? nodeSockets;
    const taken = sockets.listen({ address: '127.0.0.1', port: target }, () => {});
    await assert.rejects(taken, { code: 'EADDRINUSE' });
    const outcome = await new Promise((resolve) => {
      const socket = sockets.connect({ host: 'localhost', port: target }, (result) => {
        resolve(result);
        socket.reset();
      });
    });
    assert.equal(outcome, 'connected');
    sockets.close();
  }
});

/** Forwards to the port given, in a process that may open few descriptors. */
const narrowProgram = (way: string): string => `
  import { socketWays } from '${import.meta.resolve('../../support/socket-ways.ts')}';
  const sockets = socketWays['${way}']();
  ${forward.toString()}
  forward(sockets, Number(process.argv[1])).then(({ port }) => console.log(port));
  setInterval(() => {}, 1_000);`;

for (const [way, make] of Object.entries(socketWays)) {
  test(`without descriptors left connections fail or wait, and later ones are served (${way})`, {
    skip: make === null,
  }, async (t) => {
    const target = await startTask(t, (socket) => socket.on('error', () => {}).pipe(socket));
    const command = 'ulimit -n 48; exec "$0" --input-type=module -e "$1" "$2"';
    const child = spawn('sh', ['-c', command, process.execPath, narrowProgram(way), String(target)], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    t.after(() => child.kill('SIGKILL'));
    const port = Number(String((await once(child.stdout, 'data'))[0]));
    let answers = 0;
    const clients = Array.from({ length: 60 }, () => {
      const client = connect({ port, host: '127.0.0.1' }, () => client.write('x'));
      return client.on('error', () => {}).on('data', () => answers++);
    });
    await waitFor('some to be served', () => answers > 0);
    await new Promise((resolve) => setTimeout(resolve, 300));
    assert.ok(answers < clients.length, 'there are not enough descriptors for all');
    for (const client of clients) client.destroy();
    await waitFor('a new one to be served', async () => {
      const client = connect({ port, host: '127.0.0.1' }, () => client.write('y'));
      const [answer] = await once(client, 'data', { signal: AbortSignal.timeout(2_000) });
      client.destroy();
      return String(answer) === 'y';
    });
    assert.equal(child.exitCode, null);
  });
}
