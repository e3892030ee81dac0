/** An encrypted log: no payload is readable on disk, and none is lost. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { EMPTY_CONFIG, type Entry } from '../../../src/raft/core/types.ts';
import { LevelStorage } from '../../../src/raft/storage/level-storage.ts';
import { inspectLog } from '../../../src/raft/storage/log-inspection.ts';
import { type LogKeys, Sealer } from '../../../src/raft/storage/encryption.ts';
import { readSnapshotState } from '../../../src/raft/storage/interface.ts';

const SECRET = 'the-secret-of-the-cluster';
const entry = (index: number): Entry => ({
  index,
  term: 1,
  kind: 'normal',
  data: Buffer.from(`${SECRET} ${index}`),
});
const entries = (from: number, to: number): Entry[] =>
  Array.from({ length: to - from + 1 }, (_, i) => entry(from + i));
const hardState = { term: 1, vote: 7, commit: 3 };
const snapshot = { index: 50, term: 1, config: EMPTY_CONFIG, data: new Uint8Array() };
const compacted = { index: 20, term: 1 };
const state = Buffer.from(`${SECRET} `.repeat(60_000));

function sealingWith(...keys: Uint8Array[]): LogKeys {
  return { keys, isSealing: true };
}

async function aDirectory(t: TestContext): Promise<string> {
  const parent = await mkdtemp(join(tmpdir(), 'swarmd-sealed-'));
  t.after(() => rm(parent, { recursive: true, force: true }));
  return join(parent, 'raft');
}

/** Files in which the secret can be read. */
async function readableIn(directory: string): Promise<string[]> {
  const found: string[] = [];
  for (const name of await readdir(directory))
    if ((await readFile(join(directory, name))).includes(SECRET)) found.push(name);
  return found;
}

async function loaded(directory: string, keys?: LogKeys): Promise<{ data: string[]; state: string }> {
  const storage = await LevelStorage.open(directory, keys);
  try {
    const stored = await storage.load();
    const whole = await readSnapshotState(storage, snapshot.index, snapshot.term);
    return {
      data: stored.entries.map(({ data }) => Buffer.from(data).toString()),
      state: Buffer.from(whole ?? []).toString(),
    };
  } finally {
    await storage.close();
  }
}

describe('a sealed log', () => {
  it('begins sealing under appends: then nothing readable is left, and everything comes back', async (t) => {
    const directory = await aDirectory(t);
    const [first, second] = [randomBytes(32), randomBytes(32)];
    const storage = await LevelStorage.open(directory);
    await storage.load();
    await storage.initialise(7, { hardState, entries: entries(1, 500) });
    await storage.saveSnapshot(snapshot, [state], compacted);
    assert.notDeepEqual(await readableIn(directory), []);

    const sealed = storage.setKeys(sealingWith(first));
    for (let index = 501; index < 530; index++)
      await storage.append({ hardState: null, entries: [entry(index)] });
    // Appends that replace entries during their re-encryption.
    await storage.append({ hardState: null, entries: entries(300, 320) });
    await sealed;
    assert.deepEqual(await readableIn(directory), []);
    await storage.setKeys(sealingWith(second, first));
    await storage.append({ hardState: null, entries: [entry(321)] });
    await storage.close();
    assert.deepEqual(await readableIn(directory), []);

    // Everything is re-encrypted with the second key, so the first is no longer needed.
    const expected = {
      data: entries(21, 321).map(({ data }) => Buffer.from(data).toString()),
      state: state.toString(),
    };
    assert.deepEqual(await loaded(directory, sealingWith(second)), expected);
    assert.deepEqual(await loaded(directory, { keys: [second], isSealing: false }), expected);
    await assert.rejects(
      loaded(directory),
      (error) => error instanceof SwarmdError && error.code === 'CORRUPT',
    );
    await assert.rejects(loaded(directory, sealingWith(first)), /cannot be decrypted with any key/);
    const { damage, counts } = await inspectLog(directory, () => {});
    assert.deepEqual(damage, []);
    assert.equal(counts.sealed, 301);
  });

  it('what is sealed opens in its place alone, and only unchanged', () => {
    const sealer = new Sealer(sealingWith(randomBytes(32)));
    const sealed = sealer.seal(Buffer.from(SECRET), 7);
    assert.equal(Buffer.from(sealer.open(sealed, 7) ?? []).toString(), SECRET);
    assert.equal(sealer.open(sealed, 8), null);
    for (let at = 0; at < sealed.length; at++) {
      const changed = Uint8Array.from(sealed);
      changed[at] = (changed[at] ?? 0) ^ 1;
      assert.equal(sealer.open(changed, 7), null, `byte ${at}`);
    }
    for (const length of [0, 3, 31]) assert.equal(sealer.open(sealed.subarray(0, length), 7), null);
  });
});
