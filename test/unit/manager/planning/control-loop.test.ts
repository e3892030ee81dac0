import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Clock } from '../../../../src/base/clock.ts';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import { ControlLoop } from '../../../../src/manager/planning/control-loop.ts';
import type { ServiceId } from '../../../../src/model/ids.ts';
import type { NamedPlanner } from '../../../../src/manager/planning/phases.ts';
import { type Action, BATCH_ACTIONS_MAX } from '../../../../src/manager/state/actions.ts';
import type { LogClock } from '../../../../src/manager/state/log-clock.ts';
import { emptyPlan, type Plan, type Planner } from '../../../../src/manager/state/planner.ts';
import { aNode, aTask } from '../../../support/fixtures/builders.ts';
import { type LogLine, MemoryLog, recordingLogger } from '../../../support/fixtures/manager.ts';
import { applyAll } from '../../../support/fixtures/planner.ts';
import { waitFor } from '../../../support/wait.ts';

const DAY_MS = 86_400_000;
const quick = { timeoutMs: 2_000, everyMs: 1 };

function planOf(actions: readonly Action[], wakeAt: number | null = null): Plan {
  return { actions, wakeAt, notes: [] };
}

const createNode = (id: string): Action => ({ kind: 'create', table: 'node', object: aNode(id) });
const createTask = (id: string): Action => ({ kind: 'create', table: 'task', object: aTask(id, 's', 'new') });

/** A planner that makes the actions once. */
function once(make: () => readonly Action[]): Planner {
  let done = false;
  return () => {
    if (done) return emptyPlan;
    done = true;
    return planOf(make());
  };
}

function setUp<C extends Clock = ManualClock>(
  planners: readonly Planner[],
  log = new MemoryLog(),
  clock: C = new ManualClock() as Clock as C,
  logClock: LogClock | null = null,
) {
  const lines: LogLine[] = [];
  const named: NamedPlanner[] = planners.map((plan, i) => ({ name: `p${i + 1}`, plan }));
  const loop = new ControlLoop({
    store: log.store,
    proposer: log,
    planners: named,
    clock,
    random: seededRandom(1),
    log: recordingLogger(lines),
    logClock,
  });
  return { loop, log, clock, lines };
}

/** A clock whose wall time can be set while time goes on steadily. */
class SetClock implements Clock {
  offsetMs = 0;
  readonly #steady: ManualClock;

  constructor(steady: ManualClock) {
    this.#steady = steady;
  }

  nowMs(): number {
    return this.#steady.nowMs() + this.offsetMs;
  }

  monotonicMs(): number {
    return this.#steady.monotonicMs();
  }

  setTimer(delayMs: number, callback: () => void): ReturnType<Clock['setTimer']> {
    return this.#steady.setTimer(delayMs, callback);
  }
}

/** Lets everything that is ready run. */
async function settle(): Promise<void> {
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
}

