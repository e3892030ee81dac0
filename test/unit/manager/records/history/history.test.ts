/** The history on disk: damage, limits, clocks, encryption, and reading events. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { cpSync, mkdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { zstdDecompressSync } from 'node:zlib';
import { gapsOf, spanAt } from '../../../../../src/manager/records/history/coverage.ts';
import type { EventQuery } from '../../../../../src/manager/records/history/event-log.ts';
import { decodeFrames } from '../../../../../src/manager/records/history/frames.ts';
import { PAST_CALLS_MAX } from '../../../../../src/manager/records/history/past-views.ts';
import { RETRY_MS } from '../../../../../src/manager/records/history/recorder.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import { aCluster, aService, aServiceSpec } from '../../../../support/fixtures/builders.ts';
import { type Host, START_MS, signal, World } from './hosts.ts';

const HOUR_MS = 3_600_000;

/** Everything that someone without keys can get out of a host's files. */
function readable(host: Host): string {
  const frames = host.files().flatMap((path) => decodeFrames(readFileSync(path)));
  const texts = frames.map(({ kind, payload }) => {
    const bytes = Buffer.from(payload);
    try {
      return zstdDecompressSync(
        kind === 'events' ? bytes.subarray(4 + 4 * bytes.readUInt32BE()) : bytes,
      ).toString();
    } catch {
      return bytes.toString();
    }
  });
  return texts.join('');
}

function addServices(world: World, count: number): number[] {
  return Array.from({ length: count }, () => world.addService(`s${world.store.index}`));
}

describe('times without an answer', () => {
  test('before the beginning, in a gap and in the future, the error says what there is', async () => {
    await using world = new World();
    const host = await world.join();
    world.addService('a');
    await host.stop();
    addServices(world, 3);
    host.snapshotIndex = world.store.index;
    world.advance(1_000);
    await host.start();
    await assert.rejects(host.stateAt(START_MS - 1_000), {
      code: 'FAILED_PRECONDITION',
      message: 'the history does not have 2026-02-28T23:59:59Z: it begins at 2026-03-01T00:00:00Z',
    });
    await assert.rejects(host.stateAt(START_MS + 3_000), {
      message: /has recorded the time from 2026-03-01T00:00:01Z to 2026-03-01T00:00:05Z$/,
      details: { beginsAtMs: START_MS, gapFromMs: START_MS + 1_000, gapToMs: START_MS + 5_000 },
    });
    await assert.rejects(host.stateAt(world.nowMs + HOUR_MS), {
      code: 'INVALID_ARGUMENT',
      message: /in the future/,
    });
  });

  test("a snapshot at a leader's empty entry leaves no gap", async () => {
    await using world = new World();
    const host = await world.join();
    const atMs = world.addService('a');
    await host.compact();
    await host.stop();
    host.snapshotIndex += 1;
    world.advance(HOUR_MS);
    await host.start();
    assert.deepEqual(await host.stateAt(atMs + 1), world.stateAt(atMs));
  });

  test('a kill at the moment that Raft drops its log leaves no gap', async () => {
    await using world = new World();
    const host = await world.join();
    const atMs = world.addService('a');
    world.addService('b');
    await host.compact();
    const copy = join(world.root, 'at-the-kill');
    cpSync(host.directory, copy, { recursive: true });
    await host.stop();
    rmSync(host.directory, { recursive: true });
    cpSync(copy, host.directory, { recursive: true });
    await host.start();
    assert.deepEqual(await host.stateAt(atMs), world.stateAt(atMs));
  });

  test('a segment that ends inside a copied one leaves no gap', () => {
    const copied = { after: 3, lastIndex: 9, firstMs: 200, lastMs: 400 };
    const spans = [
      copied,
      { after: 5, lastIndex: 5, firstMs: 100, lastMs: 100 },
      { after: 9, lastIndex: 12, firstMs: 500, lastMs: 600 },
    ];
    assert.deepEqual(gapsOf(spans, true, 700), []);
    assert.equal(spanAt(spans, true, 300), copied);
  });

  test('a question about a gap copies it from a manager that has come back', async () => {
    await using world = new World();
    const old = await world.join();
    const [atMs = 0] = addServices(world, 3);
    old.isConnected = false;
    const joined = await world.join(world.store.index);
    await assert.rejects(joined.stateAt(atMs), { code: 'FAILED_PRECONDITION' });
    old.isConnected = true;
    world.advance(10_000);
    assert.deepEqual(await joined.stateAt(atMs), world.stateAt(atMs));
  });

  test('a gap that opens while another is being copied is copied too', async () => {
    await using world = new World();
    const [old, host] = [await world.join(), await world.join()];
    const fallBehind = async (): Promise<number> => {
      host.isFollowing = false;
      const [atMs = 0] = addServices(world, 3);
      host.install(world.store.index - 1);
      host.applyAll();
      await host.written();
      return atMs;
    };
    const [asked, answer] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const segment = old.history.segment.bind(old.history);
    old.history.segment = async function* (span) {
      asked.resolve();
      await answer.promise;
      yield* segment(span);
    };
    const first = await fallBehind();
    await asked.promise;
    const second = await fallBehind();
    answer.resolve();
    await host.history.startWhen(Promise.resolve(true));
    await old.stop();
    for (const atMs of [first, second]) assert.deepEqual(await host.stateAt(atMs), world.stateAt(atMs));
  });
});

