/**
 * A simulated worker machine: an engine and a disk, on which successive processes run the real agent. Only those two
 * survive a crash.
 */
import { SUPPORTED_FEATURE_LEVEL } from '../../../src/base/feature-level.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import type { NodeId, TaskId } from '../../../src/model/ids.ts';
import type { NodeDescription, Task } from '../../../src/model/objects.ts';
import type { ManagerPeer } from '../../../src/model/session/messages.ts';
import { REMOVE_VOLUME_METHOD } from '../../../src/model/stack/project.ts';
import type { PeerIdentity, RpcHandlers } from '../../../src/rpc/types.ts';
import { Agent } from '../../../src/worker/agent.ts';
import type { StoredTask } from '../../../src/worker/core/local-task.ts';
import { type StoredWorker, WorkerStore } from '../../../src/worker/store.ts';
import { snapshotOf, type StoredRouting } from '../../../src/worker/core/routing-journal.ts';
import { RESUMING_MESSAGE } from '../../../src/worker/core/resume.ts';
import { PodRuntime } from '../../../src/worker/runtime/pod-runtime.ts';
import type { RoutingState } from '../../../src/worker/types.ts';
import { noTaskNetworks } from '../../support/fakes/runtime.ts';
import { FakeWatchdog } from '../../support/fakes/watchdog.ts';
import type { Dice } from '../draws.ts';
import { ImageStore } from './images.ts';
import { KnownTasks } from './known-tasks.ts';
import { CLUSTER_ID, type World } from './manager-host.ts';
import { connect, dropConnections } from './rpc.ts';
import { Engine } from './runtime.ts';
import { driftingClock, type Drift, Process } from './virtual-time.ts';
import { openKeepalive } from './keepalives.ts';
import { stepStream } from '../../../src/worker/volumes/step-server.ts';
import { STEP_METHOD } from '../../../src/model/volumes/steps.ts';

/** A worker's disk, as JSON text so that nothing is shared with the process that wrote it. */
class Records {
  readonly tasks = new Map<TaskId, string>();
  managers = '[]';
  routing = '{"networks":[],"services":[],"endpoints":[]}';
}

/** An in-memory worker store. A write becomes durable after a delay, unless the process dies first. */
export class SimWorkerStore extends WorkerStore {
  readonly #records: Records;
  readonly #later: (write: () => void) => void;
  readonly #onPut: (record: StoredTask) => void;

  constructor(records: Records, later: (write: () => void) => void, onPut: (record: StoredTask) => void) {
    super('', silentLogger);
    this.#onPut = onPut;
    this.#records = records;
    this.#later = later;
  }

  override load(): Promise<StoredWorker> {
    const { tasks, managers, routing } = this.#records;
    return Promise.resolve({
      tasks: [...tasks.values()].map((text) => JSON.parse(text) as StoredTask),
      managers: JSON.parse(managers) as ManagerPeer[],
      routing: JSON.parse(routing) as StoredRouting,
    });
  }

  override maintain(): Promise<void> {
    return Promise.resolve();
  }

  override putTask(record: StoredTask): void {
    const text = JSON.stringify(record);
    this.#onPut(record);
    this.#later(() => this.#records.tasks.set(record.task.id, text));
  }

  override removeTask(id: TaskId): void {
    this.#later(() => this.#records.tasks.delete(id));
  }

  override putManagers(managers: readonly ManagerPeer[]): void {
    const text = JSON.stringify(managers);
    this.#later(() => (this.#records.managers = text));
  }

  override putRouting(routing: RoutingState): void {
    const text = JSON.stringify(snapshotOf(routing));
    this.#later(() => (this.#records.routing = text));
  }

  override flush(): Promise<void> {
    return Promise.resolve();
  }
}

export const NODE_CPUS = 4;
const RESOURCES = { nanoCpus: NODE_CPUS * 1e9, memoryBytes: 8 * 1024 ** 3, generic: {} };

export class WorkerHost {
  readonly name: string;
  readonly nodeId: NodeId;
  readonly engine: Engine;
  engineId: string;
  readonly images = new ImageStore();
  readonly drift: Drift = { rate: 1, offsetMs: 0, lateMaxMs: 0 };
  process: Process | null = null;
  /** Its node was removed, so it is never restarted. */
  isRetired = false;
  /** Nothing restarts it meanwhile. */
  isKeptOff = false;
  /** Until then it reaches no manager. */
  aloneUntilMs = 0;
  hasMetLeader = false;
  agent: Agent | null = null;
  /** The tasks whose endpoints it last received. */
  endpoints: readonly string[] = [];
  routing: RoutingState | null = null;
  /** It received endpoints that have not been checked yet. */
  hasUpdates = false;
  conditions: NonNullable<NodeDescription['conditions']> = [];
  readonly #world: World;
  readonly #dice: Dice;
  readonly #managers: readonly string[];
  /** Where its daemon is reached, should it become a manager. */
  rpcAddress: string;
  isOverlayDead = false;
  /** Called with the role that a session announces. */
  onRole: (role: 'manager' | 'worker', raftId: number) => void = () => {};
  /** It outlives the daemons of one boot, and runs while they are paused. */
  #watchdog: FakeWatchdog;
  /** Daemons and watchdog share the monotonic clock, so its rate changes only while no fenced task runs. */
  #rate = 1;
  #records = new Records();
  /** The tasks that a daemon has started again without a leader. A later daemon may complete such a start. */
  readonly #resumed = new Map<TaskId, Task>();
  #receivedManagers: readonly string[] | null = null;

