/** The daemon's side against real data-plane processes on loopback. The daemon's clock is manual, so nothing waits. */
import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer, get, type IncomingMessage } from 'node:http';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { createLogger } from '../../../src/base/log.ts';
import { CONTROL_SOCKET, isPlaneOf, PID_FILE, recordedPid } from '../../../src/data-plane/files.ts';
import { HEALTH_INTERVAL_MS, SILENT_INTERVALS_MAX } from '../../../src/data-plane/link.ts';
import { stopDataPlane } from '../../../src/data-plane/stop.ts';
import {
  DataPlane,
  type DataPlaneOptions,
  RESTART_DELAY_MAX_MS,
} from '../../../src/data-plane/supervisor.ts';
import { NO_DNS_SETTINGS } from '../../../src/dns/settings.ts';
import { ROUTER_ID } from '../../../src/model/routes/records.ts';
import type { RoutingState } from '../../../src/worker/types.ts';
import { askTcp, askUdp } from '../../integration/lib/dns-query.ts';
import { freePort } from '../../support/free-port.ts';
import { projectRoot } from '../../../tools/imports/check.ts';
import { endpoint, routing, service } from '../../support/fixtures/routing.ts';
import { waitFor } from '../../support/wait.ts';

const WITH_DNS = { nodeId: 'node-a', overlay: false, dnsHost: { host: '127.0.0.1', port: 0 } };
const COMMAND = {
  argv: [process.execPath, join(projectRoot, 'bin/swarmd.cjs'), 'data-plane'],
  env: {},
} as const;
const SLOW = { timeoutMs: 30_000 };

/** The data directory of a member. */
function dataDirectory(t: TestContext, name = 'node'): string {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-plane-'));
  const dataDir = join(root, name);
  mkdirSync(dataDir);
  writeFileSync(join(dataDir, 'identity.json'), '{}');
  t.after(async () => {
    await stopDataPlane(dataDir);
    rmSync(root, { recursive: true, force: true });
  });
  return dataDir;
}

interface Side {
  readonly plane: DataPlane;
  readonly clock: ManualClock;
  readonly lines: readonly string[];
}

function daemonSide(t: TestContext, dataDir: string, options: Partial<DataPlaneOptions> = {}): Side {
  const clock = new ManualClock();
  const lines: string[] = [];
  const log = createLogger({
    level: 'info',
    format: 'text',
    write: (line) => lines.push(line),
    nowMs: () => 0,
  });
  const plane = new DataPlane(
    { dataDir, settings: { ...WITH_DNS, dnsHost: null }, command: COMMAND, build: () => 'one', ...options },
    { clock, log, isPartitioned: () => false, onPorts: () => {} },
  );
  t.after(() => plane.detach());
  return { plane, clock, lines };
}

async function serve({ plane }: Side, state: RoutingState): Promise<void> {
  await plane.start();
  await Promise.all([plane.configureDns(NO_DNS_SETTINGS), plane.update(state, true)]);
}

/** A service whose one task echoes over TCP and UDP, published on a free port. */
async function echoService(t: TestContext): Promise<{ readonly port: number; readonly state: RoutingState }> {
  const tcp = createServer((socket) => socket.on('error', () => {}).pipe(socket)).listen(0, '127.0.0.1');
  const udp = createSocket('udp4').bind(0, '127.0.0.1');
  udp.on('message', (message, from) => udp.send(message, from.port, from.address));
  await Promise.all([once(tcp, 'listening'), once(udp, 'listening')]);
  t.after(() => void [tcp, udp].map((socket) => socket.close()));
  const port = await freePort();
  const hostPorts = { tcp: (tcp.address() as AddressInfo).port, udp: udp.address().port };
  const targets = (['tcp', 'udp'] as const).map((protocol) => ({ protocol, targetPort: 80 }));
  const ports = targets.map(
    (target) => ({ ...target, publishedPort: port, publishMode: 'ingress' }) as const,
  );
  const mappings = targets.map((target) => ({ ...target, hostPort: hostPorts[target.protocol] }));
  const task = endpoint('web', 1, { nodeAddress: '127.0.0.1', ports: mappings });
  return { port, state: routing({ services: [service('web', { ports })], endpoints: [task] }) };
}

async function echo(socket: Socket): Promise<void> {
  socket.write('ping');
  assert.equal(String((await once(socket, 'data'))[0]), 'ping');
}

async function echoOnce(port: number): Promise<void> {
  const socket = connect(port, '127.0.0.1');
  await echo(socket).finally(() => socket.destroy());
}

function pidOf(dataDir: string): number {
  return recordedPid(dataDir) ?? assert.fail('no data-plane process runs');
}