describe('damage', () => {
  test('a flipped byte costs the rest of its segment, which another manager then supplies', async () => {
    await using world = new World();
    const [host, other] = [await world.join(), await world.join()];
    other.isConnected = false;
    const times = addServices(world, 10);
    await host.stop();
    const [file = ''] = host.files();
    const bytes = readFileSync(file);
    bytes.writeUInt8(bytes.readUInt8(bytes.length >> 1) ^ 1, bytes.length >> 1);
    writeFileSync(file, bytes);
    await host.start();
    const [early = 0, late = 0] = [times[0], times[8]];
    await assert.rejects(host.stateAt(late), { code: 'FAILED_PRECONDITION' });
    assert.deepEqual(host.warnings, ['a file of the history is damaged; its intact part is kept']);
    assert.deepEqual(await host.stateAt(early), world.stateAt(early));
    other.isConnected = true;
    world.advance(10_000);
    assert.deepEqual(await host.stateAt(late), world.stateAt(late));
  });

  test('failed writes leave a known gap, and recording resumes', async () => {
    await using world = new World();
    const host = await world.join();
    const [before = 0] = addServices(world, 2);
    await host.stop();
    await host.start();
    const away = `${host.directory}.away`;
    renameSync(host.directory, away);
    const [lost = 0] = addServices(world, 3);
    await host.written();
    assert.ok(host.warnings.includes('the history cannot be written, and will have a gap on this manager'));
    await assert.rejects(host.stateAt(lost), { code: 'FAILED_PRECONDITION' });
    renameSync(away, host.directory);
    world.advance(RETRY_MS);
    const after = world.addService('after');
    for (const atMs of [before, after]) assert.deepEqual(await host.stateAt(atMs), world.stateAt(atMs));
    await assert.rejects(host.stateAt(lost), { code: 'FAILED_PRECONDITION' });
    assert.equal((await host.history.read({ limit: 100 }, signal)).gaps.length, 1);
  });

  test('a disk that is nearly full is left to the Raft log', async () => {
    await using world = new World({}, { freeBytes: Number.MAX_SAFE_INTEGER });
    const host = await world.join();
    addServices(world, 3);
    await assert.rejects(host.stateAt(world.nowMs), { message: /has none yet; its log says why/ });
    assert.deepEqual(host.warnings, ['the history cannot be written, and will have a gap on this manager']);
    assert.deepEqual([host.files(), host.store.count('service')], [[], 3]);
  });

  test('a disk that falls behind costs a gap instead of memory', async () => {
    await using world = new World({}, { blockChanges: 1, backlogChanges: 5 });
    const host = await world.join();
    const times = addServices(world, 20);
    await assert.rejects(host.stateAt(times[15] ?? 0), { code: 'FAILED_PRECONDITION' });
    assert.deepEqual(await host.stateAt(times[2] ?? 0), world.stateAt(times[2] ?? 0));
  });

  test('a newer format is left as it is, and the manager runs without a history', async () => {
    await using world = new World();
    const host = await world.join();
    await host.stop();
    writeFileSync(join(host.directory, 'format.json'), '{"format":2}');
    const files = host.files();
    await host.start();
    world.addService('a');
    await assert.rejects(host.stateAt(world.nowMs), { message: /keeps no history: .* newer swarmd/ });
    assert.deepEqual(host.files(), files);
  });

  test('an unusable directory does not stop the manager', async () => {
    await using world = new World();
    const host = await world.join();
    await host.stop();
    rmSync(join(host.directory, 'format.json'));
    mkdirSync(join(host.directory, 'format.json'));
    await host.start();
    world.addService('a');
    assert.equal(host.store.count('service'), 1);
    await assert.rejects(host.events(), { message: /keeps no history: EISDIR/ });
  });

  test("another member's history is deleted", async () => {
    await using world = new World();
    const host = await world.join();
    addServices(world, 2);
    await host.stop();
    Object.assign(host, { memberId: 9, snapshotIndex: world.store.index });
    await host.start();
    await assert.rejects(host.stateAt(START_MS), { code: 'FAILED_PRECONDITION' });
  });

  for (const replaced of [0, 1, 5]) {
    test(`entries that a forced new cluster lost are not mixed with the ${replaced} that replace them`, async () => {
      await using world = new World();
      const host = await world.join();
      const [kept = 0] = addServices(world, 2);
      const contents = world.store.contents();
      addServices(world, 3);
      await host.stop();
      world.entries.length = contents.index;
      world.store.load(contents);
      for (let count = 0; count < replaced; count++) world.addService(`new${count}`);
      await host.start();
      const last = world.addService('last');
      for (const atMs of [kept, last - 1, last])
        assert.deepEqual(await host.stateAt(atMs), world.stateAt(atMs));
      assert.deepEqual(await host.events(), world.events);
    });
  }
});

