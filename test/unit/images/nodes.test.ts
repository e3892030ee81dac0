/** Nodes with real stores and real TLS on loopback, a leader in memory, and engines that keep archives. */
import assert from 'node:assert/strict';
import { Hash, randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { gzipSync } from 'node:zlib';
import { systemClock } from '../../../src/base/clock.ts';
import { LEVEL_0_4 } from '../../../src/base/feature-level.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { nodeCalls } from '../../../src/manager/controllers/images/calls.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { type BlobRequest, READ_METHOD } from '../../../src/model/images/messages.ts';
import { engineImage, hexOf } from '../../../src/model/images/reference.ts';
import type { RpcStreamHandler } from '../../../src/rpc/types.ts';
import { NodeImages } from '../../../src/worker/images/node-images.ts';
import { ImageStore } from '../../../src/worker/images/store.ts';
import { bytesOf, digestOf, FakeImageEngine } from '../../support/fakes/image-engine.ts';
import { apiContext, MemoryLog } from '../../support/fixtures/manager.ts';
import { makeCluster, makeNode } from '../../support/fixtures/planner.ts';
import { asNode, createCluster, noHandlers, soon, TestNet } from '../rpc/cluster.ts';

const BASE = randomBytes(700_000);
const authority = await createCluster('cluster');

async function startNodes(t: TestContext, featureLevel = 3) {
  const log = new MemoryLog();
  const net = new TestNet();
  const root = mkdtempSync(join(tmpdir(), 'swarmd-images-'));
  const started: NodeImages[] = [];
  t.after(async () => {
    await Promise.all(started.map((images) => images.stop()));
    await net.stop();
    rmSync(root, { recursive: true, force: true });
  });
  await log.propose(
    [{ kind: 'create', table: 'cluster', object: { ...makeCluster(), featureLevel } }],
    soon(),
  );
  const start = async (id: string) => {
    const credentials = await authority.issue(id.padEnd(25, '0'), 'manager');
    const nodeId = id.padEnd(25, '0') as NodeId;
    const directory = join(root, id);
    const engine = new FakeImageEngine();
    const store = new ImageStore(directory);
    const images = new NodeImages({
      nodeId,
      store,
      engine,
      clock: systemClock(),
      log: silentLogger,
      keepsGzip: () => true,
      callLeader: async (method, params, signal) =>
        await nodeCalls[method]?.(apiContext(log), nodeId, params, signal),
      connect: ({ address }) =>
        net.connect({ address: { host: '127.0.0.1', port: Number(address) } }, asNode(credentials)),
    });
    started.push(images);
    const serve: RpcStreamHandler = images.serve.bind(images);
    const node = { nodeId, directory, engine, store, images, credentials, serve, reads: [] as string[] };
    const read: RpcStreamHandler = (params, stream, context) => {
      node.reads.push((params as BlobRequest).blob);
      return node.serve(params, stream, context);
    };
    const server = await net.listen(credentials, {
      handlers: { ...noHandlers, streams: { [READ_METHOD]: read } },
    });
    const manager = { raftId: 1, address: String(server.address.port) };
    const object = { ...makeNode(nodeId, { description: { hostname: id, featureLevel } }), manager };
    await log.propose([{ kind: 'create', table: 'node', object }], soon());
    return Object.assign(node, { server });
  };
  const [a, b, c] = [await start('a'), await start('b'), await start('c')];
  a.engine.add('app:1', [BASE, Buffer.from('first')]);
  const image = await a.images.push('app:1', soon());
  const ensure = (node: typeof a, { reference, id } = image) => node.images.ensure(reference, id, soon());
  const holders = () => log.store.get('image', image.id)?.holders.map((id) => id[0]);
  return { log, net, a, b, c, image, ensure, holders };
}

it('concurrent tasks share one fetch, and a second image sends and loads only its new layer', async (t) => {
  const { a, b, image, ensure, holders } = await startNodes(t);
  await Promise.all([ensure(b), ensure(b), b.images.sync({ digest: image.id }, soon())]);
  assert.deepEqual(a.reads, [image.id, digestOf(BASE), digestOf(Buffer.from('first'))]);
  assert.deepEqual([holders(), image.platform.architecture], [['a', 'b'], 'arm64']);
  a.engine.add('app:2', [BASE, Buffer.from('second')]);
  const next = await a.images.push('app:2', soon());
  await ensure(b, next);
  assert.deepEqual(a.reads.slice(3), [next.id, digestOf(Buffer.from('second'))]);
  assert.deepEqual(
    b.engine.loads.map((archive) => archive.includes(BASE)),
    [true, false],
  );
});

it('each node hashes a layer once, and once more after a restart', async (t) => {
  const { a, b, c, ensure } = await startNodes(t);
  const layer = randomBytes(2_500_000);
  const digest = digestOf(layer);
  a.engine.add('app:2', [layer]);
  const { mock } = t.mock.method(Hash.prototype, 'update');
  const passes = (): number =>
    Math.round(
      mock.calls.reduce((sum, call) => sum + Buffer.byteLength(call.arguments[0]), 0) / layer.length,
    );
  const image = await a.images.push('app:2', soon());
  await Promise.all([ensure(b, image), ensure(c, image)]);
  assert.deepEqual([passes(), c.engine.loads[0]?.includes(layer)], [3, true]);
  const [restarted, damaged] = [new ImageStore(b.directory), new ImageStore(c.directory)];
  await restarted.tidy();
  for (let n = 0; n < 3; n++) assert.ok(layer.equals(await bytesOf(restarted.read(digest))));
  assert.equal(passes(), 4);
  writeFileSync(join(c.directory, 'layers', hexOf(digest)), layer.toReversed());
  await assert.rejects(bytesOf(damaged.read(digest)), { code: 'CORRUPT' });
  // A store that has checked the digest finds the same damage by the CRC.
  writeFileSync(join(b.directory, 'layers', hexOf(digest)), layer.toReversed());
  await assert.rejects(bytesOf(restarted.read(digest)), { code: 'CORRUPT' });
});

const TEXT = Buffer.alloc(3_000_000, 'text');

async function pushCompressed(t: TestContext, featureLevel = LEVEL_0_4) {
  const nodes = await startNodes(t, featureLevel);
  nodes.a.engine.kind = 'classic';
  nodes.a.engine.add('app:2', [TEXT, randomBytes(1_000)]);
  const image = await nodes.a.images.push('app:2', soon());
  const fetch = (node: typeof nodes.a) => node.images.sync({ digest: image.id }, soon());
  return { ...nodes, image, fetch, layer: digestOf(TEXT) };
}

it("a manager's layer stays compressed on other nodes, and in a backup", async (t) => {
  const { b, image, ensure, layer } = await pushCompressed(t);
  await ensure(b, image);
  assert.ok(b.engine.loads[0]?.includes(gzipSync(TEXT)) && image.sizeBytes > TEXT.length);
  await b.images.linkInto(image.id, join(b.directory, 'backup'), soon());
  const restored = new ImageStore(join(b.directory, 'backup'));
  await restored.tidy();
  assert.equal(await restored.storedBytes(image.id), image.sizeBytes);
  assert.ok(TEXT.equals(await bytesOf(restored.readPlain(layer))));
});

it('a manager keeps the layers of an image that it offers compressed too', async (t) => {
  const { a } = await startNodes(t, LEVEL_0_4);
  a.engine.kind = 'classic';
  a.engine.add('app:2', [TEXT, randomBytes(1_000)]);
  await a.images.offer('app:2', soon());
  assert.equal(a.store.gzipOf(digestOf(TEXT))?.plainBytes, TEXT.length);
});

it("a worker's compressed layer is refused, and its plain bytes are taken", async (t) => {
  const { log, a, b, fetch, layer } = await pushCompressed(t);
  const { manager, ...node } = log.store.get('node', a.nodeId) ?? assert.fail();
  const object = { ...node, rpcAddress: manager?.address ?? '' };
  await log.propose([{ kind: 'update', table: 'node', object, expect: node.meta.version }], soon());
  const sound = a.serve;
  a.serve = (params, ...rest) => sound({ ...(params as BlobRequest), acceptsGzip: true }, ...rest);
  await assert.rejects(fetch(b), { message: /do not have the digest/ });
  a.serve = sound;
  await fetch(b);
  assert.ok(TEXT.equals(await bytesOf(b.store.read(layer))));
});

for (const level of [3, LEVEL_0_4]) {
  it(`a damaged compressed layer is deleted when a node of level ${level} reads it`, async (t) => {
    const { a, b, fetch, layer } = await pushCompressed(t, level);
    const name = `${hexOf(layer)}.${hexOf(a.store.fileDigest(layer))}.${TEXT.length}`;
    writeFileSync(join(a.directory, 'layers', name), gzipSync(TEXT, { level: 0 }).fill(255, 10, 99));
    await assert.rejects(fetch(b), { message: /is damaged/ });
    assert.deepEqual([a.store.hasLayer(layer), b.store.hasLayer(layer)], [false, false]);
  });
}

const faults: Record<string, readonly [RpcStreamHandler, RegExp]> = {
  'sends wrong bytes': [(_params, stream) => stream.write(randomBytes(100)), /do not have the digest/],
  'never stops sending': [
    async (_params, stream) => {
      for (;;) await stream.write(BASE);
    },
    /more bytes than the image has/,
  ],
  'dies half-way': [
    async (_params, stream, { connection }) => {
      await stream.write(BASE.subarray(0, 1_000));
      connection.close('killed');
    },
    /killed|lost|closed/,
  ],
};

for (const [name, [fault, reason]] of Object.entries(faults)) {
  it(`a holder that ${name} gets nothing into the engine, and another is tried`, async (t) => {
    const { a, b, c, image, ensure } = await startNodes(t);
    const sound = a.serve;
    a.serve = (params, ...rest) =>
      ((params as BlobRequest).blob === digestOf(BASE) ? fault : sound)(params, ...rest);
    await assert.rejects(ensure(c), { code: 'UNAVAILABLE', message: reason });
    assert.deepEqual([c.engine.loads, c.store.hasLayer(digestOf(BASE))], [[], false]);
    a.serve = sound;
    await b.images.sync({ digest: image.id }, soon());
    // Whichever holder is asked first fails.
    let faultsLeft = 1;
    for (const node of [a, b]) {
      const own = node.serve;
      node.serve = (...args) => (faultsLeft-- > 0 ? fault : own)(...args);
    }
    await ensure(c);
    assert.ok(faultsLeft < 0 && c.engine.loads[0]?.includes(BASE));
  });
}

it('a holder whose file is damaged stops being one, and a new push repairs the image', async (t) => {
  const { a, b, ensure, holders } = await startNodes(t);
  writeFileSync(join(a.directory, 'layers', hexOf(digestOf(BASE))), randomBytes(BASE.length));
  await assert.rejects(ensure(b), /image app:1: no node could provide it \(a: .* is damaged\)/);
  await a.images.report();
  assert.deepEqual(holders(), []);
  await assert.rejects(ensure(b), /no node has a copy any more/);
  await a.images.push('app:1', soon());
  await ensure(b);
});

it("damage to a node's own copy is found before the engine has the image, and is fetched again", async (t) => {
  const { b, image, ensure } = await startNodes(t);
  await b.images.sync({ digest: image.id }, soon());
  writeFileSync(join(b.directory, 'layers', hexOf(digestOf(BASE))), randomBytes(BASE.length));
  await assert.rejects(ensure(b), { code: 'UNAVAILABLE', message: /damaged/ });
  assert.equal(b.engine.images.size, 0);
  await ensure(b);
  assert.ok(b.engine.loads[0]?.includes(BASE));
});

it('a holder serves only the parts of cluster images, and only to members', async (t) => {
  const { log, net, a, b, image } = await startNodes(t);
  const read = async (request: BlobRequest): Promise<unknown[]> => {
    const connection = await net.connect(a.server, asNode(b.credentials));
    return await Array.fromAsync(connection.openStream(READ_METHOD, request, { signal: soon() }));
  };
  a.engine.add('private', [Buffer.from('private')]);
  const { id, layers } = a.engine.images.get('private') ?? assert.fail();
  await assert.rejects(read({ image: id, blob: id }), { code: 'NOT_FOUND' });
  await assert.rejects(read({ image: image.id, blob: layers[0] ?? '' }), { code: 'NOT_FOUND' });
  await assert.rejects(read({ image: image.id, blob: 'sha256:../x' }), { code: 'INVALID_ARGUMENT' });
  assert.equal((await read({ image: image.id, blob: image.id })).length, 1);
  await log.propose([{ kind: 'delete', table: 'node', id: b.nodeId, expect: null }], soon());
  await assert.rejects(read({ image: image.id, blob: image.id }), { code: 'PERMISSION_DENIED' });
});

it("a released image takes its tag and its own layers along, but not shared layers or the user's tag", async (t) => {
  const { log, a, image } = await startNodes(t);
  a.engine.add('app:2', [BASE]);
  const kept = await a.images.push('app:2', soon());
  await log.propose([{ kind: 'delete', table: 'image', id: image.id, expect: null }], soon());
  await a.images.report();
  assert.deepEqual([...a.engine.images.keys()], ['app:1', 'app:2', engineImage(kept.reference)]);
  assert.deepEqual(readdirSync(join(a.directory, 'layers')), [hexOf(digestOf(BASE))]);
  const reopened = new ImageStore(a.directory);
  await reopened.tidy();
  assert.deepEqual(reopened.report, { whole: [kept.id], partial: [] });
});

it('a report during a push does not remove the image that is not registered yet', async (t) => {
  const { a } = await startNodes(t);
  a.engine.add('app:2', [Buffer.from('other')]);
  const { tag } = a.engine;
  a.engine.tag = async (...args) => {
    await tag(...args);
    await a.images.report();
    return undefined;
  };
  const { id, reference } = await a.images.push('app:2', soon());
  assert.ok(a.store.isWhole(id) && a.engine.images.has(engineImage(reference)));
});
