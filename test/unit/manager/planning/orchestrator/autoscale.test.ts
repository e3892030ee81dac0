/** Autoscaling: single decisions, and whole days of simulated load. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import * as fc from 'fast-check';
import { defaultAutoscaleConfig } from '../../../../../src/model/defaults.ts';
import type { Service, Task, UpdateStatus } from '../../../../../src/model/objects.ts';
import type { AutoscaleConfig } from '../../../../../src/model/spec.ts';
import type { TaskStats } from '../../../../../src/model/task-io.ts';
import {
  decideScale,
  type ScalingDecision,
  SAMPLE_GAP_MS,
  SAMPLE_INTERVAL_MS,
  type SampleHistory,
  type Sample,
  WARM_UP_MS,
  type TaskUsage,
  usageOf,
  withDecision,
} from '../../../../../src/manager/planning/orchestrator/autoscale.ts';
import { makeService, makeTask, makeTaskSpec, NOW_MS } from '../../../../support/fixtures/planner.ts';

const MINUTE_MS = 60_000;

function serviceOf(replicas: number, updateState?: UpdateStatus['state']): Service {
  const task = makeTaskSpec({ resources: { reservations: { nanoCpus: 1e9, memoryBytes: 100 } } });
  return makeService('web', {
    spec: { mode: { kind: 'replicated', replicas }, task },
    ...(updateState === undefined ? {} : { updateStatus: { state: updateState, startedAt: 0, message: '' } }),
  });
}

function configOf(more: Partial<AutoscaleConfig> = {}): AutoscaleConfig {
  return { ...defaultAutoscaleConfig, max: 20, cpu: { percent: 50 }, ...more };
}

/** Tasks that are up for long, each with its CPU in cores. */
const using = (...cores: readonly number[]): TaskUsage[] =>
  cores.map((core) => ({ cpu: core * 1e9, memory: 10, isWarm: true }));

/** The result of the first evaluation. */
const atFirst = (replicas: number, uses: readonly TaskUsage[], config = configOf()): ScalingDecision =>
  decideScale(serviceOf(replicas), config, uses, 0, null);

describe('one evaluation', () => {
  test('tasks are added until each is at its target', () => {
    assert.equal(atFirst(2, using(0.8, 0.8)).replicas, 4);
    assert.equal(atFirst(2, using(0.5, 0.5)).replicas, 2, 'just at the target');
    assert.equal(atFirst(2, using(0.54, 0.54)).replicas, 2, 'near the target');
    assert.equal(atFirst(2, using(0.56, 0.56)).replicas, 3);
    const { reason, view } = atFirst(2, using(0.9, 0.7));
    assert.equal(reason, 'cpu 80% (target 50%)');
    assert.deepEqual(view, { needed: 4, measured: 2, nanoCpus: 8e8, memoryBytes: 10, held: '' });
  });

  test('the most demanding target wins, and absolute amounts count as targets', () => {
    const config = configOf({ memory: { amount: 4 } });
    const { replicas, reason } = atFirst(2, using(0.8, 0.8), config);
    assert.deepEqual([replicas, reason], [5, 'cpu 80% (target 50%), memory 0MiB (target 0MiB)']);
  });

  test('growth is limited to doubling per minute or the configured step, and to the maximum', () => {
    assert.equal(atFirst(1, using(8)).replicas, 5);
    assert.equal(atFirst(8, using(8, 8, 8, 8, 8, 8, 8, 8)).replicas, 16);
    assert.match(atFirst(8, using(8, 8, 8, 8, 8, 8, 8, 8)).view.held, /scaling up in steps/);
    assert.equal(atFirst(5, using(8, 8, 8, 8, 8), configOf({ growMax: 2 })).replicas, 7);
    const { replicas, view } = atFirst(5, using(8, 8, 8, 8, 8), configOf({ max: 6 }));
    assert.deepEqual([replicas, view.needed, view.held], [6, 80, 'at the maximum of 6 tasks']);
  });

  test('tasks without stats cause no scaling in either direction', () => {
    assert.equal(atFirst(4, using(0.9)).replicas, 4, 'the other three count as idle');
    assert.equal(atFirst(4, using(0.9)).view.needed, 4);
    assert.equal(atFirst(4, using(0)).view.needed, 3, 'the other three count as busy');
    const { replicas, view } = atFirst(4, []);
    assert.deepEqual(
      [replicas, view],
      [4, { needed: 4, measured: 0, held: 'no task has reported stats yet' }],
    );
  });

  test('the startup load of young tasks causes no scaling', () => {
    const young = using(4, 4).map((use) => ({ ...use, isWarm: false }));
    assert.equal(atFirst(4, [...using(0.5, 0.5), ...young]).replicas, 4);
    assert.equal(atFirst(2, young).replicas, 2);
    assert.equal(
      atFirst(4, [...using(0.9, 0.9), ...young]).replicas,
      8,
      'as busy as the others they do count',
    );
  });

  test('nothing changes during an update, and scaling down needs a full window after it', () => {
    for (const state of ['updating', 'paused', 'rollback_started', 'rollback_paused'] as const) {
      assert.equal(decideScale(serviceOf(2, state), configOf(), using(4, 4), 0, null).replicas, 2);
    }
    const { changes, looks } = evaluateFor(10 * MINUTE_MS, 8, () => 0, { update: 'paused' });
    assert.deepEqual(changes, []);
    const after = evaluateFor(10 * MINUTE_MS, 8, () => 0, {
      before: looks,
      startMs: 10 * MINUTE_MS + SAMPLE_INTERVAL_MS,
    });
    assert.ok((after.changes[0]?.atMs ?? 0) >= 15 * MINUTE_MS);
  });
});