describe('limits', () => {
  test('the size is kept, at the cost of the oldest times', async () => {
    await using world = new World({ historyMaxBytes: 40_000 });
    const host = await world.join();
    const service = aService('web');
    world.commit([{ kind: 'create', table: 'service', object: service }]);
    for (let round = 0; round < 100; round++) {
      world.advance(1_000);
      const spec = aServiceSpec('web', { labels: { noise: randomBytes(1_000).toString('hex') } });
      world.commit([
        { kind: 'update', table: 'service', object: { ...service, spec }, expect: world.store.index },
      ]);
      await host.written();
    }
    await assert.rejects(host.stateAt(START_MS), { message: /it begins at/ });
    const bytes = host.files().reduce((sum, path) => sum + statSync(path).size, 0);
    assert.ok(bytes > 25_000 && bytes <= 40_000, `${bytes} bytes`);
    assert.deepEqual(await host.stateAt(world.nowMs - 5_000), world.stateAt(world.nowMs - 5_000));
  });

  test('an idle cluster answers for any time since its last change, and its restarts add no files', async () => {
    await using world = new World();
    const host = await world.join();
    world.addService('a');
    for (let round = 0; round < 4; round++) {
      await host.stop();
      world.advance(100 * HOUR_MS);
      await host.start();
    }
    assert.deepEqual(await host.stateAt(world.nowMs - HOUR_MS), world.stateAt(world.nowMs));
    assert.ok(host.files().length <= 2);
  });

  test('an idle cluster forgets the changes that are older than the limit, and keeps its state', async () => {
    await using world = new World({ historyMaxAgeMs: 24 * HOUR_MS });
    const host = await world.join();
    const { id } = aService('planted');
    world.addService('planted');
    world.advance(1_000);
    world.commit([{ kind: 'delete', table: 'service', id, expect: null }]);
    world.addService('kept');
    world.advance(23 * HOUR_MS);
    await host.written();
    assert.match(readable(host), /planted/);
    for (let round = 0; round < 2; round++) {
      world.advance(2 * HOUR_MS);
      await host.written();
      assert.doesNotMatch(readable(host), /planted/);
      assert.equal(host.files().length, 1);
    }
    const atMs = world.addService('later');
    for (const one of [atMs - 24 * HOUR_MS, atMs])
      assert.deepEqual(await host.stateAt(one), world.stateAt(one));
    assert.deepEqual(host.warnings, []);
  });

  test('searches of the whole history do not hold up a reader that follows', async () => {
    await using world = new World({}, { segmentChanges: 1 });
    const host = await world.join();
    addServices(world, 40);
    await host.written();
    const ended: string[] = [];
    const read = (name: string, query: EventQuery) =>
      host.history.read(query, signal).then(() => ended.push(name));
    const wide = Array.from({ length: 8 }, () => read('wide', { limit: 1, matches: () => false }));
    await Promise.all([...wide, read('follower', { limit: 1, after: `${world.store.index - 1}.0` })]);
    assert.equal(ended[0], 'follower');
  });

  test('calls for one moment share a view for a short time, and too many others are refused', async () => {
    await using world = new World();
    const { history } = await world.join();
    world.advance(1_000);
    const view = await history.viewAt(START_MS, signal);
    assert.equal(await history.viewAt(START_MS, signal), view);
    world.advance(10_000);
    assert.notEqual(await history.viewAt(START_MS, signal), view);
    const calls = Array.from({ length: PAST_CALLS_MAX }, (_, at) =>
      history.viewAt(START_MS + 1 + at, signal),
    );
    await assert.rejects(history.viewAt(START_MS + 500, signal), { code: 'RESOURCE_EXHAUSTED' });
    await Promise.all(calls);
  });

  test('a new manager dates the changes of a slow leader no earlier than its own start', async () => {
    await using world = new World();
    const old = await world.join();
    world.advance(2_000);
    const young = await world.join(world.store.index);
    world.commit([{ kind: 'create', table: 'service', object: aService('a') }], START_MS + 1_000);
    const createdAt = async (host: Host) =>
      (await host.events()).filter(({ kind }) => kind === 'service').map(({ atMs }) => atMs - START_MS);
    assert.deepEqual([await createdAt(old), await createdAt(young)], [[1_000], [2_000]]);
    const servicesAt = async (atMs: number) => (await young.history.viewAt(atMs, signal)).count('service');
    assert.deepEqual([await servicesAt(world.nowMs - 1), await servicesAt(world.nowMs)], [0, 1]);
  });

  test('the history recovers from a leader whose clock was a year ahead', async () => {
    await using world = new World();
    const host = await world.join();
    world.commit([{ kind: 'create', table: 'service', object: aService('a') }], START_MS + 8_760 * HOUR_MS);
    addServices(world, 2);
    const servicesAt = async (atMs: number) => (await host.history.viewAt(atMs, signal)).count('service');
    assert.deepEqual([await servicesAt(world.nowMs - 1), await servicesAt(world.nowMs)], [2, 3]);
  });

  for (const days of [400, -10]) {
    test(`the only manager's clock jumps by ${days} days and returns: the history stays, and still expires later`, async () => {
      await using world = new World();
      world.advance(20 * 24 * HOUR_MS);
      const host = await world.join();
      const [firstMs = 0] = addServices(world, 2);
      world.advance(1_000);
      host.jumpMs = days * 24 * HOUR_MS;
      world.commit([{ kind: 'create', table: 'service', object: aService('a') }], world.nowMs + host.jumpMs);
      world.advance(2 * HOUR_MS);
      await host.written();
      host.jumpMs = 0;
      addServices(world, 1);
      await host.written();
      assert.equal((await host.history.viewAt(firstMs, signal)).count('service'), 1);
      for (let round = 0; round < 2; round++) {
        world.advance(8 * 24 * HOUR_MS);
        addServices(world, 1);
        await host.written();
      }
      await assert.rejects(host.history.viewAt(firstMs, signal), { code: 'FAILED_PRECONDITION' });
    });
  }
});