test('the process starts with the first published port, is adopted with its state, and ends on stop', async (t) => {
  // Too long for the path of a socket.
  const dataDir = dataDirectory(t, 'd'.repeat(120));
  const { port, state } = await echoService(t);
  const first = daemonSide(t, dataDir);
  await serve(first, routing({ services: [service('unpublished')] }));
  assert.deepEqual(readdirSync(dataDir), ['identity.json']);
  await first.plane.update(state, true);
  await echoOnce(port);
  const pid = pidOf(dataDir);
  assert.equal(statSync(join(dataDir, CONTROL_SOCKET)).mode & 0o777, 0o600);
  await first.plane.detach();
  await echoOnce(port);

  const { plane } = daemonSide(t, dataDir);
  await plane.start();
  await plane.update(routing({}), false);
  await echoOnce(port);
  assert.deepEqual([pidOf(dataDir), plane.status.ports.listening], [pid, 2]);
  // The withdrawal of a task is confirmed when this resolves.
  await plane.update(routing({}), true);
  await assert.rejects(echoOnce(port), { code: 'ECONNREFUSED' });
  await plane.stop();
  assert.deepEqual([isPlaneOf(dataDir, pid), readdirSync(dataDir)], [false, ['identity.json']]);
});

test('a process that dies or hangs is restarted with the whole state', async (t) => {
  const dataDir = dataDirectory(t);
  const { port, state } = await echoService(t);
  const side = daemonSide(t, dataDir);
  const { plane, clock } = side;
  await serve(side, state);
  process.kill(pidOf(dataDir), 'SIGKILL');
  await waitFor('a restart', () => plane.restarts === 1 && plane.problem === '', SLOW);
  await echoOnce(port);

  const hung = pidOf(dataDir);
  process.kill(hung, 'SIGSTOP');
  let isConfirmed = false;
  const confirmed = plane.update({ ...state, endpoints: new Map(state.endpoints) }, true).then(() => {
    isConfirmed = true;
  });
  await new Promise(setImmediate);
  clock.advance((SILENT_INTERVALS_MAX - 1) * HEALTH_INTERVAL_MS);
  await new Promise(setImmediate);
  assert.deepEqual([isConfirmed, pidOf(dataDir)], [false, hung]);
  clock.advance(HEALTH_INTERVAL_MS);
  await confirmed;
  assert.deepEqual([plane.restarts, isPlaneOf(dataDir, hung)], [2, false]);
  await echoOnce(port);
});

test("another build takes over the router's ports without losing a request", async (t) => {
  const backend = createHttpServer((_, response) => response.end('ok')).listen(0, '127.0.0.1');
  await once(backend, 'listening');
  t.after(() => backend.close());
  const [httpPort, httpsPort] = [await freePort(), await freePort()];
  const web = service('web');
  const hostPort = (backend.address() as AddressInfo).port;
  const task = endpoint('web', 1, { ports: [{ protocol: 'tcp', targetPort: 80, hostPort }] });
  const routes = [{ scheme: 'http', host: 'web.test', path: '/', targetPort: 80 }] as const;
  const state: RoutingState = {
    ...routing({ services: [web], endpoints: [task] }),
    router: new Map([[ROUTER_ID, { httpPort, httpsPort, trustedProxies: [] }]]),
    routedServices: new Map([[web.id, { id: web.id, name: 'web', stack: '', routes }]]),
  };
  const ask = async (): Promise<void> => {
    const sent = get({ host: '127.0.0.1', port: httpPort, headers: { host: 'web.test' }, agent: false });
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    assert.equal(await text(response), 'ok');
  };
  const dataDir = dataDirectory(t);
  const before = daemonSide(t, dataDir);
  await serve(before, state);
  await before.plane.detach();
  const oldPid = pidOf(dataDir);

  const done = new AbortController();
  const load = async (): Promise<void> => {
    while (!done.signal.aborted) await ask();
  };
  const after = daemonSide(t, dataDir, { build: () => 'two' });
  await Promise.all([load(), serve(after, state).finally(() => done.abort())]);
  assert.notEqual(pidOf(dataDir), oldPid);
  assert.deepEqual(after.plane.status.routerPorts, [httpPort, httpsPort]);
  process.kill(oldPid, 'SIGKILL');
  await ask();
  await after.plane.stop();
  assert.deepEqual(after.plane.status.routerPorts, [], 'a node that leaves would keep them open');
});

