/** A log of entries, and managers that apply it to a real state machine and record it in real directories. */
import { cpSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { steadyClock } from '../../../../../src/system/steady-clock.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import type { Logger } from '../../../../../src/base/log.ts';
import { deriveEvents } from '../../../../../src/manager/records/events/core/derive.ts';
import { follow } from '../../../../../src/manager/records/history/assembly.ts';
import { History } from '../../../../../src/manager/records/history/history.ts';
import {
  isRecorded,
  recordedPart,
  recordedTables,
} from '../../../../../src/manager/records/history/recorded-tables.ts';
import { type RecorderLimits, recorderLimits } from '../../../../../src/manager/records/history/recorder.ts';
import type { Action } from '../../../../../src/manager/state/actions.ts';
import { encodeBatch, encodeCheckpoint } from '../../../../../src/manager/state/codec.ts';
import { Store } from '../../../../../src/manager/state/store.ts';
import type { StateView } from '../../../../../src/manager/state/view.ts';
import { StoreStateMachine } from '../../../../../src/manager/state/state-machine.ts';
import type { HistoryEvent } from '../../../../../src/model/history/event.ts';
import type { ClusterSpec } from '../../../../../src/model/spec.ts';
import { Sealer } from '../../../../../src/raft/storage/encryption.ts';
import { aCluster, aNode, aService } from '../../../../support/fixtures/builders.ts';

export const START_MS = Date.UTC(2026, 2, 1);
export const { signal } = new AbortController();

/** What the history should have of a state. */
export function recordedOf(view: StateView): unknown {
  const tables = recordedTables.map((table) => {
    const objects = [...view.all(table)].map((object) => [object.id, recordedPart(table, object)]);
    return [table, Object.fromEntries(objects) as unknown];
  });
  return JSON.parse(JSON.stringify(Object.fromEntries(tables)));
}

interface Entry {
  readonly data: Uint8Array;
  /** Its timestamp, raised to that of the last entry that changed a recorded table. */
  readonly atMs: number;
  readonly state: unknown;
  readonly checkpoint: Uint8Array;
  readonly events: readonly HistoryEvent[];
}

export class World {
  readonly root = mkdtempSync(join(tmpdir(), 'swarmd-history-'));
  readonly store = new Store();
  readonly entries: Entry[] = [];
  readonly hosts: Host[] = [];
  readonly limits: RecorderLimits;
  nowMs = START_MS;

  constructor(spec: Partial<ClusterSpec> = {}, limits: Partial<RecorderLimits> = {}) {
    this.limits = { ...recorderLimits, ...limits };
    this.commit([
      { kind: 'create', table: 'cluster', object: { ...aCluster(spec), featureLevel: 4 } },
      { kind: 'create', table: 'node', object: aNode('n1') },
    ]);
  }

  /** Appends an entry, which the hosts that are following apply. Returns its time. */
  commit(actions: readonly Action[], stampMs = this.nowMs): number {
    const index = this.store.index + 1;
    const { changes } = this.store.apply(index, { at: stampMs, actions });
    const lastMs = this.entries.at(-1)?.atMs ?? 0;
    const atMs = changes.some(isRecorded) ? Math.max(stampMs, lastMs) : lastMs;
    this.entries.push({
      data: encodeBatch({ at: stampMs, actions }),
      atMs,
      state: recordedOf(this.store),
      checkpoint: encodeCheckpoint(this.store.contents()),
      events: deriveEvents(this.store, changes, { index, at: stampMs }).map((event) => ({ ...event, atMs })),
    });
    for (const host of this.hosts) if (host.isFollowing) host.applyAll();
    return atMs;
  }

  /** Lets a second pass, and creates a service. */
  addService(name: string): number {
    this.advance(1_000);
    return this.commit([{ kind: 'create', table: 'service', object: aService(name) }]);
  }

  advance(ms: number): void {
    this.nowMs += ms;
    for (const host of this.hosts) host.clock.advance(ms);
  }

  stateAt(atMs: number): unknown {
    return this.entries.findLast((entry) => entry.atMs <= atMs)?.state;
  }

  /** The states that were current at some time within `toleranceMs` of a moment. */
  statesNear(atMs: number, toleranceMs: number): unknown[] {
    return this.entries
      .filter((entry) => entry.atMs <= atMs + toleranceMs)
      .filter((_, at) => (this.entries[at + 1]?.atMs ?? Infinity) > atMs - toleranceMs)
      .map(({ state }) => state);
  }

  get events(): HistoryEvent[] {
    return this.entries.flatMap(({ events }) => events);
  }

  /** Adds a manager that starts from the snapshot at an index, or from the first entry. */
  async join(snapshotIndex = 0): Promise<Host> {
    const host = new Host(this, snapshotIndex);
    this.hosts.push(host);
    await host.start();
    return host;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const host of this.hosts) await host.history.stop();
    rmSync(this.root, { recursive: true, force: true });
  }
}