describe('confidentiality', () => {
  test('payloads, credentials and keys are recorded neither in changes nor in keyframes', async () => {
    await using world = new World();
    const host = await world.join();
    const { meta } = aService('a');
    const spec = { name: 'visible-name', labels: {}, data: 'planted' };
    const rotation = { certificatePem: '', crossSignedPem: '', authority: '', keyPem: 'planted' };
    const keys = {
      rootKeyPem: 'planted',
      unlockKey: 'planted',
      joinSecrets: { manager: 'planted', worker: 'planted' },
    };
    const objects = {
      secret: { spec },
      config: { spec },
      part: { spec },
      credential: { auths: { registry: 'planted' } },
      revision: { credentials: { web: { registry: 'planted' } } },
      source: { registryAuth: { registry: 'planted' } },
      identity: { hash: 'planted' },
      webhook: { secret: 'planted' },
    };
    const cluster = { ...aCluster(), featureLevel: 4, ...keys, rootRotation: rotation };
    world.commit([
      { kind: 'update', table: 'cluster', object: cluster, expect: 1 },
      ...Object.entries(objects).map(
        ([table, rest]) => ({ kind: 'create', table, object: { id: table, meta, ...rest } }) as Action,
      ),
    ]);
    assert.equal(host.store.count('secret'), 1);
    await host.stop();
    assert.match(readable(host), /visible-name/);
    assert.doesNotMatch(readable(host), /planted/);
    await host.start();
    assert.doesNotMatch(readable(host), /planted/);
  });

  test('autolock encrypts old, new and copied segments, which stay readable with newer keys', async () => {
    await using world = new World({}, { segmentChanges: 2 });
    const host = await world.join();
    const times = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'i'].map((name) =>
      world.addService(`planted-${name}`),
    );
    await host.written();
    assert.match(readable(host), /planted/);
    const [key, newer] = [randomBytes(32), randomBytes(32)];
    host.cipher.setKeys({ keys: [key], isSealing: true });
    await host.history.reseal();
    times.push(world.addService('planted-later'));
    await host.stop();
    assert.doesNotMatch(readable(host), /planted/);

    // The old key is no longer needed once the files were rewritten, which a start does too.
    host.cipher.setKeys({ keys: [newer, key], isSealing: true });
    await host.start();
    await host.history.reseal();
    host.cipher.setKeys({ keys: [newer], isSealing: true });
    const joined = await world.join(world.store.index);
    await joined.stop();
    for (const path of joined.files()) rmSync(path);
    joined.cipher.setKeys({ keys: [randomBytes(32)], isSealing: true });
    await joined.start();
    for (const one of [host, joined]) {
      for (const atMs of times) assert.deepEqual(await one.stateAt(atMs), world.stateAt(atMs));
      assert.doesNotMatch(readable(one), /planted/);
    }
  });
});

