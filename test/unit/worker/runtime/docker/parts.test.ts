import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { PassThrough, Readable } from 'node:stream';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { inspect } from 'node:util';
import { systemClock } from '../../../../../src/base/clock.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { silentLogger } from '../../../../../src/base/log.ts';
import type { LogBatch, LogRecord } from '../../../../../src/model/task-io.ts';
import { rejectTmpfsPath } from '../../../../../src/worker/runtime/docker/channels.ts';
import {
  DockerEngine,
  engineAddress,
  engineFacts,
  parseEvent,
} from '../../../../../src/worker/runtime/docker/engine.ts';
import { engineError, pullError } from '../../../../../src/worker/runtime/docker/errors.ts';
import {
  DockerImages,
  PULL_SILENCE_MS,
  pullFailure,
  withTag,
} from '../../../../../src/worker/runtime/docker/image.ts';
import { engineClient } from '../../../../../src/worker/runtime/docker/dockerode.ts';
import {
  GATHER,
  gathered,
  logBatches,
  parsePosition,
  sinceOf,
} from '../../../../../src/worker/runtime/docker/logs.ts';
import { FakeEngine } from '../../../../support/fakes/engine.ts';
import { waitFor } from '../../../../support/wait.ts';
import { MASK } from '../../../../../src/model/access/value-search.ts';
import { CONCEALED_LABEL } from '../../../../../src/model/variables/concealed.ts';
import { attributeReader } from '../../../../../src/worker/runtime/docker/log-attributes.ts';
import { logFrames } from '../../../../../src/http/docker/routes/logs.ts';

test('engine addresses', () => {
  assert.equal(engineAddress('unix:///run/d.sock').socketPath, '/run/d.sock');
  const { protocol, host, port } = engineAddress('tcp://10.0.0.1:2375');
  assert.deepEqual([protocol, host, port], ['http', '10.0.0.1', 2_375]);
  assert.throws(() => engineAddress('npipe:x'), { code: 'INVALID_ARGUMENT' });
});

test('calls to an engine that accepts and never responds time out, as an outage', async (t) => {
  const server = createServer(() => {});
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.after(() => {
    server.closeAllConnections();
    server.close();
  });
  const { port } = server.address() as AddressInfo;
  const engine = new DockerEngine(`tcp://127.0.0.1:${port}`, {
    clock: systemClock(),
    log: silentLogger,
    labels: [],
    onEvent: () => {},
    onConnected: () => {},
  });
  const call = engine.call(
    'look',
    new AbortController().signal,
    (signal) => engine.reads.getContainer('x').inspect({ abortSignal: signal } as object),
    50,
  );
  await assert.rejects(call, (error: { code: string; details: { waits?: boolean } }) => {
    assert.deepEqual([error.code, error.details.waits], ['UNAVAILABLE', true]);
    return true;
  });
});

test('the configured address is used, not one from the environment', (t) => {
  process.env['DOCKER_HOST'] = 'tcp://192.0.2.1:2376';
  t.after(() => delete process.env['DOCKER_HOST']);
  const engine = new DockerEngine('unix:///run/own.sock', {
    clock: systemClock(),
    log: silentLogger,
    labels: [],
    onEvent: () => {},
    onConnected: () => {},
  });
  const modem = engine.reads.modem as { host?: string; socketPath?: string };
  assert.deepEqual([modem.host, modem.socketPath], [undefined, '/run/own.sock']);
});

