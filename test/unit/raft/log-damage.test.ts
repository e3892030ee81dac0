/**
 * Whatever the damage to a log's files, the member either starts with exactly what it acknowledged or does not start.
 * LevelDB alone does not guarantee that.
 */
import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import * as fc from 'fast-check';
import { SwarmdError } from '../../../src/base/errors.ts';
import { EMPTY_CONFIG, type Entry } from '../../../src/raft/core/types.ts';
import { LevelStorage } from '../../../src/raft/storage/level-storage.ts';
import { inspectLog } from '../../../src/raft/storage/log-inspection.ts';
import { crc32c, tableDamage } from '../../../src/raft/storage/table-check.ts';
import { readSnapshotState, type StoredState } from '../../../src/raft/storage/interface.ts';

const CASES = 60;
const SNAPSHOT = { index: 20, term: 1, config: EMPTY_CONFIG, data: new Uint8Array(0) };

const run = (from: number, to: number, term: number): Entry[] =>
  Array.from({ length: to - from + 1 }, (_, i) => ({
    index: from + i,
    term,
    kind: 'normal',
    data: new Uint8Array(1500).fill(from + i + term),
  }));
const hard = (term: number, commit: number) => ({ term, vote: term + 1, commit });

/** Everything a member reads when it starts. */
async function read(directory: string): Promise<{ state: StoredState; snapshot: Uint8Array | null }> {
  const storage = await LevelStorage.open(directory);
  try {
    const state = await storage.load();
    return { state, snapshot: await readSnapshotState(storage, SNAPSHOT.index, SNAPSHOT.term) };
  } finally {
    await storage.close();
  }
}

async function opened(directory: string, work: (storage: LevelStorage) => Promise<void>): Promise<void> {
  const storage = await LevelStorage.open(directory);
  await storage.load();
  await work(storage);
  await storage.close();
}

/** Entries in the journal and in tables, some of them replaced, votes between them. */
async function write(directory: string): Promise<void> {
  await opened(directory, async (storage) => {
    await storage.initialise(7, { hardState: hard(1, 0), entries: run(1, 30, 1) });
    await storage.saveSnapshot(SNAPSHOT, [new Uint8Array(20_000).fill(5)], { index: 10, term: 1 });
    await storage.append({ hardState: hard(2, 25), entries: [] });
    await storage.append({ hardState: hard(3, 25), entries: run(29, 32, 3) });
  });
  await opened(directory, async (storage) => {
    for (let index = 33; index < 60; index++)
      await storage.append({ hardState: hard(3, index - 1), entries: run(index, index, 3) });
    await storage.append({ hardState: hard(4, 58), entries: run(59, 61, 4) });
    await storage.append({ hardState: hard(5, 58), entries: [] });
    for (let index = 60; index < 70; index++)
      await storage.append({ hardState: hard(6, 58), entries: run(index, index, 6) });
  });
}

test('CRC-32C is that of its definition', () => {
  const text = new TextEncoder().encode('123456789');
  assert.equal(crc32c(text), 0xe3069283);
  assert.equal(crc32c(new Uint8Array(32)), 0x8a9136aa);
});