describe('control loop', () => {
  it('coalesces the wake-ups of one event loop iteration', async () => {
    let iterations = 0;
    const { loop } = setUp([
      () => {
        iterations += 1;
        return emptyPlan;
      },
    ]);
    loop.start();
    loop.start();
    for (let i = 0; i < 50; i++) loop.wake();
    await settle();
    assert.equal(iterations, 1);
    loop.wake();
    loop.wake();
    await settle();
    assert.equal(iterations, 2);
    await loop.stop();
  });

  /** A loop that takes one task an iteration, over three services and a node. */
  function setUpSweep(plan: Planner) {
    const [log, clock, events] = [new MemoryLog(), new ManualClock(), [] as string[]];
    const tasks = ['a', 'b', 'c'].map(
      (id): Action => ({ kind: 'create', table: 'task', object: aTask(id, id, 'running') }),
    );
    applyAll(log.store, [createNode('n1'), ...tasks]);
    const noting: Planner = (view, context) => {
      events.push([...(context.scope?.services ?? []), ...(context.scope?.nodes ?? [])].join(' ').trim());
      return plan(view, context);
    };
    const loop = new ControlLoop({
      store: log.store,
      proposer: log,
      planners: [{ name: 'noting', plan: noting }],
      clock,
      random: seededRandom(1),
      log: recordingLogger([]),
      logClock: null,
      tasksPerIteration: 1,
      onPlanned: () => events.push('planned'),
    });
    loop.start();
    return { loop, clock, events };
  }

  it('lets other work run between the turns of a sweep, and reports the state as planned only at its end', async () => {
    const { loop, events } = setUpSweep(() => {
      setImmediate(() => events.push('other'));
      return emptyPlan;
    });
    await settle();
    await settle();
    assert.deepEqual(events, ['a', 'other', 'b', 'other', 'c', 'other', 'n1', 'planned', 'other']);
    await loop.stop();
  });

  it('finishes a sweep although a planner fails, and repeats only the failed turn after a delay', async () => {
    const { loop, clock, events } = setUpSweep((_view, { scope }) =>
      scope.services.has('b') ? assert.fail('a defect') : emptyPlan,
    );
    await settle();
    await settle();
    assert.deepEqual(events.splice(0), ['a', 'b', 'c', 'n1', 'planned']);
    for (let retry = 0; retry < 2; retry++) {
      clock.advance(999);
      await settle();
      assert.deepEqual(events, []);
      clock.advance(1);
      await settle();
      // A deadline's subject may be a service or a node.
      assert.deepEqual(new Set(events.splice(0).join(' ').split(/ +/)), new Set(['b', 'planned']));
    }
    await loop.stop();
  });

  it('is held after its proposal in flight, and plans again afterwards', async () => {
    let count = 0;
    const { loop, log } = setUp([() => (count < 2 ? planOf([createNode(`n${++count}`)]) : emptyPlan)]);
    const inFlight = Promise.withResolvers<void>();
    log.before = () => inFlight.promise;
    loop.start();
    await settle();
    const seen = loop.hold(async () => {
      const first = log.store.count('node');
      await settle();
      return [first, log.store.count('node')];
    });
    inFlight.resolve();
    assert.deepEqual(await seen, [1, 1]);
    await settle();
    assert.equal(log.store.count('node'), 2);
    await loop.stop();
  });

  it('lets a planner see what those before it planned, and proposes the net effect as one batch', async () => {
    const seen: boolean[] = [];
    const { loop, log } = setUp([
      once(() => [createNode('n1')]),
      (view) => {
        seen.push(view.get('node', 'n1') !== undefined);
        return emptyPlan;
      },
    ]);
    loop.start();
    await settle();
    await loop.stop();
    assert.equal(seen[0], true);
    assert.equal(log.batches.length, 1);
    assert.notEqual(log.store.get('node', 'n1'), undefined);
  });

  it('splits a large plan by number and by bytes, keeping its order', async () => {
    const many = Array.from({ length: 2 * BATCH_ACTIONS_MAX + 1 }, (_, i) => createTask(`t${i}`));
    const { loop, log } = setUp([once(() => many)]);
    loop.start();
    await settle();
    await loop.stop();
    assert.deepEqual(
      log.batches.map((batch) => batch.length),
      [BATCH_ACTIONS_MAX, BATCH_ACTIONS_MAX, 1],
    );
    const large = Array.from({ length: 8 }, (_, i): Action => {
      const status = { state: 'ready', message: 'x'.repeat(300_000), address: '' } as const;
      return { kind: 'create', table: 'node', object: aNode(`n${i}`, { status }) };
    });
    const second = setUp([once(() => large)]);
    second.loop.start();
    await settle();
    await second.loop.stop();
    assert.ok(second.log.batches.length > 1);
    assert.equal(second.log.store.count('node'), 8);
  });

  it('plans again at once after a rejection, and drops the rest of the rejected plan', async () => {
    const log = new MemoryLog();
    log.answers.push({ kind: 'refused', refusal: { kind: 'missing', table: 'node', id: 'n1' } });
    const actions = Array.from({ length: BATCH_ACTIONS_MAX + 1 }, (_, i) => createTask(`t${i}`));
    let iterations = 0;
    const { loop } = setUp(
      [
        (view) => {
          iterations += 1;
          return view.get('task', 't0') === undefined ? planOf(actions) : emptyPlan;
        },
      ],
      log,
    );
    loop.start();
    await waitFor('the second plan', () => log.store.count('task') === actions.length, quick);
    await loop.stop();
    assert.equal(log.batches.length, 2, 'the second batch of the refused plan was not proposed');
    assert.ok(iterations >= 2);
  });

  it('meets a deadline even if the wall clock was set back by days meanwhile', async () => {
    const plannedAt: number[] = [];
    const planner: Planner = (_view, { nowMs, scope }) => {
      const isInScope = scope === undefined || scope.services.has('s1' as ServiceId);
      if (isInScope) plannedAt.push(nowMs);
      return { ...emptyPlan, wakes: new Map(isInScope ? [['s1', nowMs + 5_000]] : []) };
    };
    const steady = new ManualClock(10 * DAY_MS);
    const clock = new SetClock(steady);
    const { loop } = setUp([planner], new MemoryLog(), clock);
    loop.start();
    await settle();
    clock.offsetMs = -3 * DAY_MS;
    steady.advance(5_000);
    await settle();
    await loop.stop();
    assert.deepEqual(plannedAt, [10 * DAY_MS, 7 * DAY_MS + 5_000]);
  });

  it("treats a wall clock that differs from the last leader's as a jump", async () => {
    for (const [offMs, isSteady] of [
      [500, true],
      [-10 * 60_000, false],
      [DAY_MS, false],
    ] as const) {
      const clock = new ManualClock(10 * DAY_MS);
      const seen: (number | undefined)[] = [];
      const plan: Planner = (_view, { steadySinceMs }) => {
        seen.push(steadySinceMs);
        return emptyPlan;
      };
      const { loop } = setUp([plan], undefined, clock, {
        offsetMs: clock.nowMs() - clock.monotonicMs() - offMs,
        sinceMonotonicMs: clock.monotonicMs() - DAY_MS,
      });
      loop.start();
      await settle();
      assert.deepEqual(seen, [clock.nowMs() - (isSteady ? DAY_MS : 0)]);
      await loop.stop();
    }
  });

  it('plans within a minute after the wall clock is set past a deadline, and not before', async () => {
    const plannedAt: number[] = [];
    const planner: Planner = (_view, { nowMs }) => {
      plannedAt.push(nowMs);
      return planOf([], nowMs < DAY_MS ? DAY_MS : null);
    };
    const steady = new ManualClock();
    const clock = new SetClock(steady);
    const { loop } = setUp([planner], new MemoryLog(), clock);
    loop.start();
    await settle();
    steady.advance(DAY_MS / 2);
    await settle();
    assert.deepEqual(plannedAt, [0]);
    clock.offsetMs = DAY_MS;
    steady.advance(60_000);
    await settle();
    await loop.stop();
    assert.deepEqual(plannedAt, [0, 1.5 * DAY_MS + 60_000]);
  });

  it('slows down when every plan is rejected', async () => {
    const log = new MemoryLog();
    const refused = { kind: 'refused', refusal: { kind: 'missing', table: 'node', id: 'n' } } as const;
    for (let i = 0; i < 100; i++) log.answers.push(refused);
    const { loop, clock, lines } = setUp([() => planOf([createNode('n1')])], log);
    loop.start();
    await waitFor('the warning', () => lines.some((line) => line.level === 'warn'), quick);
    await settle();
    assert.equal(log.answers.length, 90);
    clock.advance(1_000);
    await waitFor('the next plans', () => log.answers.length === 80, quick);
    await loop.stop();
  });

  for (const kind of ['not-leader', 'unavailable', 'unknown'] as const) {
    it(`retries later when the proposal ends as ${kind}`, async () => {
      const log = new MemoryLog();
      log.answers.push({ kind, reason: 'for now' } as never);
      const { loop, clock } = setUp(
        [(view) => (view.get('node', 'n1') === undefined ? planOf([createNode('n1')]) : emptyPlan)],
        log,
      );
      loop.start();
      await settle();
      assert.equal(log.store.count('node'), 0);
      clock.advance(100);
      await waitFor('the retry', () => log.store.count('node') === 1, quick);
      await loop.stop();
    });
  }

  it('logs a plan that is too large, and does not spin', async () => {
    const log = new MemoryLog();
    for (let i = 0; i < 10; i++) log.answers.push({ kind: 'too-large', bytes: 9_999_999 });
    const { loop, lines } = setUp([() => planOf([createNode('n1')])], log);
    loop.start();
    await settle();
    await loop.stop();
    assert.equal(log.answers.length, 9);
    assert.deepEqual(
      lines.map((line) => [line.level, line.message, line.fields['bytes']]),
      [['error', 'plan too large for the log', 9_999_999]],
    );
  });

  it('plans again at the earliest requested deadline', async () => {
    const times: number[] = [];
    const { loop, clock } = setUp([
      (_view, { nowMs }) => planOf([], nowMs < 500 ? 500 : null),
      (_view, { nowMs }) => {
        times.push(nowMs);
        return planOf([], nowMs < 300 ? 300 : null);
      },
    ]);
    loop.start();
    await settle();
    clock.advance(299);
    await settle();
    assert.deepEqual(times, [0]);
    clock.advance(1);
    await settle();
    clock.advance(200);
    await settle();
    clock.advance(10_000);
    await settle();
    await loop.stop();
    assert.deepEqual(times, [0, 300, 500]);
  });

  it('runs the other planners when one throws, and retries that one', async () => {
    let failures = 0;
    const { loop, log, clock, lines } = setUp([
      () => {
        failures += 1;
        throw new Error('cannot cope');
      },
      once(() => [createNode('n1')]),
    ]);
    loop.start();
    await waitFor('the other plan', () => log.store.count('node') === 1, quick);
    await settle();
    const before = failures;
    clock.advance(1_000);
    await waitFor('another try', () => failures > before, quick);
    await loop.stop();
    const line = lines.find((one) => one.message === 'a planner failed');
    assert.deepEqual([line?.fields['planner'], line?.fields['error']], ['p1', 'cannot cope']);
  });

  it('stops while a proposal is in flight, and plans nothing afterwards', async () => {
    const log = new MemoryLog();
    const { loop } = setUp([() => planOf([createNode('n1')])], log);
    let signalled = false;
    log.propose = (_actions, signal) =>
      new Promise((resolve) => {
        signal.addEventListener('abort', () => {
          signalled = true;
          resolve({ kind: 'unknown', reason: 'gave up' });
        });
      });
    loop.start();
    await settle();
    await loop.stop();
    assert.equal(signalled, true);
    loop.wake();
    await settle();
    assert.equal(log.batches.length, 0);
    await loop.stop();
  });

  it('never plans if it is stopped before it starts', async () => {
    let plans = 0;
    const { loop } = setUp([
      () => {
        plans += 1;
        return emptyPlan;
      },
    ]);
    await loop.stop();
    loop.start();
    await settle();
    assert.equal(plans, 0);
  });

  it('stops while it waits for a deadline, and cancels the timer', async () => {
    const manual = new ManualClock();
    const timers = new Set<object>();
    const clock: Clock = {
      nowMs: () => manual.nowMs(),
      monotonicMs: () => manual.monotonicMs(),
      setTimer(delayMs, callback) {
        const timer = manual.setTimer(delayMs, callback);
        timers.add(timer);
        return {
          cancel() {
            timers.delete(timer);
            timer.cancel();
          },
        };
      },
    };
    const plannedAt: number[] = [];
    const planner: Planner = (_view, { nowMs }) => {
      plannedAt.push(nowMs);
      return planOf([], 500);
    };
    const { loop } = setUp([planner], new MemoryLog(), clock);
    loop.start();
    await settle();
    assert.equal(timers.size, 1);

    let isStopped = false;
    const stopping = loop.stop().then(() => (isStopped = true));
    await settle();
    assert.equal(isStopped, true, 'stop() must not wait for the deadline');
    assert.equal(timers.size, 0);
    await stopping;

    manual.advance(500);
    await settle();
    assert.deepEqual(plannedAt, [0]);
  });
});
