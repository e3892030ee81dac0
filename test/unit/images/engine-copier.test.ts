/** A real store and a real endpoint, with an engine that speaks the registry protocol. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { gzipSync } from 'node:zlib';
import { systemClock } from '../../../src/base/clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { hexOf } from '../../../src/model/images/reference.ts';
import type { RegistryLogin } from '../../../src/worker/images/engine.ts';
import { EngineCopier } from '../../../src/worker/images/engine-copier.ts';
import { ImageStore } from '../../../src/worker/images/store.ts';
import { bytesOf, callRegistry, digestOf, FakeImageEngine } from '../../support/fakes/image-engine.ts';
import { soon } from '../rpc/cluster.ts';

const [BASE, ONE, TWO] = [randomBytes(300_000), Buffer.from('one'), Buffer.from('two')];

function setUp(t: TestContext, kind: FakeImageEngine['kind']) {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-copier-'));
  t.after(() => rmSync(root, { recursive: true, force: true }));
  const directory = join(root, 'images');
  const store = new ImageStore(directory);
  const copierOf = (engine: FakeImageEngine) =>
    new EngineCopier(engine, {
      nodeId: 'me',
      store,
      clock: systemClock(),
      log: silentLogger,
      keepsGzip: () => false,
    });
  const engine = new FakeImageEngine(kind);
  const copier = copierOf(engine);
  /** Stores an image, and returns its digest and what the engine sent for it. */
  const copyIn = async (name: string, layers: readonly Buffer[], through = copier) => {
    const digest = await through.copyIn(engine.add(name, layers), () => `kept/${name}`, soon());
    for (const layer of layers) assert.deepEqual(await bytesOf(store.read(digestOf(layer))), layer);
    assert.deepEqual([store.isWhole(digest), readdirSync(store.incoming)], [true, []]);
    assert.deepEqual(temporaryNames(engine), []);
    return { digest, moved: engine.moved.splice(0) };
  };
  return { directory, store, engine, copier, copierOf, copyIn };
}

const temporaryNames = ({ images }: FakeImageEngine): string[] =>
  [...images.keys()].filter((name) => name.startsWith('127.'));

for (const kind of ['classic', 'containerd'] as const) {
  it(`the ${kind} store sends only the layers that are new, also to a restarted node`, async (t) => {
    const { engine, copierOf, copyIn } = setUp(t, kind);
    const first = await copyIn('app:1', [BASE, ONE]);
    assert.deepEqual(first.moved, [BASE, ONE].map(digestOf));
    assert.deepEqual((await copyIn('app:2', [BASE, TWO], copierOf(engine))).moved, [digestOf(TWO)]);
    assert.deepEqual((await copyIn('app:3', [BASE])).moved, []);
    assert.equal((await setUp(t, 'remote').copyIn('app:1', [BASE, ONE])).digest, first.digest);
  });

  it(`a layer that the ${kind} store sends wrongly is not kept`, async (t) => {
    const { directory, engine, copyIn } = setUp(t, kind);
    engine.compress = (layer) => gzipSync(layer === ONE ? TWO : layer);
    assert.equal((await copyIn('app:1', [BASE, ONE])).moved.at(-1), 'save');
    const expected = [BASE, ONE].map((layer) => hexOf(digestOf(layer)));
    assert.deepEqual(readdirSync(join(directory, 'layers')).sort(), expected.sort());
  });
}

it('layers that the classic store got from a registry are pushed if small, and exported if large', async (t) => {
  const { engine, copyIn } = setUp(t, 'classic');
  engine.compressed.add(digestOf(BASE)).add(digestOf(TWO));
  assert.deepEqual((await copyIn('app:1', [BASE, ONE])).moved, [digestOf(ONE), 'save']);
  assert.deepEqual((await copyIn('app:2', [BASE, ONE, TWO])).moved, [digestOf(TWO)]);
});

it('a new top layer that is much of the image is exported, which spares compressing it', async (t) => {
  const { copyIn } = setUp(t, 'classic');
  await copyIn('app:1', [BASE, ONE]);
  const [small, large] = [randomBytes(90_000), randomBytes(110_000)];
  assert.deepEqual((await copyIn('app:2', [BASE, small])).moved, [digestOf(small)]);
  assert.deepEqual((await copyIn('app:3', [BASE, large])).moved, ['save']);
});

const obstacles: Record<string, (engine: FakeImageEngine) => unknown> = {
  'is on another machine': (engine) => (engine.isLocal = false),
  'cannot connect': (engine) => (engine.kind = 'remote'),
  'finds another server at the port': (engine) => (engine.login = async () => {}),
};

for (const [name, arrange] of Object.entries(obstacles)) {
  it(`an engine that ${name} is not told to push`, async (t) => {
    const { engine, copyIn } = setUp(t, 'classic');
    arrange(engine);
    assert.deepEqual((await copyIn('app:1', [BASE, ONE])).moved, ['save']);
  });
}

it('an image without a tag gets no temporary one, whose removal would delete it', async (t) => {
  const { engine, copier } = setUp(t, 'classic');
  await copier.copyIn({ ...engine.add('id', [BASE, ONE]), hasTag: false }, () => 'kept', soon());
  assert.deepEqual(engine.moved, ['save']);
});

