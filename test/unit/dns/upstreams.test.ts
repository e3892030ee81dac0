import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { DnsForwarder, type Upstream } from '../../../src/dns/forwarder.ts';
import { HostUpstreams } from '../../../src/dns/host-upstreams.ts';

const [NOERROR, SERVFAIL, NXDOMAIN, REFUSED] = [0, 2, 3, 5];
/** A query for the address of `x`. */
const QUERY = Buffer.from('00010100000100000000000001780000010001', 'hex');

interface FakeServer extends Upstream {
  /** Resolves with the first query. */
  readonly queried: Promise<unknown>;
}

/** A server that responds with `rcode` once that is known. */
async function server(t: TestContext, rcode: number | Promise<number>): Promise<FakeServer> {
  const socket = createSocket('udp4');
  t.after(() => socket.close());
  socket.on('message', (message, from) => {
    void Promise.resolve(rcode).then((code) => {
      message.writeUInt16BE(0x8180 | code, 2);
      socket.send(message, from.port, from.address);
    });
  });
  socket.bind(0, '127.0.0.1');
  await once(socket, 'listening');
  return { host: '127.0.0.1', port: socket.address().port, queried: once(socket, 'message') };
}

async function forward(upstreams: readonly Upstream[], clock = new ManualClock()): Promise<number | null> {
  const answer = await new DnsForwarder({}, { clock, random: seededRandom(1) }).forward(
    QUERY,
    'udp',
    upstreams,
  );
  return answer === null ? null : answer.readUInt8(3) & 15;
}

test('the next server is tried at once after SERVFAIL and REFUSED, but NXDOMAIN is final', async (t) => {
  const failing = [await server(t, SERVFAIL), await server(t, REFUSED)];
  const good = await server(t, NOERROR);
  assert.equal(await forward([...failing, good]), NOERROR);
  assert.equal(await forward(failing), null);
  assert.equal(await forward([await server(t, NXDOMAIN), good]), NXDOMAIN);
  assert.equal(await forward([]), null);
});

test('the response of a slow server still counts after the next one was tried', async (t) => {
  const clock = new ManualClock();
  const late = Promise.withResolvers<number>();
  const [slow, failing] = [await server(t, late.promise), await server(t, SERVFAIL)];
  const result = forward([slow, failing], clock);
  await slow.queried;
  clock.advance(1_500);
  await failing.queried;
  late.resolve(NOERROR);
  assert.equal(await result, NOERROR);
});

test("the host's servers follow a rewrite, a rename and a new link target, and outlast a missing file", (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'resolv-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const [path, next, stub] = [
    join(directory, 'resolv.conf'),
    join(directory, 'next'),
    join(directory, 'stub'),
  ];
  const clock = new ManualClock();
  const upstreams = new HostUpstreams(path, clock);
  const hosts = (): string[] => {
    clock.advance(1_000);
    return upstreams.current().map(({ host }) => host);
  };
  assert.deepEqual(hosts(), []);
  writeFileSync(path, [1, 2, 3, 4].map((last) => `nameserver 192.0.2.${last}\n`).join(''));
  assert.deepEqual(hosts(), ['192.0.2.1', '192.0.2.2', '192.0.2.3']);
  writeFileSync(stub, 'nameserver 127.0.0.53\n');
  symlinkSync(stub, next);
  renameSync(next, path);
  assert.deepEqual(hosts(), ['127.0.0.53']);
  writeFileSync(next, 'nameserver 192.0.2.9\n');
  renameSync(next, stub);
  assert.deepEqual(hosts(), ['192.0.2.9']);
  rmSync(stub);
  assert.deepEqual(hosts(), ['192.0.2.9']);
});
