import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ENGINE_LOST } from '../../../src/model/status/texts.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { systemRandom } from '../../../src/base/random.ts';
import { ENGINE_AWAITED_MS, nodeDescriber, RUNTIME_GRACE_MS } from '../../../src/membership/describe.ts';
import { engineFacts } from '../../../src/worker/runtime/docker/engine.ts';
import { ProcessRuntime } from '../../../src/worker/runtime/process/runtime.ts';
import type { Runtime } from '../../../src/worker/types.ts';

const capabilities = {
  mode: 'overlay',
  reason: '',
  pathMtu: 1500,
  features: null,
  missing: [],
  wireguard: null,
} as const;

test('a node that also runs processes reports what its engine offers', async () => {
  const info = {
    OSType: 'linux',
    Architecture: 'aarch64',
    NCPU: 3,
    MemTotal: 5e9,
    GenericResources: [{ NamedResourceSpec: { Kind: 'gpu', Value: 'UUID1' } }],
  };
  const engine = { kind: 'docker', describe: () => Promise.resolve(engineFacts(info)) } as unknown as Runtime;
  const processes = new ProcessRuntime(
    { dataDir: '/nonexistent', nodeId: 'n1' },
    { clock: new ManualClock(), random: systemRandom(), log: silentLogger },
  );
  const describe = nodeDescriber([engine, processes], capabilities, new ManualClock(), () => [], {
    generic: { ssd: 2 },
  });
  const { resources, platform, runtimes } = await describe();
  assert.deepEqual(resources, {
    nanoCpus: 3e9,
    memoryBytes: 5e9,
    generic: { gpu: 1, ssd: 2 },
    genericNames: { gpu: ['UUID1'] },
  });
  assert.equal(platform.architecture, 'aarch64');
  assert.deepEqual(runtimes, ['docker', 'process']);
});

test('an engine that stops responding is reported after a grace period; one that never responded is not', async () => {
  let isUp = false;
  const engine = {
    kind: 'docker',
    describe: () =>
      isUp ? Promise.resolve({ engineLabels: { disk: 'ssd' } }) : Promise.reject(new Error('no answer')),
  } as unknown as Runtime;
  const clock = new ManualClock();
  const describe = nodeDescriber([engine], capabilities, clock, () => [
    { code: 'TaskStuck', text: 'another' },
  ]);
  assert.deepEqual((await describe()).warnings, ['another']);
  assert.equal((await describe()).networkRung, 'host-ports');
  isUp = true;
  await describe();
  isUp = false;
  assert.deepEqual((await describe()).warnings, ['another']);
  clock.advance(RUNTIME_GRACE_MS);
  const lost = await describe();
  assert.deepEqual(lost.warnings, [ENGINE_LOST, 'another']);
  assert.deepEqual(
    lost.warningCodes?.map(({ code }) => code),
    ['EngineLost', 'TaskStuck'],
  );
  assert.deepEqual([lost.runtimes, lost.networkRung, lost.engineLabels], [[], 'overlay', { disk: 'ssd' }]);
});

test('the time in which the daemon was stalled does not count against its engine', async () => {
  let facts: object | null = {};
  const engine = { kind: 'docker', describe: () => Promise.resolve(facts) } as unknown as Runtime;
  const clock = new ManualClock();
  const describe = nodeDescriber([engine], capabilities, clock, () => []);
  await describe();
  clock.advance(10 * RUNTIME_GRACE_MS);
  facts = null;
  assert.deepEqual((await describe()).runtimes, ['docker']);
});

test('an engine that is slow to give its first response is pending, and one that failed is not', async () => {
  let isSlow = true;
  const respond = (signal: AbortSignal): Promise<null> =>
    new Promise((resolve) =>
      isSlow ? signal.addEventListener('abort', () => resolve(null)) : resolve(null),
    );
  const clock = new ManualClock();
  const describe = nodeDescriber(
    [{ kind: 'docker', describe: respond } as unknown as Runtime],
    capabilities,
    clock,
    () => [],
  );
  const first = describe();
  clock.advance(RUNTIME_GRACE_MS);
  assert.equal((await first).isEnginePending, true);
  isSlow = false;
  assert.equal((await describe()).isEnginePending, undefined);
});

test('a missing engine is awaited for a limited time, from its loss or from the start of the daemon', async () => {
  let facts: object | null = null;
  const engine = { kind: 'docker', describe: () => Promise.resolve(facts) } as unknown as Runtime;
  const clock = new ManualClock();
  const describe = nodeDescriber([engine], capabilities, clock, () => []);
  const isAwaitedAfter = async (ms: number): Promise<boolean> => {
    clock.advance(ms);
    return (await describe()).isEngineAwaited === true;
  };
  for (const isAwaitedAtOnce of [true, false]) {
    facts = null;
    assert.equal(await isAwaitedAfter(0), isAwaitedAtOnce);
    assert.equal(await isAwaitedAfter(ENGINE_AWAITED_MS - 1), true);
    assert.equal(await isAwaitedAfter(1), false);
    facts = {};
    assert.equal(await isAwaitedAfter(0), false);
  }
});
