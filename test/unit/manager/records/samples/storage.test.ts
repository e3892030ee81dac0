/** The bounds of the store, and its files. */
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { silentLogger } from '../../../../../src/base/log.ts';
import { decodeStep } from '../../../../../src/manager/records/samples/codec.ts';
import { Catalog, CATALOG_MAX } from '../../../../../src/manager/records/samples/core/catalog.ts';
import { stepBytes, TIERS } from '../../../../../src/manager/records/samples/core/step.ts';
import { StepStore } from '../../../../../src/manager/records/samples/core/store.ts';
import { StepFiles } from '../../../../../src/manager/records/samples/step-files.ts';
import { Sealer } from '../../../../../src/raft/storage/encryption.ts';
import { restart, SampledCluster, START_MS } from './sampled-cluster.ts';

const WEB = { kind: 'service', id: 'web' } as const;
const { signal } = new AbortController();

describe('the store', () => {
  it('keeps an hour of fine steps, and the rest in coarser ones', () => {
    const cluster = new SampledCluster();
    cluster.run(500);
    const counts = TIERS.map((_, tier) => cluster.store.all().filter((step) => step.tier === tier).length);
    assert.deepEqual(counts, [242, 25, 4]);
    assert.deepEqual(cluster.usage(WEB).total.cpu, Array(25).fill(3));
  });

  it('stays within its bytes in a crash loop, drops the oldest tasks first, and says so', () => {
    const bytesMax = 8_000;
    const cluster = new SampledCluster(TIERS.map((tier) => ({ ...tier, bytesMax })));
    const bytes = (): number =>
      cluster.store.all().reduce((sum, step) => sum + (step.tier === 0 ? stepBytes(step) : 0), 0);
    const crash = (from: number, to: number): void => {
      for (let n = from; n < to; n++) {
        restart(cluster.log, n === 0 ? 'web1' : `loop${n}`, `loop${n + 1}`);
        cluster.run();
        assert.ok(bytes() <= bytesMax);
      }
    };
    crash(0, 15);
    assert.deepEqual(cluster.usage(WEB).total.restarts, Array(15).fill(1));
    assert.deepEqual(cluster.usage(WEB).notices, []);
    const { total, notices } = cluster.usage({ kind: 'task', id: 'web2' });
    assert.deepEqual([total.cpu[0], total.cpu.at(-1), notices[0]?.kind], [null, 2, 'not-kept']);
    crash(15, 60);
    const sums = cluster.usage(WEB);
    assert.deepEqual(
      [sums.total.cpu[0], sums.total.cpu.at(-1), sums.notices[0]?.kind],
      [null, 3, 'not-kept'],
    );
  });

  it('loses little to a clock that is wrong for a while', () => {
    const cluster = new SampledCluster();
    cluster.run(10);
    const { nowMs } = cluster.log;
    cluster.log.nowMs += 365 * 86_400_000;
    cluster.run(10);
    cluster.log.nowMs = nowMs;
    cluster.run(230);
    assert.deepEqual(cluster.usage(WEB).total.cpu, Array(240).fill(3));
  });

  it('forgets the series that were described longest ago', () => {
    const catalog = new Catalog();
    const series = { kind: 'task', name: '', stack: '', serviceId: '', nodeId: '' } as const;
    for (let n = 0; n <= CATALOG_MAX; n++) catalog.add([{ ...series, id: `t${n}` }], n);
    assert.equal([...catalog.all('task')].length, CATALOG_MAX * 0.9);
    assert.equal(catalog.get('task', 't0'), undefined);
    assert.ok(catalog.get('task', `t${CATALOG_MAX}`));
    assert.equal(catalog.forgottenMs, CATALOG_MAX * 0.1);
  });
});

describe('the files', () => {
  let directory: string;
  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'swarmd-samples-'));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  const nameOf = (round: number): string => `0-${START_MS + round * 15_000}.v1`;

  async function written(options = {}) {
    const cluster = new SampledCluster();
    cluster.run(3);
    const files = new StepFiles(
      { directory, cipher: new Sealer(), freeBytes: 0, ...options },
      cluster.store,
      silentLogger,
    );
    files.update(cluster.store.all().map(({ tier, startMs }) => [tier, startMs]));
    await files.flushed();
    return { steps: cluster.store.all(), files };
  }

  async function loaded(cipher = new Sealer()) {
    const store = new StepStore();
    const files = new StepFiles({ directory, cipher, freeBytes: 0 }, store, silentLogger);
    await files.load(START_MS, signal);
    await files.flushed();
    return store.all();
  }

  it('restore every step', async () => {
    const { steps } = await written();
    assert.deepEqual(await loaded(), steps);
  });

  it('lose a damaged step alone, and leave a newer format as it is', async () => {
    const { steps } = await written();
    truncateSync(join(directory, nameOf(1)), 40);
    writeFileSync(join(directory, '0-0.v2'), 'newer');
    assert.deepEqual(await loaded(), [steps[0], steps[2]]);
    assert.deepEqual(readdirSync(directory).sort(), ['0-0.v2', nameOf(0), nameOf(2)]);
  });

  it('are encrypted once autolock is on', async () => {
    const { steps } = await written();
    const readable = () => decodeStep(readFileSync(join(directory, nameOf(0))).subarray(1)) !== null;
    assert.equal(readable(), true);
    const cipher = new Sealer({ isSealing: true, keys: [new Uint8Array(32).fill(7)] });
    await loaded(cipher);
    assert.equal(readable(), false);
    assert.deepEqual(await loaded(cipher), steps);
  });

  it('are not written to a disk that is nearly full', async () => {
    const { files } = await written({ freeBytes: Infinity });
    assert.deepEqual([files.isStored, readdirSync(directory)], [false, []]);
  });
});