/** Evaluates every 15 s, with tasks that are all up and together use `coresAt`. Returns each change. */
function evaluateFor(
  forMs: number,
  replicas: number,
  coresAt: (atMs: number) => number,
  more: {
    update?: UpdateStatus['state'];
    before?: SampleHistory | null;
    startMs?: number;
    config?: AutoscaleConfig;
  } = {},
): { readonly changes: { atMs: number; to: number }[]; readonly looks: SampleHistory | null } {
  const { update, startMs = 0, config = configOf() } = more;
  let { before: looks = null } = more;
  let service = serviceOf(replicas, update);
  const changes: { atMs: number; to: number }[] = [];
  for (let atMs = startMs; atMs <= startMs + forMs; atMs += SAMPLE_INTERVAL_MS) {
    const { mode } = service.spec;
    const count = mode.kind === 'replicated' ? mode.replicas : 0;
    const uses = using(...Array.from({ length: count }, () => coresAt(atMs) / count));
    const judgement = decideScale(service, config, uses, atMs, looks);
    ({ history: looks } = judgement);
    if (judgement.replicas !== count) changes.push({ atMs, to: judgement.replicas });
    service = withDecision(service, judgement, NOW_MS + atMs);
  }
  return { changes, looks };
}

describe('scaling down', () => {
  test("waits for a full window, then halves each minute, down to the window's peak need", () => {
    const { changes } = evaluateFor(20 * MINUTE_MS, 16, () => 1);
    assert.deepEqual(changes, [
      { atMs: 5 * MINUTE_MS, to: 8 },
      { atMs: 6 * MINUTE_MS, to: 4 },
      { atMs: 7 * MINUTE_MS, to: 2 },
    ]);
    const slow = evaluateFor(20 * MINUTE_MS, 5, () => 1, { config: configOf({ shrinkMax: 1, min: 3 }) });
    assert.deepEqual(slow.changes, [
      { atMs: 5 * MINUTE_MS, to: 4 },
      { atMs: 6 * MINUTE_MS, to: 3 },
    ]);
  });

  test('one busy evaluation restarts the window', () => {
    const { changes } = evaluateFor(10 * MINUTE_MS, 4, (atMs) => (atMs === 4 * MINUTE_MS ? 2 : 0.5));
    assert.deepEqual(changes[0], { atMs: 9 * MINUTE_MS + SAMPLE_INTERVAL_MS, to: 2 });
  });

  test('a new leader, a long gap and a manual replica count each restart the window', () => {
    const { looks } = evaluateFor(4 * MINUTE_MS, 4, () => 0.5);
    const on = { startMs: 4 * MINUTE_MS + SAMPLE_INTERVAL_MS };
    const firstChange = (more: Parameters<typeof evaluateFor>[3], replicas = 4): number =>
      evaluateFor(10 * MINUTE_MS, replicas, () => 0.5, more).changes[0]?.atMs ?? 0;
    assert.equal(firstChange({ ...on, before: looks }), 5 * MINUTE_MS);
    const anew = on.startMs + 5 * MINUTE_MS;
    assert.equal(firstChange({ ...on, before: null }), anew);
    assert.equal(firstChange({ ...on, before: looks }, 9), anew, 'somebody scaled it to 9');
    const late = 4 * MINUTE_MS + SAMPLE_GAP_MS + 1;
    assert.equal(firstChange({ startMs: late, before: looks }), late + 5 * MINUTE_MS);
  });
});