test('pings detect an engine that hangs, and its recovery', async (t) => {
  let hangs = false;
  const server = createServer((request, response) => {
    if (hangs) return;
    if (request.url?.startsWith('/events') === true) response.writeHead(200).flushHeaders();
    else response.end(request.url?.startsWith('/info') === true ? '{"ServerVersion":"1"}' : 'OK');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const clock = new ManualClock();
  let connections = 0;
  const engine = new DockerEngine(`tcp://127.0.0.1:${(server.address() as AddressInfo).port}`, {
    clock,
    log: silentLogger,
    labels: [],
    onEvent: () => {},
    onConnected: () => (connections += 1),
  });
  t.after(async () => {
    await engine.close();
    server.closeAllConnections();
    server.close();
  });
  const facts = (wanted: string | undefined): Promise<boolean> =>
    waitFor(`version ${wanted}`, async () => {
      clock.advance(100);
      return (await engine.facts(new AbortController().signal))?.engineVersion === wanted;
    });
  await facts('1');
  const beforeMs = clock.nowMs();
  assert.equal(engine.wasDownAt(beforeMs), false);
  clock.advance(60_000);
  hangs = true;
  await facts(undefined);
  const awayMs = clock.nowMs();
  assert.equal(engine.wasDownAt(awayMs), true);
  hangs = false;
  await facts('1');
  assert.equal(connections, 2);
  assert.deepEqual(
    [beforeMs, awayMs, clock.nowMs() + 1].map((atMs) => engine.wasDownAt(atMs)),
    [false, true, false],
  );
});

test('engine errors: outages are retried; rejections give the reason, then the operation', () => {
  const refused = engineError(
    Object.assign(new Error('x'), { code: 'ECONNREFUSED' }),
    'unix:///s',
    'start it',
  );
  assert.deepEqual([refused.code, refused.details['waits']], ['UNAVAILABLE', true]);
  for (const [statusCode, code] of [
    [400, 'INVALID_ARGUMENT'],
    [404, 'NOT_FOUND'],
    [409, 'CONFLICT'],
    [500, 'RUNTIME'],
  ] as const) {
    const error = Object.assign(new Error('(HTTP code)'), { statusCode, json: { message: 'because' } });
    const mapped = engineError(error, 'unix:///s', 'start it');
    assert.deepEqual([mapped.code, mapped.message], [code, 'because (start it)']);
  }
  const message =
    'driver failed programming external connectivity: (iptables failed: iptables --wait -t nat -A DOCKER -p tcp: iptables: No chain/target/match by that name.\n (exit status 1))';
  const flushed = Object.assign(new Error('(HTTP code)'), { statusCode: 500, json: { message } });
  assert.match(
    engineError(flushed, 'unix:///s', 'start it').message,
    /^restart the engine of this node.*\(start it\)$/s,
  );
});

test('a failed container start reports its cause, without the prefixes of shim and runtime', () => {
  const cause = 'exec: "nosuch": executable file not found in $PATH';
  for (const layers of [
    'failed to create shim task: OCI runtime create failed: runc create failed: unable to start container process: ',
    'failed to create task for container: failed to create shim task: OCI runtime create failed: runc create failed: unable to start container process: ',
    'OCI runtime create failed: container_linux.go:380: starting container process caused: ',
  ]) {
    const json = { message: `${layers}${cause}: unknown` };
    const error = Object.assign(new Error('(HTTP code)'), { statusCode: 400, json });
    assert.equal(engineError(error, 'unix:///s', 'start it').message, `${cause} (start it)`);
  }
});

test('registry errors are classified as missing, forbidden or unreachable', () => {
  for (const [text, code] of [
    ['manifest for nginx:nope not found: manifest unknown: manifest unknown', 'NOT_FOUND'],
    [
      'pull access denied for x, repository does not exist or may require docker login: denied',
      'PERMISSION_DENIED',
    ],
    ['Get "https://r/v2/": unauthorized: authentication required', 'PERMISSION_DENIED'],
    [
      'Get "https://registry-1.docker.io/v2/": dial tcp: lookup registry-1.docker.io: no such host',
      'UNAVAILABLE',
    ],
    ['Get "http://127.0.0.1:9/v2/": dial tcp 127.0.0.1:9: connect: connection refused', 'UNAVAILABLE'],
    ['toomanyrequests: You have reached your pull rate limit', 'UNAVAILABLE'],
    ['invalid reference format', 'INVALID_ARGUMENT'],
    ['no space left on device', 'RUNTIME'],
  ] as const) {
    const error = pullError('img', text);
    assert.equal(error.code, code, text);
    assert.equal(error.details['waits'], undefined);
  }
});

test('a pull’s progress, and references without a tag', () => {
  assert.equal(pullFailure('{"status":"Pulling"}'), null);
  assert.equal(pullFailure('{"errorDetail":{"message":"bad"},"error":"bad"}'), 'bad');
  assert.equal(withTag('host:5000/app'), 'host:5000/app:latest');
  assert.equal(withTag('app:1'), 'app:1');
  assert.equal(withTag('app@sha256:00'), 'app@sha256:00');
});

test('events and facts of the engine', () => {
  const line = '{"Type":"container","Action":"die","Actor":{"Attributes":{"swarmd.task":"t"}}}';
  assert.deepEqual(parseEvent(line), { action: 'die', labels: { 'swarmd.task': 't' } });
  assert.equal(parseEvent('not json'), null);
  const facts = engineFacts({
    OSType: 'linux',
    Architecture: 'x86_64',
    NCPU: 2,
    MemTotal: 5,
    ServerVersion: '20.10',
    Labels: ['a=b=c', 'd'],
    Plugins: { Volume: ['local'], Network: null },
    GenericResources: [
      { DiscreteResourceSpec: { Kind: 'ssd', Value: 3 } },
      { NamedResourceSpec: { Kind: 'gpu', Value: 'u1' } },
      { NamedResourceSpec: { Kind: 'gpu', Value: 'u2' } },
    ],
  });
  assert.deepEqual(facts, {
    platform: { os: 'linux', architecture: 'x86_64' },
    resources: {
      nanoCpus: 2e9,
      memoryBytes: 5,
      generic: { ssd: 3, gpu: 2 },
      genericNames: { gpu: ['u1', 'u2'] },
    },
    runtimes: ['docker'],
    engineVersion: '20.10',
    engineRuntimes: [],
    engineLabels: { a: 'b=c', d: '' },
    plugins: [{ type: 'Volume', name: 'local' }],
  });
});

function frame(stream: number, text: string | Buffer): Buffer {
  const payload = Buffer.from(text);
  const head = Buffer.alloc(8);
  head[0] = stream;
  head.writeUInt32BE(payload.length, 4);
  return Buffer.concat([head, payload]);
}

async function* cutInto(bytes: Buffer, size: number): AsyncGenerator<Buffer> {
  for (let i = 0; i < bytes.length; i += size) {
    await Promise.resolve();
    yield bytes.subarray(i, i + size);
  }
}

async function recordsOf(batches: AsyncIterable<LogBatch>): Promise<readonly LogRecord[]> {
  const records: LogRecord[] = [];
  for await (const batch of batches) records.push(...batch.records);
  return records;
}

test('log frames are reassembled from arbitrary chunks', async () => {
  const stamp = '2026-01-02T03:04:05.678901234Z';
  const bytes = Buffer.concat([
    frame(1, `${stamp} über\n`),
    frame(2, `${stamp} \n`),
    frame(1, Buffer.concat([Buffer.from(`${stamp} `), Buffer.from([0xff, 0, 0x41, 10])])),
    frame(1, `${stamp} end`),
  ]);
  const atMs = Date.UTC(2026, 0, 2, 3, 4, 5) + 678.901234;
  for (const size of [1, 3, 7, 1_000]) {
    assert.deepEqual(await recordsOf(logBatches(cutInto(bytes, size), false, null)), [
      { stream: 'stdout', atMs, line: 'über' },
      { stream: 'stderr', atMs, line: '' },
      { stream: 'stdout', atMs, line: '\ufffd\0A', bytes: Buffer.from([0xff, 0, 0x41]).toString('base64') },
      { stream: 'stdout', atMs, line: 'end', partial: true },
    ]);
  }
  const tty = Buffer.from(`${stamp} one\r\n${stamp} two`);
  const lines = await recordsOf(logBatches(cutInto(tty, 5), true, null));
  assert.deepEqual(
    lines.map(({ line }) => line),
    ['one', 'two'],
  );
  assert.match(
    logFrames({ records: lines } as never, { stdout: true } as never, true).toString(),
    /^one\r\ntwo/,
  );
});

test('the attributes of a line are kept apart from it, without the values of secrets', async () => {
  const Labels = { [CONCEALED_LABEL]: JSON.stringify({ env: ['KEY'], command: [], args: [] }) };
  const reader = attributeReader({
    Config: { Labels },
    HostConfig: { LogConfig: { Config: { env: 'KEY,os' } } },
  } as never);
  const stamp = '2026-01-02T03:04:05.678901234Z';
  const long = 'x'.repeat(16 * 1024);
  const log = Buffer.from(`${stamp} KEY=hidden,os=a+b ${long}${stamp}  one two\n`);
  const records = await recordsOf(logBatches(cutInto(log, 33), true, null, reader));
  assert.deepEqual(
    records.map(({ line, attributes }) => [line, attributes]),
    [
      [long, `KEY=${encodeURIComponent(MASK)},os=a+b`],
      ['one two', undefined],
    ],
  );
});

test('the first line of a log comes at once, and those that follow it closely come together', async () => {
  const [clock, engine] = [new ManualClock(), new PassThrough()];
  const chunks = gathered(engine, clock, new AbortController().signal);
  engine.write('a');
  assert.equal(String((await chunks.next()).value), 'a');
  const second = chunks.next();
  for (const line of 'bcd') {
    engine.write(line);
    await setImmediate();
  }
  clock.advance(GATHER.ms);
  assert.equal(String((await second).value), 'bcd');
});

test('reading resumes after a position, also among lines with one timestamp', async () => {
  const stamps = [5, 5, 5, 6, 6, 7].map((second) => `2026-01-02T03:04:0${second}.000000001Z`);
  const all = stamps.map((stamp, index) => frame(1 + (index % 2), `${stamp} ${index}\n`));
  const positions: string[] = [];
  for await (const { position } of logBatches(Readable.from(all), false, null)) positions.push(position);
  assert.equal(positions.length, all.length);
  for (const [index, position] of positions.entries()) {
    const after = parsePosition(position);
    assert.ok(after !== null);
    assert.equal(sinceOf(after), `${Date.parse(after.stamp) / 1_000}.000000001`);
    // The engine resends every line with that timestamp.
    const again = all.filter((_, other) => (stamps[other] ?? '') >= after.stamp);
    const rest = await recordsOf(logBatches(Readable.from(again), false, after));
    assert.deepEqual(
      rest.map(({ line }) => Number(line)),
      all.map((_, other) => other).slice(index + 1),
    );
  }
  assert.equal(parsePosition('10:20'), null);
});

test('a pull may start slowly and run indefinitely with progress, but fails on silence', async (t) => {
  const fake = new FakeEngine();
  await fake.start();
  t.after(() => fake.kill());
  fake.slowImages.add('slow:1');
  const clock = new ManualClock();
  const engine = new DockerEngine(fake.host, {
    clock,
    log: silentLogger,
    labels: [],
    onEvent: () => {},
    onConnected: () => {},
  });
  let heard = 0;
  const images = new DockerImages(engine, {
    monotonicMs: () => clock.monotonicMs(),
    setTimer: (delayMs, callback) => {
      // Reset whenever data arrives.
      if (delayMs === PULL_SILENCE_MS) heard += 1;
      return clock.setTimer(delayMs, callback);
    },
  });
  const ensure = () => images.ensure('slow:1', new AbortController().signal);
  const first = ensure();
  const pull = await waitFor('the pull', () => fake.slowPulls.get('slow:1'));
  clock.advance(PULL_SILENCE_MS - 1);
  for (const current of [1e6, 2e6, 3e6]) {
    const before = heard;
    pull.tell({ id: 'a', status: 'Downloading', progressDetail: { current, total: 9e6 } });
    await waitFor('progress', () => heard > before);
    clock.advance(PULL_SILENCE_MS - 1);
  }
  pull.finish();
  assert.deepEqual(await first, { isNew: true });
  fake.images.delete('slow:1');
  const second = ensure();
  const silent = await waitFor(
    'another pull',
    () => fake.slowPulls.get('slow:1') !== pull && fake.slowPulls.get('slow:1'),
  );
  silent.tell({ status: 'Pulling' });
  const failure = second.then(() => 'pulled', String);
  await waitFor('the end of the silence', async () => {
    clock.advance(PULL_SILENCE_MS);
    return silent.isLeft;
  });
  assert.match(await failure, /no progress|no answer/);
});

test('a copy into a tmpfs of a task is refused: the engine would lose it', () => {
  const mount = (
    type: 'tmpfs' | 'volume',
    target: string,
  ): Parameters<typeof rejectTmpfsPath>[0]['Mounts'][number] => ({
    Type: type,
    Source: '',
    Destination: target,
    Mode: '',
    RW: true,
    Propagation: '',
  });
  const info = { Mounts: [mount('tmpfs', '/scratch'), mount('volume', '/scratch/kept')] };
  for (const path of ['/scratch', 'scratch/', '/scratch/a/b', '/etc/../scratch/x'])
    assert.throws(() => rejectTmpfsPath(info, path), /\/scratch of the task is in memory/);
  for (const path of ['/scratch2', '/', '/scratch/kept/x']) rejectTmpfsPath(info, path);
});

test('the HTTP agent, which the library inspects on every request, is cheap to inspect', () => {
  for (const use of ['reads', 'changes'] as const) {
    const { agent } = engineClient({ socketPath: '/none' }, use).modem as { agent?: unknown };
    assert.match(inspect(agent, { showHidden: true, depth: null }), /^\w+$/);
  }
});