describe('events', () => {
  test('pages by cursor, time and subject span segments and what is not yet written', async () => {
    await using world = new World({}, { segmentChanges: 4 });
    const host = await world.join();
    const times = addServices(world, 30);
    const read = (query: EventQuery) => host.history.read(query, signal);
    const paged = [];
    for (
      let page = await read({ limit: 4 });
      page.events.length > 0;
      page = await read({ limit: 4, after: page.cursor })
    )
      paged.push(...page.events);
    assert.deepEqual(paged, world.events);
    const newest = await read({ limit: 7, newest: true });
    assert.deepEqual([newest.events, newest.hasMore], [world.events.slice(-7), true]);
    const range = await read({ limit: 99, sinceMs: times[3], untilMs: times[5] });
    assert.deepEqual(
      range.events.map(({ name }) => name),
      ['s4', 's5', 's6'],
    );
    assert.deepEqual(
      (await read({ limit: 99, about: ['s9'] })).events.map(({ name }) => name),
      ['s9'],
    );
    await assert.rejects(read({ limit: 1, after: 'x' }), { code: 'INVALID_ARGUMENT' });
  });

  test('a reader wakes at the next event, or when its time is up', async () => {
    await using world = new World();
    const { history } = await world.join();
    const after = history.head();
    const waiting = history.wait(after, 60_000, signal);
    world.addService('a');
    await waiting;
    const page = await history.read({ limit: 9, after }, signal);
    assert.deepEqual(
      page.events.map(({ name }) => name),
      ['a'],
    );
    const idle = history.wait(page.cursor, 60_000, signal);
    world.advance(60_000);
    await idle;
    assert.deepEqual((await history.read({ limit: 9, after: page.cursor }, signal)).events, []);
  });
});
