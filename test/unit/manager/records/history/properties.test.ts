/** Whatever happens to the managers, an answer equals the state of that moment, and only a known gap has none. */
import assert from 'node:assert/strict';
import { statSync, truncateSync } from 'node:fs';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import * as fc from 'fast-check';
import { SwarmdError } from '../../../../../src/base/errors.ts';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import type { HistoryEvent } from '../../../../../src/model/history/event.ts';
import type { NodeId, ServiceId } from '../../../../../src/model/ids.ts';
import { aService, aTask } from '../../../../support/fixtures/builders.ts';
import { type Host, START_MS, signal, World } from './hosts.ts';

const RUNS = Number(process.env['HISTORY_RUNS'] ?? 20);
const LIMITS = { blockChanges: 3, segmentChanges: 6 };

/** A change of the state, chosen by a number. */
function actionsOf({ store }: World, choice: number): Action[] {
  const pick = <T>(all: readonly T[]): T | undefined => all[(choice >> 3) % all.length];
  const [service, task] = [pick(store.all('service')), pick(store.all('task'))];
  const id = `o${store.index}`;
  if (service === undefined || choice % 8 === 0)
    return [{ kind: 'create', table: 'service', object: aService(id) }];
  if (task === undefined || choice % 8 === 1)
    return [1, 2, 3].map((slot) => ({
      kind: 'create',
      table: 'task',
      object: aTask(`${id}.${slot}`, service.id, 'new', { slot }),
    }));
  const { updateStatus, ...rest } = service;
  const toggled =
    updateStatus === undefined
      ? { updateStatus: { state: 'updating', startedAt: 1, message: id } as const }
      : {};
  const status = { state: 'running', at: choice, message: id, error: '' } as const;
  const choices: Action[][] = [
    [{ kind: 'update', table: 'service', object: { ...rest, ...toggled }, expect: service.meta.version }],
    [
      { kind: 'patch-task', id: task.id, patch: { nodeId: 'n1' as NodeId }, expect: null },
      { kind: 'patch-task', id: task.id, patch: { status }, expect: null },
    ],
    [{ kind: 'delete', table: 'task', id: task.id, expect: null }],
    [{ kind: 'delete', table: 'service', id: service.id, expect: null }],
    // Rejected, so that it changes nothing.
    [{ kind: 'create', table: 'service', object: service }],
    // Of a table that is not recorded.
    [{ kind: 'create', table: 'credential', object: { id: id as ServiceId, meta: service.meta, auths: {} } }],
  ];
  return choices[(choice % 8) - 2] ?? [];
}

const kinds = ['restart', 'kill', 'tear', 'compact', 'fall-behind', 'replace', 'election', 'ask'] as const;
type Step = { readonly kind: (typeof kinds)[number] | 'commit'; readonly choice: number };

function stepsOf(faults: readonly Step['kind'][]): fc.Arbitrary<Step[]> {
  const kind = fc.oneof({ arbitrary: fc.constant('commit' as const), weight: 3 }, fc.constantFrom(...faults));
  return fc.array(fc.record({ kind, choice: fc.noBias(fc.nat(9_999)) }), { minLength: 20, maxLength: 60 });
}

/** How far the clock of the leader that a step elects is behind. */
function skewOf({ kind, choice }: Step): number {
  return kind === 'election' && choice % 2 === 1 ? choice : 0;
}

/** Runs the steps on two managers. Only the second is ever replaced, torn or left behind. */
async function play(world: World, steps: readonly Step[], isConnected: boolean): Promise<Host[]> {
  const first = await world.join();
  first.isConnected = isConnected;
  let second = await world.join();
  let skewMs = 0;
  const commit = (choice: number): void => {
    world.advance([0, 1, 300, 1_500, 4_000][choice % 5] ?? 0);
    world.commit(actionsOf(world, choice), world.nowMs - skewMs);
  };
  for (const [at, { kind, choice }] of steps.entries()) {
    // Blocks have another format from this level on.
    if (at === steps.length >> 1)
      world.commit([{ kind: 'raise-level', level: LEVEL_0_3 }], world.nowMs - skewMs);
    const host = choice % 2 === 0 ? first : second;
    if (kind === 'commit') commit(choice);
    else if (kind === 'election') skewMs = skewOf({ kind, choice });
    else if (kind === 'compact') await host.compact();
    else if (kind === 'ask') await host.written();
    else if (kind === 'restart' || kind === 'kill') {
      await (kind === 'kill' ? host.kill() : host.stop());
      commit(choice);
      await host.start();
    } else if (kind === 'tear') {
      await second.kill();
      const file = second.files().at(-1);
      if (file?.endsWith('.open')) truncateSync(file, Math.max(0, statSync(file).size - (choice % 400)));
      await second.start();
    } else if (kind === 'fall-behind') {
      second.isFollowing = false;
      for (const more of [1, 2, 3]) commit(choice + more);
      second.install(world.store.index - 1);
      second.applyAll();
      second.isFollowing = true;
    } else {
      await second.stop();
      second = await world.join(world.store.index);
    }
  }
  world.advance(10_000);
  return [first, second];
}