export class Host {
  readonly directory: string;
  readonly cipher = new Sealer();
  readonly warnings: string[] = [];
  readonly clock: ManualClock;
  readonly #world: World;
  history!: History;
  /** How far its wall clock is wrong. */
  jumpMs = 0;
  memberId: number;
  snapshotIndex: number;
  isFollowing = false;
  /** Whether it can copy from the others, and they from it. */
  isConnected = true;
  #machine!: StoreStateMachine;

  constructor(world: World, snapshotIndex: number) {
    this.#world = world;
    this.memberId = world.hosts.length + 1;
    this.directory = join(world.root, `m${this.memberId}`);
    this.snapshotIndex = snapshotIndex;
    this.clock = new ManualClock(world.nowMs);
  }

  get store(): Store {
    return this.#machine.store;
  }

  /** Restores its snapshot and replays the log, as Raft does. */
  async start(): Promise<void> {
    const note = (message: string): void => void this.warnings.push(message);
    const log: Logger = { debug() {}, info() {}, warn: note, error: note, child: () => log };
    const machine = new StoreStateMachine(log);
    const { directory, memberId, cipher } = this;
    const clock = steadyClock({
      nowMs: () => this.clock.nowMs() + this.jumpMs,
      monotonicMs: () => this.clock.monotonicMs(),
      setTimer: (delayMs, callback) => this.clock.setTimer(delayMs, callback),
    });
    const peers = (): History[] =>
      this.#world.hosts.flatMap((other) =>
        other !== this && this.isConnected && other.isConnected && other.isFollowing ? other.history : [],
      );
    const history = await History.open(
      { directory, memberId, cipher, limits: this.#world.limits },
      { view: machine.store, clock, log, deriveEvents, peers },
    );
    follow(history, machine);
    this.#machine = machine;
    this.history = history;
    if (this.snapshotIndex > 0) this.install(this.snapshotIndex);
    this.applyAll();
    this.isFollowing = true;
    await history.startWhen(Promise.resolve(true));
  }

  applyAll(): void {
    const from = this.store.index;
    for (const [at, { data }] of this.#world.entries.slice(from).entries())
      this.#machine.apply(from + at + 1, data);
  }

  /** An index past the last entry stands for an entry of Raft's own, which the state machine never sees. */
  install(index: number): void {
    this.snapshotIndex = index;
    const entry = this.#world.entries.slice(0, index).at(-1);
    this.#machine.restore(entry?.checkpoint ?? new Uint8Array(), index);
  }

  /** Takes a snapshot and drops the log before it. */
  async compact(): Promise<void> {
    const { index } = this.store;
    await this.#machine.flush?.();
    this.snapshotIndex = index;
  }

  /** Waits for the writes that have begun, without starting any. */
  async written(): Promise<void> {
    await this.history.read({ limit: 0, after: this.history.head() }, signal);
  }

  async stop(): Promise<void> {
    this.isFollowing = false;
    await this.history.stop();
  }

  /** Stops as by SIGKILL: the directory is left as it was before. */
  async kill(): Promise<void> {
    await this.written();
    await this.history.reseal();
    const copy = `${this.directory}.copy`;
    cpSync(this.directory, copy, { recursive: true });
    await this.stop();
    rmSync(this.directory, { recursive: true });
    cpSync(copy, this.directory, { recursive: true });
    rmSync(copy, { recursive: true });
  }

  /** The paths of its segments, oldest first. */
  files(): string[] {
    return readdirSync(this.directory)
      .filter((name) => /\.(open|segment)$/.test(name))
      .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
      .map((name) => join(this.directory, name));
  }

  async stateAt(atMs: number): Promise<unknown> {
    return recordedOf(await this.history.viewAt(atMs, signal));
  }

  async events(): Promise<readonly HistoryEvent[]> {
    return (await this.history.read({ limit: 100_000 }, signal)).events;
  }
}