it('an upload that cannot be stored ends the push without waiting for the engine', async (t) => {
  const { engine, copyIn } = setUp(t, 'classic');
  const { push } = engine;
  engine.compress = (layer) => gzipSync(layer).subarray(0, 1_000);
  let wasAborted = false;
  engine.push = (tag, login, signal) => push(tag, login, signal).finally(() => (wasAborted = signal.aborted));
  assert.deepEqual([(await copyIn('app:1', [BASE, ONE])).moved, wasAborted], [['save'], true]);
});

it('an endpoint needs its own password, serves one image, and ends with the transfer', async (t) => {
  const { copierOf, copyIn } = setUp(t, 'remote');
  await copyIn('app:1', [BASE, ONE]);
  const { digest } = await copyIn('app:2', [BASE, TWO]);
  const target = new FakeImageEngine('containerd');
  const logins: RegistryLogin[] = [];
  const statuses: number[][] = [];
  const { pull } = target;
  target.pull = async (reference, login, signal) => {
    const stale = { ...login, password: logins.at(-1)?.password ?? '' };
    logins.push(login);
    const path = (layer: Buffer): string => `/v2/any/blobs/${digestOf(layer)}`;
    const responses = [
      await fetch(`http://${login.serveraddress}${path(TWO)}`),
      await callRegistry(stale, path(TWO)),
      await callRegistry(login, path(ONE)),
      await callRegistry(login, path(TWO)),
    ];
    statuses.push(responses.map(({ status }) => status));
    await pull(reference, login, signal);
  };
  for (const tag of ['a:1', 'b:1']) await copierOf(target).copyOut(digest, tag, soon());
  assert.deepEqual(statuses, [
    [401, 401, 404, 200],
    [401, 401, 404, 200],
  ]);
  for (const login of logins) await assert.rejects(callRegistry(login, '/v2/'), /fetch failed/);
});

it('the containerd store pulls only the layers that it lacks, and none that is damaged', async (t) => {
  const { directory, copierOf, copyIn } = setUp(t, 'remote');
  const target = new FakeImageEngine('containerd');
  const copier = copierOf(target);
  await copier.copyOut((await copyIn('app:1', [BASE, ONE])).digest, 'app:1', soon());
  const { digest } = await copyIn('app:2', [BASE, TWO]);
  await copier.copyOut(digest, 'app:2', soon());
  assert.deepEqual([target.loads.length, target.moved], [1, [digestOf(TWO)]]);
  assert.deepEqual([...target.images.keys()], ['app:1', 'app:2']);
  target.images.clear();
  writeFileSync(join(directory, 'layers', hexOf(digestOf(BASE))), randomBytes(BASE.length));
  await assert.rejects(copier.copyOut(digest, 'app:2', soon()), { code: 'CORRUPT' });
  assert.equal(target.images.size, 0);
});

it('a pull that leaves the image incomplete is followed by a whole archive', async (t) => {
  const { copierOf, copyIn } = setUp(t, 'remote');
  await copyIn('app:1', [BASE, ONE]);
  const { digest } = await copyIn('app:2', [BASE, TWO]);
  const target = new FakeImageEngine('containerd');
  target.pull = async (reference) =>
    void target.images.set(reference, { id: 'id', layers: [], sizeBytes: 0, hasTag: false });
  await copierOf(target).copyOut(digest, 'app:2', soon());
  assert.deepEqual([[...target.images.keys()], target.loads[0]?.includes(BASE)], [['app:2'], true]);
});

it('a cancelled push leaves no temporary name, and exports nothing', async (t) => {
  const { engine, copier } = setUp(t, 'classic');
  const abort = new AbortController();
  engine.compress = (layer) => {
    abort.abort(new Error('interrupted'));
    return layer;
  };
  await assert.rejects(
    copier.copyIn(engine.add('app:1', [BASE, ONE]), () => 'kept', abort.signal),
    /interrupted/,
  );
  assert.deepEqual([[...engine.images.keys()], engine.moved], [['app:1'], []]);
});

it("a sweep removes the node's temporary names that no transfer uses, until it succeeds", async (t) => {
  const { engine, copier, copierOf, copyIn } = setUp(t, 'classic');
  assert.equal(copier.needsSweep, false);
  await copyIn('app:1', [BASE, ONE]);
  const foreign = ['127.0.0.1:5000/app:1', '127.0.0.1:5000/swarmd-other:transfer'];
  for (const name of [...foreign, '127.0.0.1:1/swarmd-me:transfer', `127.0.0.1:2/swarmd-me@${digestOf(ONE)}`])
    await engine.tag('app:1', name);
  const restarted = copierOf(engine);
  const { untag, push } = engine;
  engine.untag = () => Promise.reject(new Error('the engine is down'));
  await restarted.sweep(soon());
  engine.untag = untag;
  engine.push = (...args) => restarted.sweep(soon()).then(() => push(...args));
  await restarted.copyIn(engine.add('app:2', [BASE, TWO]), () => 'kept', soon());
  assert.deepEqual(
    [temporaryNames(engine), engine.moved, restarted.needsSweep],
    [foreign, [digestOf(TWO)], false],
  );
});