describe('task usage', () => {
  const sample = (atMs: number, cpuNanos: number, heardMs = atMs - NOW_MS): Sample => {
    const stats = { taskId: 't', atMs, cpuNanos, memoryBytes: 7, memoryLimitBytes: 0, pids: 1 };
    return { stats: stats as unknown as TaskStats, receivedMs: heardMs };
  };
  const up = makeTask('t', { status: { state: 'running', at: NOW_MS } });
  const usesWith = (task: Task, before?: Sample, now?: Sample): TaskUsage[] =>
    usageOf([task], new Map(before && [['t', before]]), new Map(now && [['t', now]]));

  test('is the average between two samples of a task that was up at both', () => {
    const [from, to] = [sample(NOW_MS + 1, 1e9), sample(NOW_MS + 1 + SAMPLE_INTERVAL_MS, 1e9 + 7.5e9)];
    assert.deepEqual(usesWith(up, from, to), [{ cpu: 5e8, memory: 7, isWarm: false }]);
    const older = { ...up, status: { ...up.status, at: NOW_MS - WARM_UP_MS } };
    assert.equal(usesWith(older, from, to)[0]?.isWarm, true);
    assert.deepEqual(usesWith(up, undefined, to), []);
    assert.deepEqual(usesWith(up, from), []);
    assert.deepEqual(usesWith({ ...up, status: { ...up.status, at: NOW_MS + 2 } }, from, to), [], 'starting');
    assert.deepEqual(usesWith({ ...up, status: { ...up.status, healthy: false } }, from, to), []);
    assert.deepEqual(usesWith({ ...up, desiredState: 'shutdown' }, from, to), []);
  });

  test('is unknown if a clock was set, a counter dropped, or no new sample arrived', () => {
    const from = sample(NOW_MS + 1, 5e9);
    assert.deepEqual(usesWith(up, from, from), []);
    assert.deepEqual(usesWith(up, from, sample(NOW_MS + SAMPLE_INTERVAL_MS, 1e9)), []);
    assert.deepEqual(usesWith(up, from, sample(NOW_MS + 3_600_000, 6e9, SAMPLE_INTERVAL_MS)), []);
    assert.deepEqual(usesWith(up, from, sample(NOW_MS + SAMPLE_INTERVAL_MS, Number.NaN)), []);
  });
});

/** A service under load: tasks take their time to start, and each can use a core at most. */
interface Scenario {
  readonly startMs: number;
  readonly percent: number;
  readonly replicas: number;
  /** The fraction of samples that are missing. */
  readonly missing?: number;
  /** Cores that all tasks together would use if they had them. */
  readonly loadAt: (atMs: number) => number;
}

interface Moment {
  readonly atMs: number;
  readonly load: number;
  readonly replicas: number;
}

/** From 0 to 1, the same for the same seed. */
const randomOf = (seed: number): number => Math.abs(Math.sin(seed) * 43_758.5453) % 1;

function simulate({ startMs, percent, replicas, missing = 0, loadAt }: Scenario, forMs: number): Moment[] {
  const config = configOf({ cpu: { percent }, max: 100 });
  let service = serviceOf(replicas);
  let upSince: number[] = Array.from({ length: replicas }, () => -WARM_UP_MS);
  let looks: SampleHistory | null = null;
  const moments: Moment[] = [];
  for (let atMs = 0; atMs <= forMs; atMs += SAMPLE_INTERVAL_MS) {
    const load = loadAt(atMs);
    const working = upSince.filter((since) => since <= atMs);
    const each = Math.min(1, load / Math.max(1, working.length)) * 1e9;
    const uses = working
      .filter((since, i) => since <= atMs - SAMPLE_INTERVAL_MS && randomOf(atMs + i * 7.1) >= missing)
      .map((since) => ({ cpu: each, memory: 1, isWarm: atMs - since >= WARM_UP_MS }));
    const judgement: ScalingDecision = decideScale(service, config, uses, atMs, looks);
    ({ history: looks } = judgement);
    service = withDecision(service, judgement, NOW_MS + atMs);
    const added = Math.max(0, judgement.replicas - upSince.length);
    upSince = [...upSince, ...Array.from({ length: added }, () => atMs + startMs)].slice(
      0,
      judgement.replicas,
    );
    moments.push({ atMs, load, replicas: judgement.replicas });
  }
  return moments;
}

const startMs = fc.integer({ min: 500, max: 120_000 });
const percent = fc.integer({ min: 20, max: 85 });
const replicas = fc.integer({ min: 1, max: 40 });
const cores = (min: number, max: number) => fc.double({ min, max, noNaN: true });
const LONG_MS = 4 * 60 * MINUTE_MS;

/** Changes of direction: an added task after one was taken away, or the other way. */
function reversals(moments: readonly Moment[]): number {
  const steps = moments.slice(1).map((now, i) => Math.sign(now.replicas - (moments[i] as Moment).replicas));
  const moves = steps.filter((step) => step !== 0);
  return moves.slice(1).filter((step, i) => step !== moves[i]).length;
}