  constructor(
    world: World,
    name: string,
    nodeId: NodeId,
    managers: readonly string[],
    onStart: (taskId: TaskId, resumed: Task | null) => void,
  ) {
    this.#world = world;
    this.#dice = world.dice.fork();
    this.name = name;
    this.nodeId = nodeId;
    this.engineId = nodeId;
    this.#managers = managers;
    this.rpcAddress = `${name}:2377`;
    this.engine = new Engine(world.time, this.#dice.fork(), (taskId) => {
      onStart(taskId, this.#resumed.get(taskId) ?? null);
    });
    this.engine.observer = world.observe?.(this) ?? null;
    this.engine.mayStart = (taskId) => !this.#watchdog.hasFired(taskId);
    this.#watchdog = this.#boot();
  }

  #boot(): FakeWatchdog {
    this.#rate = this.drift.rate;
    const clock = driftingClock(this.#world.time, new Process(`${this.name} watchdog`), this.drift, () => 0);
    return new FakeWatchdog(clock, (taskId) => this.engine.kill(taskId));
  }

  get leaseLeftMs(): number {
    return this.#watchdog.leaseLeftMs;
  }

  get description(): NodeDescription {
    return {
      hostname: this.name,
      platform: { os: 'linux', architecture: 'x86_64' },
      resources: RESOURCES,
      runtimes: ['process'],
      fencedRuntimes: ['docker', 'process'],
      engineVersion: '',
      engineLabels: {},
      plugins: [],
      swarmdVersion: 'sim',
      featureLevel: SUPPORTED_FEATURE_LEVEL,
      networkRung: 'host-ports',
      ...(this.conditions.length > 0 && { conditions: this.conditions }),
      // These nodes must learn every endpoint, and the others only those of their own tasks.
      ...(/[13579]$/.test(this.name) && { servesHostDns: true }),
      ...(this.engine.observer !== null && this.#containerDescription),
    };
  }

  /** Machines differ by their names, so that one that is replaced keeps its hardware. */
  get #containerDescription(): Partial<NodeDescription> {
    const { fake, volumes } = this.engine;
    const names = (areLocal: boolean): string[] =>
      [...volumes].flatMap(([name, { isLocal }]) => (isLocal === areLocal ? name : []));
    return {
      platform: { os: 'linux', architecture: this.name === 'w3' ? 'aarch64' : 'x86_64' },
      resources: { ...RESOURCES, generic: this.name === 'w2' ? {} : { gpu: 2 } },
      networkRung: 'overlay',
      ...(this.isOverlayDead && {
        overlay: { isolated: ['plain'] },
        conditions: [
          { type: 'NetworkUnavailable', reason: 'PortBlocked', message: 'it reaches no other node' },
        ],
      }),
      serviceRung: { virtualIps: 'direct', mesh: 'direct', missing: [] },
      runsPods: true,
      runsEarlySidecars: true,
      ...(this.name !== 'w2' && { rewritesFiles: 'all' }),
      ...(!fake.outage && {
        runtimes: ['docker', 'process'],
        engineVersion: '28.0.0',
        engineRuntimes: this.name === 'w1' ? ['runc'] : ['runc', 'nvidia'],
        volumes: {
          engineId: this.engineId,
          local: [...names(true), ...this.engine.kept].sort(),
          other: names(false),
        },
      }),
    };
  }

