/**
 * A server with a fixed response, and a load generator for it: requests on persistent connections, new connections, and
 * bytes. Both use plain sockets, so that the network path between them dominates.
 */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';

const REQUEST = Buffer.from('GET / HTTP/1.1\r\nHost: bench\r\n\r\n');
const BODY = 'hello from the task\n';
const ANSWER = Buffer.from(`HTTP/1.1 200 OK\r\nContent-Length: ${BODY.length}\r\n\r\n${BODY}`);
const BLOCK = Buffer.alloc(256 * 1024);

/** Where the task is reached. */
export interface Target {
  readonly host: string;
  readonly port: number;
}

/** Serves a fixed response; a request that starts with `B` gets an endless stream. Resolves with the port. */
export async function serveTask(listen: Target): Promise<number> {
  const server = createServer({ noDelay: true }, (socket) => {
    let pending = 0;
    socket.on('error', () => {});
    socket.on('data', (chunk: Buffer) => {
      if (chunk[0] === 66) {
        const fill = (): void => {
          while (!socket.destroyed && socket.write(BLOCK));
        };
        socket.on('drain', fill);
        fill();
        return;
      }
      pending += chunk.length;
      for (; pending >= REQUEST.length; pending -= REQUEST.length) socket.write(ANSWER);
    });
  });
  server.listen({ ...listen, backlog: 1_024 });
  await once(server, 'listening');
  const address = server.address();
  return typeof address === 'object' && address !== null ? address.port : listen.port;
}

/** Sends requests one at a time on one connection until `isOver`. Appends each latency to `times`. */
function keepAsking(target: Target, isOver: () => boolean, times: number[] = []): Promise<number> {
  return new Promise((resolve, reject) => {
    let done = 0;
    let bytes = 0;
    let askedAt = 0;
    const socket: Socket = connect({ ...target, noDelay: true });
    const ask = (): void => {
      askedAt = performance.now();
      socket.write(REQUEST);
    };
    socket.on('connect', ask);
    socket.on('error', reject);
    socket.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes < ANSWER.length) return;
      bytes = 0;
      done++;
      times.push(performance.now() - askedAt);
      if (isOver()) {
        // Without a reset the client's port could not be used again for a minute, and free ones run out.
        socket.resetAndDestroy();
        resolve(done);
      } else {
        ask();
      }
    });
  });
}

/** Results for one path to a task. */
export interface Results {
  readonly requestsPerSecond: number;
  /** The 99th percentile of the latency, milliseconds. */
  readonly p99Ms: number;
  readonly connectionsPerSecond: number;
  readonly megabytesPerSecond: number;
}

/** Measures one path with `connections` at a time, each part for `seconds`. */
export async function measure(target: Target, connections: number, seconds: number): Promise<Results> {
  const timed = async (work: (isOver: () => boolean) => Promise<number>): Promise<number> => {
    const start = performance.now();
    const isOver = (): boolean => performance.now() - start >= seconds * 1_000;
    const counts = await Promise.all(Array.from({ length: connections }, () => work(isOver)));
    return counts.reduce((sum, count) => sum + count, 0) / ((performance.now() - start) / 1_000);
  };
  await keepAsking(target, () => true);
  const times: number[] = [];
  const requestsPerSecond = await timed((isOver) => keepAsking(target, isOver, times));
  const sorted = times.toSorted((a, b) => a - b);
  const connectionsPerSecond = await timed(async (isOver) => {
    let done = 0;
    while (!isOver()) done += await keepAsking(target, () => true);
    return done;
  });
  return {
    requestsPerSecond,
    p99Ms: sorted[Math.floor(sorted.length * 0.99)] ?? 0,
    connectionsPerSecond,
    megabytesPerSecond: await throughput(target, seconds),
  };
}

/** One connection that reads as fast as it can. */
export async function throughput(target: Target, seconds: number): Promise<number> {
  const socket = connect(target);
  socket.write('B');
  await once(socket, 'data');
  const start = performance.now();
  let bytes = 0;
  socket.on('data', (chunk: Buffer) => {
    bytes += chunk.length;
    if (performance.now() - start >= seconds * 1_000) socket.destroy();
  });
  await once(socket, 'close');
  return bytes / 1e6 / ((performance.now() - start) / 1_000);
}