describe('simulated loads', () => {
  test('a constant load converges to a stable and sufficient replica count', async () => {
    await fc.assert(
      fc.property(startMs, percent, replicas, cores(0.05, 20), (start, target, first, load) => {
        const scenario = { startMs: start, percent: target, replicas: first, loadAt: () => load };
        const moments = simulate(scenario, LONG_MS);
        assert.ok(
          reversals(moments) <= 1,
          `it went up and down: ${moments.map((one) => one.replicas).join()}`,
        );
        const settled = moments.slice(moments.length / 2).map((one) => one.replicas);
        assert.equal(new Set(settled).size, 1);
        const busy = load / (target / 100);
        const last = settled[0] as number;
        assert.ok(last >= Math.min(100, busy) / 1.1 - 1e-6, `${last} tasks for ${busy}`);
        assert.ok(last <= Math.max(1, Math.ceil(busy / 0.9)), `${last} tasks for ${busy}`);
      }),
      { numRuns: 100 },
    );
  });

  test('missing samples cause neither flapping nor overshoot', async () => {
    const share = cores(0, 0.9);
    await fc.assert(
      fc.property(
        startMs,
        percent,
        replicas,
        share,
        cores(0.05, 20),
        (start, target, first, missing, load) => {
          const scenario = { startMs: start, percent: target, replicas: first, missing, loadAt: () => load };
          const moments = simulate(scenario, LONG_MS);
          assert.ok(
            reversals(moments) <= 1,
            `it went up and down: ${moments.map((one) => one.replicas).join()}`,
          );
          const most = Math.max(...moments.map((one) => one.replicas));
          assert.ok(most <= Math.max(first, Math.ceil(load / (target / 100))));
        },
      ),
      { numRuns: 100 },
    );
  });

  test('a step in load is followed once, without reversal', async () => {
    await fc.assert(
      fc.property(startMs, percent, cores(0.1, 10), cores(0.1, 10), (start, target, low, high) => {
        const loadAt = (atMs: number): number => (atMs < LONG_MS / 2 ? low : high);
        const moments = simulate({ startMs: start, percent: target, replicas: 1, loadAt }, LONG_MS);
        assert.ok(reversals(moments.slice(moments.length / 2 - 1)) <= 1);
        const settled = moments.slice((moments.length * 3) / 4).map((one) => one.replicas);
        assert.equal(new Set(settled).size, 1);
      }),
      { numRuns: 100 },
    );
  });

  test('noise and waves: tasks are added after some were taken away only when the load is above all that it was', async () => {
    const noise = fc.record({ seed: fc.integer(), share: cores(0, 0.9) });
    const wave = fc.record({ minutes: fc.integer({ min: 1, max: 120 }), share: cores(0, 0.9) });
    await fc.assert(
      fc.property(startMs, percent, cores(0.5, 20), noise, wave, (start, target, mean, rough, sine) => {
        const loadAt = (atMs: number): number => {
          const swing = sine.share * Math.sin((2 * Math.PI * atMs) / (sine.minutes * MINUTE_MS));
          return mean * (1 + swing) * (1 + rough.share * (randomOf(rough.seed + atMs * 12.9898) - 0.5));
        };
        const moments = simulate({ startMs: start, percent: target, replicas: 5, loadAt }, LONG_MS);
        let shrunkAt = -1;
        for (const [i, now] of moments.entries()) {
          const before = moments[i - 1] ?? now;
          if (now.replicas < before.replicas) shrunkAt = i;
          if (now.replicas <= before.replicas || shrunkAt < 0) continue;
          const window = moments.slice(shrunkAt - (5 * MINUTE_MS) / SAMPLE_INTERVAL_MS, shrunkAt + 1);
          const most = Math.max(...window.map(({ load }) => load));
          assert.ok(now.load > most, `${now.load} cores after ${most} at ${now.atMs}`);
          shrunkAt = -1;
        }
      }),
      { numRuns: 100 },
    );
  });

  test('startup work adds no tasks', () => {
    const config = configOf({ max: 100 });
    let service = serviceOf(4);
    let looks: SampleHistory | null = null;
    let ages = [WARM_UP_MS, WARM_UP_MS, WARM_UP_MS, WARM_UP_MS];
    for (let atMs = 0; atMs < 30 * MINUTE_MS; atMs += SAMPLE_INTERVAL_MS) {
      const load = 3 / ages.length;
      const uses = ages
        .filter((age) => age >= SAMPLE_INTERVAL_MS)
        .map((age) => ({
          cpu: (age < WARM_UP_MS ? 1 : load) * 1e9,
          memory: 1,
          isWarm: age >= WARM_UP_MS,
        }));
      const judgement: ScalingDecision = decideScale(service, config, uses, atMs, looks);
      ({ history: looks } = judgement);
      service = withDecision(service, judgement, NOW_MS);
      const added = Array.from({ length: judgement.replicas - ages.length }, () => -SAMPLE_INTERVAL_MS);
      ages = [...ages, ...added].map((age) => age + SAMPLE_INTERVAL_MS);
    }
    assert.equal(ages.length, 6);
  });
});
