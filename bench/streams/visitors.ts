/**
 * The visitors of an MQTT broker at the address in the first argument: WebSockets that reconnect, and a steady flow of
 * requests that are never retried. For each line of input it prints a {@link Report} of the time since the last one.
 */
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';

export interface Report {
  readonly requests: number;
  readonly failed: number;
  readonly longestWaitMs: number;
  /** The longest time without a response. */
  readonly gapMs: number;
  readonly openStreams: number;
}

const REQUEST_EVERY_MS = 25;
const RECONNECT_MS = 1_000;
/** MQTT 3.1.1, for a clean session without a name or a keepalive. */
const CONNECT = Buffer.from('100c00044d515454040200000000', 'hex');

const [address = '', streams = '0'] = process.argv.slice(2);
const EMPTY = { requests: 0, failed: 0, longestWaitMs: 0, gapMs: 0 };
let counts = { ...EMPTY };
let openStreams = 0;
let answeredMs = performance.now();

function openStream(): void {
  const socket = new WebSocket(`ws://${address}/`, 'mqtt');
  let isOpen = false;
  socket.addEventListener('open', () => socket.send(CONNECT));
  socket.addEventListener('message', () => {
    isOpen = true;
    openStreams++;
  });
  socket.addEventListener('close', () => {
    if (isOpen) openStreams--;
    setTimeout(openStream, Math.random() * RECONNECT_MS);
  });
}

async function request(): Promise<void> {
  const startedMs = performance.now();
  const isServed = await fetch(`http://${address}/index.html`, { headers: { connection: 'close' } })
    .then(async (response) => (await response.text()).includes('<script>'))
    .catch(() => false);
  const nowMs = performance.now();
  counts.requests++;
  if (!isServed) {
    counts.failed++;
    return;
  }
  counts.longestWaitMs = Math.max(counts.longestWaitMs, nowMs - startedMs);
  counts.gapMs = Math.max(counts.gapMs, nowMs - answeredMs);
  answeredMs = nowMs;
}

createInterface(process.stdin)
  .on('line', () => {
    process.stdout.write(`${JSON.stringify({ ...counts, openStreams } satisfies Report)}\n`);
    counts = { ...EMPTY };
  })
  .on('close', () => process.exit());
for (let index = 0; index < Number(streams); index++) openStream();
for (;;) {
  void request();
  await sleep(REQUEST_EVERY_MS);
}
