/**
 * Runs the previous consensus core beside the current one. Both get every call, the same durable log and the same
 * random numbers; results, exceptions, trace events and state must be equal after each call, or the process exits.
 *
 * `node --import ./test/raft/lockstep-hook.ts test/raft/simulate.ts 1 2000`, or any test file in place of the simulator.
 */
import { inspect } from 'node:util';
import type { Random } from '../../src/base/random.ts';
import type { CoreConfig } from '../../src/raft/core/config.ts';
import { type InitialState, RaftCore as NewCore } from '../../src/raft/core/node.ts';
import type { LogReader } from '../../src/raft/core/stable-log.ts';
import { RaftCore as OldCore } from './old-core/node.ts';
import { isPaused } from './old-core/progress.ts';
import { members } from './old-core/tracker.ts';

const totals = { calls: 0, messages: 0 };
process.on('exit', () =>
  console.error(`lockstep: ${totals.calls} calls, ${totals.messages} messages compared`),
);

function same(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (a instanceof Uint8Array) return b instanceof Uint8Array && Buffer.compare(a, b) === 0;
  if (Array.isArray(a))
    return Array.isArray(b) && a.length === b.length && a.every((each, i) => same(each, b[i]));
  for (const key in a) if (!same(Reflect.get(a, key), Reflect.get(b, key))) return false;
  for (const key in b) if (!(key in a)) return false;
  return true;
}

function expectSame(what: string, args: unknown, previous: unknown, current: unknown): void {
  if (same(previous, current)) return;
  console.error(
    `DIVERGED: ${what}`,
    inspect({ args, previous, current }, { depth: 7 }),
    new Error('here').stack,
  );
  process.exit(3);
}

const MODES = { probe: 'probing', replicate: 'streaming', snapshot: 'restoring' };

function oldState({ state: s }: OldCore): unknown[] {
  const { log } = s;
  const all: unknown[] = [
    s.term,
    s.vote,
    s.role,
    s.leader,
    s.transferee,
    s.isLearner,
    s.electionDueTicks,
    s.electionElapsed,
  ];
  all.push(log.committed, log.applied, log.firstIndex(), log.lastIndex(), log.hasUnstableEntries());
  if (s.role !== 'leader') return all;
  all.push(s.pendingConfigIndex, s.uncommittedBytes, s.reads.pending.length, s.postponedReads.length);
  for (const [id, p] of members(s.tracker))
    all.push(
      id,
      p.match,
      p.next,
      p.sentCommit,
      p.recentActive,
      MODES[p.state],
      isPaused(p),
      p.inflights.count,
    );
  return all;
}

function newState({ state: s }: NewCore): unknown[] {
  const { log, roleState: role } = s;
  const ticks = role.kind === 'leader' ? role.ticksSinceCheck : s.idleTicks;
  const all: unknown[] = [
    s.term,
    s.vote,
    s.role,
    s.leader,
    s.transferee,
    s.isLearner,
    s.electionDueTicks,
    ticks,
  ];
  all.push(log.committed, log.applied, log.firstIndex(), log.lastIndex(), !log.isDurable);
  if (role.kind !== 'leader') return all;
  all.push(role.configBarrier, role.backlogBytes, role.reads.unconfirmed.length, role.reads.deferred.length);
  for (const r of role.replicas.values()) {
    const inFlight = r.mode.kind === 'streaming' ? r.mode.window.length : 0;
    all.push(r.id, r.matchIndex, r.nextIndex, r.commitSent, r.active, r.mode.kind, !r.canSend, inFlight);
  }
  return all;
}

function attempt(core: object, method: string, args: unknown[]): { value?: unknown; error?: unknown } {
  try {
    return { value: Reflect.apply(Reflect.get(core, method), core, args) };
  } catch (error) {
    return { error };
  }
}

/** The reasons for an invalid configuration change were reworded; they are only logged. */
function comparable(method: string, value: unknown): unknown {
  if (method !== 'takeNotes') return value;
  return (value as { kind: string }[]).map((note) => (note.kind === 'config-refused' ? note.kind : note));
}

export class RaftCore {
  readonly state: NewCore['state'];
  readonly #new: NewCore;
  readonly #old: OldCore;
  readonly #draws: number[] = [];
  readonly #traces: [unknown[], unknown[]] = [[], []];

  constructor(config: CoreConfig, stable: LogReader, initial: InitialState, random: Random) {
    const { tracer } = config;
    const record = (): number => this.#draws[this.#draws.push(random.uint32()) - 1] as number;
    const replay = (): number => {
      expectSame('random numbers', null, true, this.#draws.length > 0);
      return this.#draws.shift() as number;
    };
    const traceNew: CoreConfig['tracer'] =
      tracer && ((event) => void (this.#traces[1].push(event) && tracer(event)));
    const traceOld: CoreConfig['tracer'] = tracer && ((event) => void this.#traces[0].push(event));
    this.#new = new NewCore({ ...config, tracer: traceNew }, stable, initial, { uint32: record });
    this.#old = new OldCore({ ...config, tracer: traceOld }, stable, initial, { uint32: replay });
    this.state = this.#new.state;
  }

  both(method: string, args: unknown[]): unknown {
    // Tests set the timeout directly.
    this.#old.state.electionDueTicks = this.state.electionDueTicks;
    const current = attempt(this.#new, method, args);
    const previous = attempt(this.#old, method, args);
    totals.calls++;
    expectSame(
      `whether ${method} throws`,
      [args, previous, current],
      'error' in previous,
      'error' in current,
    );
    if ('error' in current) throw current.error;
    expectSame(
      `result of ${method}`,
      args,
      comparable(method, previous.value),
      comparable(method, current.value),
    );
    expectSame(`state after ${method}`, args, oldState(this.#old), newState(this.#new));
    expectSame(`random numbers of ${method}`, args, 0, this.#draws.length);
    expectSame(`trace of ${method}`, args, this.#traces[0].splice(0), this.#traces[1].splice(0));
    if (method === 'ready') totals.messages += (current.value as { messages: unknown[] }).messages.length;
    return current.value;
  }
}

for (const method of Object.getOwnPropertyNames(NewCore.prototype)) {
  if (method === 'constructor') continue;
  Reflect.set(RaftCore.prototype, method, function (this: RaftCore, ...args: unknown[]) {
    return this.both(method, args);
  });
}