test('another build takes over without losing a lookup or a connection', async (t) => {
  const dataDir = dataDirectory(t);
  const { port, state } = await echoService(t);
  const before = daemonSide(t, dataDir, { settings: WITH_DNS });
  await serve(before, state);
  const { dnsAddress } = before.plane.status;
  await before.plane.detach();
  const oldPid = pidOf(dataDir);
  const established = connect(port, '127.0.0.1');
  t.after(() => established.destroy());
  await echo(established);

  const loops = new AbortController();
  const lookUp = (ask: typeof askUdp) => async (): Promise<void> =>
    assert.deepEqual((await ask(dnsAddress, 'web')).addresses, ['127.0.0.1']);
  const running = [lookUp(askUdp), lookUp(askTcp), () => echoOnce(port)].map(async (check) => {
    for (let round = 0; round < 5_000 && !loops.signal.aborted; round++) await check();
    await check();
  });
  const replace = async (): Promise<void> => {
    const missing = { argv: [join(dataDir, 'missing')], env: {} } as const;
    const broken = daemonSide(t, dataDir, { settings: WITH_DNS, build: () => 'two', command: missing });
    await serve(broken, state);
    assert.match(broken.plane.problem, /previous version is still serving: .*ENOENT/);
    await broken.plane.detach();
    const after = daemonSide(t, dataDir, { settings: WITH_DNS, build: () => 'two' });
    await serve(after, state);
    const { problem, restarts, status } = after.plane;
    assert.deepEqual([problem, restarts, status.dnsAddress, status.ports.listening], ['', 0, dnsAddress, 2]);
  };
  await Promise.all([...running, replace().finally(() => loops.abort())]);
  assert.notEqual(pidOf(dataDir), oldPid);
  await echo(established);

  // Nothing new reaches the old process any more.
  process.kill(oldPid, 'SIGKILL');
  await echoOnce(port);
  await lookUp(askUdp)();
  const client = createSocket('udp4');
  t.after(() => client.close());
  client.send('ping', port, '127.0.0.1');
  assert.equal(String((await once(client, 'message'))[0]), 'ping');
});

test('failures are reported: a taken port, a taken DNS address, a process that cannot start', async (t) => {
  const dataDir = dataDirectory(t);
  const { port, state } = await echoService(t);
  const other = createServer().listen(port);
  t.after(() => other.close());
  await once(other, 'listening');

  const settings = { ...WITH_DNS, dnsHost: { host: '127.0.0.1', port } };
  await assert.rejects(daemonSide(t, dataDir, { settings }).plane.start(), { code: 'PORT_IN_USE' });

  const program = join(dataDir, 'swarmd');
  const side = daemonSide(t, dataDir, {
    settings: WITH_DNS,
    command: { argv: ['/bin/sh', program], env: {} },
  });
  writeFileSync(program, 'echo out of luck >&2; exit 3');
  await serve(side, state);
  assert.match(side.plane.problem, /not served on this node: .*out of luck/);
  writeFileSync(program, `exec '${COMMAND.argv.join("' '")}' "$1"`);
  side.clock.advance(RESTART_DELAY_MAX_MS);
  await side.plane.sync();
  const { problem, status } = side.plane;
  assert.deepEqual([problem, status.foreignPorts], ['', [`tcp/${port}`]]);
  assert.match(status.failures[0]?.error ?? '', /in use on this node by another process/);
  assert.match(side.lines.join('\n'), /WARN +cannot bind a published port on this node part=ingress/);
});

test('a daemon on a copy of the directory leaves the process alone; one of another node stops it', async (t) => {
  const [dataDir, copy] = [dataDirectory(t), dataDirectory(t)];
  const { port, state } = await echoService(t);
  const first = daemonSide(t, dataDir);
  await serve(first, state);
  await first.plane.detach();
  cpSync(join(dataDir, PID_FILE), join(copy, PID_FILE));
  await serve(daemonSide(t, copy), routing({}));
  await echoOnce(port);
  await daemonSide(t, dataDir, { settings: { ...WITH_DNS, nodeId: 'node-b', dnsHost: null } }).plane.start();
  await assert.rejects(echoOnce(port), { code: 'ECONNREFUSED' });
});

const endings: Readonly<Record<string, (dataDir: string) => void>> = {
  'its directory is deleted': (dataDir) => rmSync(dataDir, { recursive: true }),
  'version 0.1.0 takes the lock': (dataDir) => writeFileSync(join(dataDir, 'swarmd.pid'), '41 99120\n'),
};

for (const [when, cause] of Object.entries(endings)) {
  test(`without a daemon, the process exits when ${when}`, async (t) => {
    const dataDir = dataDirectory(t);
    const side = daemonSide(t, dataDir);
    await serve(side, (await echoService(t)).state);
    await side.plane.detach();
    const pid = pidOf(dataDir);
    cause(dataDir);
    await waitFor('its exit', () => !isPlaneOf(dataDir, pid), SLOW);
  });
}