  /** The managers that it would dial: those last received, or else the initial and stored ones. */
  get knownManagers(): readonly string[] {
    if (this.#receivedManagers !== null) return this.#receivedManagers;
    const stored = (JSON.parse(this.#records.managers) as ManagerPeer[]).map(({ address }) => address);
    return [this.rpcAddress, ...this.#managers, ...stored];
  }

  start(): void {
    if (this.process !== null || this.isRetired || this.isKeptOff) return;
    const world = this.#world;
    const process = new Process(this.name);
    const isGuarding = this.engine.running().some(({ member }) => member.spec.whenCutOff === 'stop');
    if (this.#rate !== this.drift.rate && !isGuarding) this.#restartWatchdog();
    const dice = this.#dice.fork();
    const identity: PeerIdentity = { nodeId: this.nodeId, role: 'worker', clusterId: CLUSTER_ID };
    let hasHadSession = false;
    let lastWriteMs = 0;
    const inOrder = (write: () => void): void => {
      lastWriteMs = Math.max(lastWriteMs, world.time.nowMs + dice.below(5));
      world.time.after(lastWriteMs - world.time.nowMs, process, 'worker disk', write);
    };
    this.process = process;
    const clock = driftingClock(world.time, process, this.drift, (max) => dice.below(max), this.#rate);
    const known = new KnownTasks(
      [...this.#records.tasks.values()].map((text) => (JSON.parse(text) as StoredTask).task),
    );
    this.engine.isToldToStop = (taskId) => known.isToldToStop(taskId);
    const agent = new Agent(
      {
        nodeId: this.nodeId,
        dataDir: '',
        nodeAddress: this.name,
        rpcAddress: this.rpcAddress,
        hostname: this.name,
        // A manager's worker tries its own manager first.
        initialManagers: [this.rpcAddress, ...this.#managers],
      },
      {
        runtimes:
          this.engine.observer === null
            ? [this.engine.runtime(process)]
            : (['docker', 'process'] as const).map(
                (kind) => new PodRuntime(this.engine.runtime(process, kind), clock),
              ),
        ...(world.volumeSteps && {
          sessionStreams: { [STEP_METHOD]: stepStream(world.volumeSteps(this, process), clock) },
        }),
        watchdog: this.#watchdog,
        networks: noTaskNetworks,
        connect: (address, handlers, signal) =>
          world.time.nowMs < this.aloneUntilMs
            ? Promise.reject(new SwarmdError('UNAVAILABLE', 'no route to the manager'))
            : connect(
                world.network,
                {
                  host: this.name,
                  address: `${this.name}:1`,
                  process,
                  identity,
                  handlers: this.#withEngineCalls(handlers),
                },
                address,
                signal,
              ),
        openKeepalive: (address, token, signal) =>
          openKeepalive(world.network, { host: this.name, process }, address, token, signal),
        clock,
        random: dice.random,
        log: world.logger(this.name),
        describe: () => Promise.resolve(this.description),
        onRouting: (state) => {
          if (process.alive) {
            this.endpoints = [...state.endpoints.keys()];
            this.routing = state;
            this.hasUpdates = true;
          }
          return Promise.resolve();
        },
        onRole: (role, raftId) => {
          hasHadSession = true;
          this.hasMetLeader ||= process.alive;
          if (process.alive && !this.isRetired) this.onRole(role, raftId);
        },
        onManagers: (managers) => {
          if (process.alive) this.#receivedManagers = managers.map(({ address }) => address);
        },
        store: new SimWorkerStore(this.#records, inOrder, ({ task, status }) => {
          if (status.message === RESUMING_MESSAGE && !hasHadSession) this.#resumed.set(task.id, task);
        }),
        Link: known.watching(world.Link),
      },
    );
    this.agent = agent;
    void agent.start();
  }

  #withEngineCalls(handlers: RpcHandlers): RpcHandlers {
    const remove = (params: unknown): Promise<boolean> =>
      Promise.resolve(this.engine.removeVolume((params as { name: string }).name));
    return {
      ...handlers,
      calls: { ...handlers.calls, ...this.images.calls(this.engine), [REMOVE_VOLUME_METHOD]: remove },
      streams: { ...handlers.streams, ...this.images.streams(this.engine) },
    };
  }

  /** Kills the agent; the engine keeps running. */
  crash(): void {
    const { process } = this;
    if (process === null) return;
    process.alive = false;
    this.process = null;
    this.agent = null;
    this.#receivedManagers = null;
    this.endpoints = [];
    this.hasUpdates = false;
    void this.engine.fake.close();
    dropConnections(this.#world.network, process);
  }

  /** The agent exits in order, and may announce a restart. Whether it returns is decided separately. */
  stop(restarts: boolean): void {
    const { agent } = this;
    void agent?.stop(restarts).then(() => {
      if (this.agent === agent) this.crash();
    });
  }

  /** The machine restarts: agent and tasks end. */
  reboot(): void {
    this.crash();
    this.engine.reboot();
    this.hasMetLeader = false;
    this.#restartWatchdog();
  }

  /** Half of the machines come back before any manager can be reached, for long enough to resume their tasks. */
  maybeStartAlone(): void {
    if (!this.#dice.chance(500)) return;
    this.aloneUntilMs = this.#world.time.nowMs + this.#dice.between(10_000, 16_000);
    this.start();
  }

  #restartWatchdog(): void {
    this.#watchdog.close();
    this.#watchdog = this.#boot();
  }
}