function momentsOf(world: World): number[] {
  const times = world.entries.flatMap(({ atMs }) => [atMs - 1, atMs]);
  return [...new Set([...times, world.nowMs])].filter((atMs) => atMs >= START_MS);
}

/** The events, each with the world's time for it if its own is within the tolerance. */
function aligned(world: World, events: readonly HistoryEvent[], toleranceMs: number): HistoryEvent[] {
  const times = new Map(world.events.map(({ id, atMs }) => [id, atMs]));
  return events.map((event) => {
    const atMs = times.get(event.id) ?? Infinity;
    return Math.abs(atMs - event.atMs) <= toleranceMs ? { ...event, atMs } : event;
  });
}

/** Checks every answer, and returns the moments that have none. Each must lie in a gap that the manager reports. */
async function unanswered(world: World, host: Host, toleranceMs = 0): Promise<number[]> {
  const missing: number[] = [];
  for (const atMs of momentsOf(world)) {
    const state = await host.stateAt(atMs).catch((error: unknown) => {
      if (error instanceof SwarmdError && error.code === 'FAILED_PRECONDITION') return null;
      throw error;
    });
    if (state === null) missing.push(atMs);
    else if (!world.statesNear(atMs, toleranceMs).some((near) => isDeepStrictEqual(near, state)))
      assert.deepEqual(state, world.stateAt(atMs), `at ${atMs - START_MS} ms`);
  }
  const { events, gaps, beginsAtMs } = await host.history.read({ limit: 100_000 }, signal);
  const isInGap = (atMs: number): boolean =>
    atMs <= (beginsAtMs ?? Infinity) || gaps.some(({ fromMs, toMs }) => fromMs <= atMs && atMs <= toMs);
  assert.deepEqual(
    missing.filter((atMs) => !isInGap(atMs)),
    [],
  );
  const ids = new Set(events.map(({ id }) => id));
  assert.deepEqual(
    aligned(world, events, toleranceMs),
    world.events.filter(({ id, atMs }) => ids.has(id) || !isInGap(atMs)),
  );
  return missing;
}

test('restarts, kills, compaction and leaders with slow clocks lose nothing and repeat nothing', async () => {
  const steps = stepsOf(['restart', 'kill', 'compact', 'election', 'ask']);
  const property = fc.property(steps, async (all) => {
    await using world = new World({}, LIMITS);
    for (const host of await play(world, all, false)) {
      assert.deepEqual(await unanswered(world, host), []);
      assert.deepEqual(await host.events(), world.events);
      assert.deepEqual(host.warnings, []);
    }
  });
  await fc.assert(property, { numRuns: RUNS });
});

test('a manager that is alone after snapshots and torn files is right, or names the gap', async () => {
  let gaps = 0;
  const property = fc.property(stepsOf(kinds.filter((kind) => kind !== 'election')), async (steps) => {
    await using world = new World({}, LIMITS);
    for (const host of await play(world, steps, false)) gaps += (await unanswered(world, host)).length;
  });
  await fc.assert(property, { numRuns: RUNS });
  assert.ok(gaps > 0);
});

test('a manager copies what it lacks, and then needs no other', async () => {
  const property = fc.property(stepsOf(kinds), async (steps) => {
    await using world = new World({}, LIMITS);
    const [first, second] = (await play(world, steps, true)) as [Host, Host];
    await second.history.startWhen(Promise.resolve(true));
    await first.stop();
    // After a gap, a manager does not know the time of the entry before, to which a slow leader's stamp is raised.
    const toleranceMs = Math.max(...steps.map(skewOf));
    assert.deepEqual(await unanswered(world, second, toleranceMs), []);
    assert.deepEqual(aligned(world, await second.events(), toleranceMs), world.events);
  });
  await fc.assert(property, { numRuns: RUNS });
});

test('retention keeps every moment within its age, and drops older segments', async () => {
  let dropped = 0;
  const property = fc.property(stepsOf(['restart', 'kill', 'compact']), async (steps) => {
    await using world = new World({ historyMaxAgeMs: 25_000 }, LIMITS);
    for (const host of await play(world, steps, false)) {
      const missing = await unanswered(world, host);
      assert.deepEqual(
        missing.filter((atMs) => atMs >= world.nowMs - 25_000),
        [],
      );
      dropped += missing.length;
    }
  });
  await fc.assert(property, { numRuns: RUNS });
  assert.ok(dropped > 0);
});