describe('a damaged file', () => {
  let parent: string;
  let whole: string;
  let expected: Awaited<ReturnType<typeof read>>;
  let files: string[];
  let copies = 0;

  before(async () => {
    parent = mkdtempSync(join(tmpdir(), 'swarmd-damage-'));
    whole = join(parent, 'whole');
    await write(whole);
    const copy = join(parent, 'expected');
    cpSync(whole, copy, { recursive: true });
    expected = await read(copy);
    files = readdirSync(whole).filter((name) =>
      /^(CURRENT|MANIFEST-.*|snapshot-.*|.*\.(ldb|log))$/.test(name),
    );
  });
  after(() => rmSync(parent, { recursive: true }));

  /** Opens a copy of the log that `harm` damaged. The result must be the complete state or a rejection. */
  async function outcome(harm: (directory: string) => void): Promise<'whole' | 'refused'> {
    const directory = join(parent, `copy-${copies++}`);
    cpSync(whole, directory, { recursive: true });
    harm(directory);
    try {
      assert.deepEqual(await read(directory), expected);
      return 'whole';
    } catch (error) {
      if (!(error instanceof SwarmdError)) throw error;
      assert.equal(error.code, 'CORRUPT', error.message);
      // A second attempt fails too: the first one must not hide the damage.
      await assert.rejects(read(directory), { code: 'CORRUPT' });
      return 'refused';
    } finally {
      rmSync(directory, { recursive: true });
    }
  }
  // Uniform, unlike `fc.double`, nearly all of whose values are close to 0.
  const position = fc.noBias(fc.nat(999_999)).map((millionths) => millionths / 1e6);
  const named = (file: number): string => files[file % files.length] ?? '';

  test('with a bit flipped is noticed, or did not matter', async () => {
    const property = fc.property(fc.nat(), position, fc.nat(7), async (chosen, at, bit) => {
      const file = named(chosen);
      await outcome((directory) => {
        const bytes = readFileSync(join(directory, file));
        const offset = Math.floor(at * bytes.length);
        bytes[offset] = (bytes[offset] ?? 0) ^ (1 << bit);
        writeFileSync(join(directory, file), bytes);
      });
    });
    await fc.assert(property, { numRuns: CASES });
  });

  test('with a truncated end is refused', async () => {
    const property = fc.property(fc.nat(), position, async (chosen, at) => {
      const file = named(chosen);
      const cut = (directory: string): void => {
        const { length } = readFileSync(join(directory, file));
        truncateSync(join(directory, file), Math.floor(at * length));
      };
      assert.equal(await outcome(cut), 'refused', file);
    });
    await fc.assert(property, { numRuns: CASES });
  });

  test('with a page of zeros is noticed, or did not matter', async () => {
    const property = fc.property(fc.nat(), fc.nat(30), async (chosen, page) => {
      const file = named(chosen);
      await outcome((directory) => {
        const bytes = readFileSync(join(directory, file));
        const from = (page * 4096) % bytes.length;
        bytes.fill(0, from, Math.min(bytes.length, from + 4096));
        writeFileSync(join(directory, file), bytes);
      });
    });
    await fc.assert(property, { numRuns: CASES });
  });

  test('that is missing is refused, and the inspector names what is gone', async () => {
    for (const file of files) {
      assert.equal(await outcome((directory) => rmSync(join(directory, file))), 'refused', file);
    }
    const directory = join(parent, 'inspected');
    cpSync(whole, directory, { recursive: true });
    for (const file of files.filter((name) => name.endsWith('.log'))) rmSync(join(directory, file));
    const { damage } = await inspectLog(directory, () => {});
    assert.match(damage.join('\n'), /its end is missing/);
  });

  test('of tables alone is found by their checksums, wherever it is', async () => {
    const [name = ''] = files.filter((file) => file.endsWith('.ldb'));
    const table = readFileSync(join(whole, name));
    assert.equal(tableDamage(table), null);
    const flip = (offset: number, bit: number): void => {
      const copy = Buffer.from(table);
      copy[offset] = (copy[offset] ?? 0) ^ (1 << bit);
      assert.notEqual(tableDamage(copy), null, `byte ${offset}`);
    };
    // Before the padding of the footer, which holds nothing.
    const end = table.length - 48;
    // The Bloom filter and the two indexes are the last blocks.
    for (let offset = end - 1_000; offset < end; offset++) flip(offset, offset % 8);
    const property = fc.property(position, fc.nat(7), (at, bit) => flip(Math.floor(at * end), bit));
    await fc.assert(property, { numRuns: CASES });
  });

  test('that is the root is missed before anything else is touched', async () => {
    const directory = join(parent, 'rootless');
    await opened(directory, (storage) =>
      storage.initialise(7, { hardState: hard(1, 0), entries: run(1, 3, 1) }),
    );
    rmSync(join(directory, 'CURRENT'));
    const left = readdirSync(directory);
    for (let start = 0; start < 2; start++) {
      await assert.rejects(read(directory), { code: 'CORRUPT', message: /the file CURRENT is missing/ });
      await assert.rejects(
        inspectLog(directory, () => {}),
        { code: 'CORRUPT' },
      );
      assert.deepEqual(readdirSync(directory), left);
    }
  });

  test('after the last acknowledged write is a torn tail: it is cut', async () => {
    const [log = ''] = files.filter((name) => name.endsWith('.log'));
    for (const tail of [Buffer.alloc(3, 7), Buffer.alloc(900, 7), Buffer.alloc(70_000)]) {
      const append = (directory: string): void => writeFileSync(join(directory, log), tail, { flag: 'a' });
      assert.equal(await outcome(append), 'whole');
    }
  });

  test('of the watermark alone proves nothing', async () => {
    assert.equal(await outcome((directory) => rmSync(join(directory, 'witness'))), 'whole');
    assert.equal(await outcome((directory) => writeFileSync(join(directory, 'witness'), 'x')), 'whole');
  });
});
