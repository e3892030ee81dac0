/**
 * The client workload: services are created, scaled, updated, rolled back and removed, and nodes are drained. Registers
 * are read and written, and their histories are checked for linearizability at the end.
 */
import { OWN_CALLER } from '../../src/model/access/caller.ts';
import { SwarmdError } from '../../src/base/errors.ts';
import type { NodeView, ServiceView } from '../../src/model/api.ts';
import {
  defaultScheduleConfig,
  defaultServiceSpec,
  defaultTaskSpec,
  defaultUpdateConfig,
} from '../../src/model/defaults.ts';
import { newId, type ServiceId } from '../../src/model/ids.ts';
import type { Service } from '../../src/model/objects.ts';
import type { ServiceSpec } from '../../src/model/spec.ts';
import type { Action } from '../../src/manager/state/actions.ts';
import type { StateView } from '../../src/manager/state/view.ts';
import {
  checkLinearizable,
  type Operation,
  registerModel,
  type RegisterInput,
  type RegisterOutput,
} from '../support/linearizability.ts';
import { type Client, createAgain, createOnce } from './keyed-changes.ts';
import type { ManagerHost, World } from './world/manager-host.ts';
import { SHRINK_AFTER_MS_MIN } from '../../src/model/settings/limits.ts';

type RegisterOperation = {
  -readonly [K in keyof Operation<RegisterInput, RegisterOutput>]: Operation<
    RegisterInput,
    RegisterOutput
  >[K];
};

const REGISTERS = 3;
/** Every nth service is a scheduled job. */
const JOB_EVERY = 5;
/** Every nth service is autoscaled. */
const AUTOSCALED_EVERY = 4;
/** Every nth service is updated with canaries, if it is replicated. */
const CANARIES_EVERY = 3;
const FIRST_VALUE = 'first';
const OPERATIONS_MAX = 400;
const CALL_TIMEOUT_MS = 10_000;
const SEARCH_STEPS_MAX = 1_000_000;
/** Error codes that guarantee that nothing was done. */
const refusals = [
  'CONFLICT',
  'NO_LEADER',
  'INVALID_ARGUMENT',
  'NOT_FOUND',
  'FAILED_PRECONDITION',
  'ALREADY_EXISTS',
];

/** The clients of one run. */
export class Workload {
  readonly counts = { calls: 0, acknowledged: 0, refused: 0, unknown: 0, reads: 0, writes: 0, keyed: 0 };
  /** The creation index of each service whose creation was acknowledged and whose removal was never requested. */
  readonly kept = new Map<string, number>();
  /** Clients wait while a forced new cluster starts. */
  isSuspended = false;
  readonly #removed = new Set<string>();
  readonly #world: World;
  readonly #hosts: () => readonly ManagerHost[];
  #histories: RegisterOperation[][] = [];
  /** What each register held at the beginning of its history. */
  #initial: (string | null)[] = [];
  /** Writes from the previous history whose outcome is unknown. */
  #carried: RegisterOperation[][] = [];
  /** A forced new cluster may have lost the entries after this one. */
  #rewoundTo = 0;
  /** The forced new cluster's log counts as committed up to this entry. */
  decided = 0;
  #order = 0;
  #value = 0;
  #name = 0;
  #busy = 0;

  constructor(world: World, hosts: () => readonly ManagerHost[]) {
    this.#world = world;
    this.#hosts = hosts;
    for (let i = 0; i < REGISTERS; i++) this.#begin(FIRST_VALUE);
  }

  #begin(initial: string | null, open: RegisterOperation[] = []): void {
    this.#histories.push([...open]);
    this.#initial.push(initial);
  }

  /**
   * The cluster lost everything after entry `index`. The history so far must be linearizable, and so must the new one
   * that starts from the surviving state.
   */
  rewind(index: number, decided: number): void {
    this.checkHistories();
    this.decided = decided;
    // A write in flight may reach the next leader, or be in the survivor's log.
    this.#carried = this.#histories.map((history) =>
      history
        .filter(({ returnedAt }) => returnedAt === Number.POSITIVE_INFINITY)
        .map((write) => ({ ...write })),
    );
    this.#histories = [];
    this.#initial = [];
    this.#rewoundTo = index;
    this.isSuspended = true;
  }

  /** Starts new histories from the survivor's `store`. */
  resume(store: StateView): void {
    this.isSuspended = false;
    for (let i = 0; i < REGISTERS; i++)
      this.#begin(store.byName('service', `register-${i}`)?.spec.labels['value'] ?? null, this.#carried[i]);
    for (const [id, version] of this.kept) {
      if (store.get('service', id) !== undefined) continue;
      this.kept.delete(id);
      if (version <= this.#rewoundTo)
        this.#world.violation(
          `service ${id} of entry ${version} is lost, the survivor had ${this.#rewoundTo}`,
        );
    }
  }

  /** The registers: services that run nothing, whose label holds the value. */
  firstActions(): Action[] {
    return this.#histories.map((_, register) => {
      const spec = {
        ...serviceSpec(`register-${register}`),
        labels: { value: FIRST_VALUE },
        mode: { kind: 'replicated', replicas: 0 },
      } as const;
      const object: Service = {
        id: newId<ServiceId>(this.#world.dice.random),
        meta: { version: 0, createdAt: 0, updatedAt: 0 },
        spec,
        specVersion: 1,
        endpoint: { ports: [], virtualIps: [] },
        pendingDelete: false,
      };
      return { kind: 'create', table: 'service', object };
    });
  }

  /** Performs one random user action, or the next step of `user`. */
  act(user: { act(client: Client): Promise<void> } | null): void {
    if (this.#busy > 8 || this.isSuspended) return;
    if (user !== null) return this.#run(() => user.act(this.client()));
    const { dice } = this.#world;
    const roll = dice.below(100);
    if (roll < 18) this.#run(() => this.#create());
    else if (roll < 25) this.#run(() => this.#createOnce());
    else if (roll < 45) this.#run(() => this.#change((spec) => scaled(spec, dice.below(7))));
    else if (roll < 65) this.#run(() => this.#change((spec) => this.#updated(spec)));
    else if (roll < 72) this.#run(() => this.#rollback());
    else if (roll < 84) this.#run(() => this.#remove());
    else this.#run(() => this.#availability());
  }

  /** One client reads or writes one register. */
  register(): void {
    const { dice } = this.#world;
    if (this.isSuspended) return;
    const register = dice.below(REGISTERS);
    const history = this.#histories[register] as RegisterOperation[];
    if (history.length >= OPERATIONS_MAX || this.#busy > 16) return;
    const name = `register-${register}`;
    if (dice.chance(400)) this.#run(() => this.#readAtReplica(name, history));
    else this.#run(() => this.#readAndWrite(name, history));
  }

  /** Checks the registers' histories for linearizability. Returns how many checks were inconclusive. */
  checkHistories(): number {
    let unknown = 0;
    this.#histories.forEach((history, register) => {
      const initial = { value: this.#initial[register] ?? null };
      const verdict = checkLinearizable({ ...registerModel, initial }, history, SEARCH_STEPS_MAX);
      if (verdict.linearizable === 'unknown') unknown += 1;
      if (verdict.linearizable === false)
        this.#world.violation(
          `register ${register}: its history is not linearizable (${verdict.prefix} of ${history.length} operations explained)`,
        );
    });
    return unknown;
  }

  #run(work: () => Promise<void>): void {
    this.#busy += 1;
    void work()
      .catch((error: unknown) => {
        if (!(error instanceof SwarmdError))
          this.#world.violation(`a call failed with a foreign error: ${String(error)}`);
        else if (error.code === 'INTERNAL')
          this.#world.violation(`a call failed with INTERNAL: ${error.message}`);
      })
      .finally(() => (this.#busy -= 1));
  }

  /** Calls a random manager. A crashed one never responds, so the client has its own timeout. */
  async #call<T>(method: string, params: unknown, caller = OWN_CALLER): Promise<T> {
    const host = this.#world.dice.pick(this.#hosts().filter((each) => each.live !== null));
    const manager = host?.live?.manager;
    if (manager === undefined) throw new SwarmdError('NO_LEADER', 'every manager is down');
    this.counts.calls += 1;
    try {
      const response = this.#world.bounded(CALL_TIMEOUT_MS, (signal) =>
        manager.callAs(caller, method, params, signal),
      );
      return (await response) as T;
    } catch (error) {
      this.counts[error instanceof SwarmdError && refusals.includes(error.code) ? 'refused' : 'unknown'] += 1;
      throw error;
    }
  }

  async #create(): Promise<void> {
    const { dice } = this.#world;
    const plain = serviceSpec(`service-${this.#name++}`);
    if (this.#name % JOB_EVERY === 0) {
      this.#keep(await this.#call<ServiceView>('service.create', { spec: this.#updated(nightly(plain)) }));
      return;
    }
    if (this.#name % AUTOSCALED_EVERY === 0) {
      this.#keep(
        await this.#call<ServiceView>('service.create', {
          spec: this.#updated(autoscaled(plain, this.#name)),
        }),
      );
      return;
    }
    const spec = {
      ...this.#updated(plain),
      mode: dice.chance(200)
        ? ({ kind: 'global' } as const)
        : ({ kind: 'replicated', replicas: dice.below(7) } as const),
    };
    const hasCanaries = this.#name % CANARIES_EVERY === 0 && spec.mode.kind === 'replicated';
    const canary = hasCanaries ? { canary: { replicas: this.#name % 2 === 0 ? 'all' : 2 } } : {};
    this.#keep(await this.#call<ServiceView>('service.create', { spec: { ...spec, ...canary } }));
  }

  #keep({ id, meta }: ServiceView): void {
    this.counts.acknowledged += 1;
    // Another client may have removed it before this response arrived.
    if (!this.#removed.has(id)) this.kept.set(id, meta.version);
  }

  client(): Client {
    const { dice, time } = this.#world;
    return {
      dice,
      call: (method, params, caller) => this.#call(method, params, caller),
      sleep: (ms) => time.sleep(ms, null, 'client'),
    };
  }

  /** Retries an idempotent create until it is acknowledged, and sometimes again after removing the service. */
  async #createOnce(): Promise<void> {
    const { dice } = this.#world;
    const client = this.client();
    const spec = {
      ...serviceSpec(`once-${this.#name++}`),
      mode: { kind: 'replicated', replicas: 0 },
    } as const;
    const created = await createOnce(client, spec);
    if (created === null) return;
    this.counts.keyed += 1;
    this.#keep(created);
    if (dice.chance(500)) return;
    this.kept.delete(created.id);
    this.#removed.add(created.id);
    await this.#call('service.remove', { ref: created.id });
    await client.sleep(dice.below(2_000));
    await createAgain(client, created);
  }

  async #some(): Promise<ServiceView | undefined> {
    const services = await this.#call<ServiceView[]>('service.list', { stack: null });
    // Mostly leave autoscaled services alone, since scaling takes minutes.
    const isLeftAlone = this.counts.calls % 8 !== 0;
    return this.#world.dice.pick(
      services.filter(
        ({ spec }) => !spec.name.startsWith('register') && (spec.autoscale === undefined || !isLeftAlone),
      ),
    );
  }

  async #change(change: (spec: ServiceSpec) => ServiceSpec): Promise<void> {
    const service = await this.#some();
    if (service === undefined) return;
    const params = { ref: service.id, version: service.meta.version, spec: change(service.spec) };
    await this.#call('service.update', params);
    this.counts.acknowledged += 1;
  }

  /** Rolls a service back, or promotes its canaries. */
  async #rollback(): Promise<void> {
    const service = await this.#some();
    if (service === undefined) return;
    const promotes = service.canaryStatus?.state === 'ready' && this.#world.dice.chance(700);
    await this.#call(promotes ? 'service.promote' : 'service.rollback', {
      ref: service.id,
      version: service.meta.version,
    });
    this.counts.acknowledged += 1;
  }

  async #remove(): Promise<void> {
    const service = await this.#some();
    if (service === undefined) return;
    this.kept.delete(service.id);
    this.#removed.add(service.id);
    await this.#call('service.remove', { ref: service.id });
    this.counts.acknowledged += 1;
  }

  async #availability(): Promise<void> {
    const nodes = await this.#call<NodeView[]>('node.list', {});
    const node = this.#world.dice.pick(nodes);
    if (node === undefined) return;
    const availability = this.#world.dice.oneOf('active', 'active', 'active', 'drain', 'pause');
    await this.#call('node.update', {
      ref: node.id,
      version: node.meta.version,
      spec: { ...node.spec, availability },
    });
    this.counts.acknowledged += 1;
  }

  #updated(spec: ServiceSpec): ServiceSpec {
    const { dice } = this.#world;
    const bad = dice.chance(120);
    if (spec.schedule !== undefined) return withCommand(spec, ['exit', bad ? '1' : '0']);
    const version = dice.below(1_000_000);
    const container = {
      ...spec.task.container,
      command: bad ? ['exit', '1'] : ['run'],
      env: [`VERSION=${version}`],
      stopGraceMs: 1_000,
      ...(dice.chance(300) ? { healthCheck: { test: ['CMD', 'true'] } } : {}),
    };
    const update = {
      ...defaultUpdateConfig,
      parallelism: dice.below(4),
      delayMs: dice.oneOf(0, 200, 2_000),
      monitorMs: dice.oneOf(100, 1_000, 5_000),
      failureAction: dice.oneOf('pause', 'continue', 'rollback'),
      order: dice.oneOf('stop-first', 'start-first'),
      maxFailureRatio: dice.oneOf(0, 0.5),
    } as const;
    const restart = {
      ...spec.task.restart,
      delayMs: dice.oneOf(0, 200, 2_000),
    };
    const nanoCpus = dice.oneOf(0, 0, 500_000_000, 1_500_000_000);
    const resources = nanoCpus === 0 ? {} : { reservations: { nanoCpus } };
    const task = { ...spec.task, container, restart, resources };
    return { ...spec, update, rollback: update, priority: version % 3, task };
  }

  /** Reads a replica's local state after a ReadIndex. */
  async #readAtReplica(name: string, history: RegisterOperation[]): Promise<void> {
    const live = this.#world.dice.pick(this.#hosts())?.live;
    if (live === null || live === undefined) return;
    const calledAt = ++this.#order;
    await this.#world.bounded(CALL_TIMEOUT_MS, (signal) => live.raft.readIndex(signal));
    const service = live.manager.stateMachine.store.byName('service', name);
    if (service === undefined) throw new SwarmdError('NO_LEADER', 'a member that has not joined yet');
    this.counts.reads += 1;
    history.push({
      input: { kind: 'read' },
      output: { value: service.spec.labels['value'] ?? null },
      calledAt,
      returnedAt: ++this.#order,
    });
  }

  /** A read at the leader, and often a write based on it. */
  async #readAndWrite(name: string, history: RegisterOperation[]): Promise<void> {
    const calledAt = ++this.#order;
    const service = await this.#call<ServiceView>('service.inspect', { ref: name });
    const from = service.spec.labels['value'] ?? null;
    this.counts.reads += 1;
    history.push({ input: { kind: 'read' }, output: { value: from }, calledAt, returnedAt: ++this.#order });
    // After a rewind, the write would belong to a finished history.
    if (!this.#histories.includes(history) || !this.#world.dice.chance(700)) return;
    const to = `v${this.#value++}`;
    const spec = { ...service.spec, labels: { value: to } };
    const write: RegisterOperation = {
      input: { kind: 'cas', from: from ?? '', to },
      output: null,
      calledAt: ++this.#order,
      returnedAt: Number.POSITIVE_INFINITY,
    };
    history.push(write);
    try {
      await this.#call('service.update', { ref: service.id, version: service.meta.version, spec });
      write.output = { done: true };
      write.returnedAt = ++this.#order;
      this.counts.writes += 1;
    } catch (error) {
      if (!(error instanceof SwarmdError) || !refusals.includes(error.code)) throw error;
      history.splice(history.indexOf(write), 1);
    }
  }
}

function serviceSpec(name: string): ServiceSpec {
  const container = { ...defaultTaskSpec.container, command: ['run'], stopGraceMs: 1_000 };
  return {
    ...defaultServiceSpec,
    name,
    labels: {},
    task: { ...defaultTaskSpec, runtime: 'process', container },
  };
}

/** A job that is due as often as schedules allow. */
function nightly(spec: ServiceSpec): ServiceSpec {
  const mode = { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 2 } as const;
  return { ...spec, mode, schedule: { ...defaultScheduleConfig, cron: '* * * * *' } };
}

/** An autoscaled service that must scale up to its maximum, or down. Each task uses a mebibyte. */
function autoscaled(spec: ServiceSpec, seed: number): ServiceSpec {
  const memory = { amount: seed % (2 * AUTOSCALED_EVERY) === 0 ? 2 ** 19 : 2 ** 23 };
  const autoscale = { min: 1, max: 6, memory, shrinkAfterMs: SHRINK_AFTER_MS_MIN };
  return { ...spec, mode: { kind: 'replicated', replicas: 3 }, autoscale };
}

function withCommand(spec: ServiceSpec, command: readonly string[]): ServiceSpec {
  return { ...spec, task: { ...spec.task, container: { ...spec.task.container, command } } };
}

function scaled(spec: ServiceSpec, replicas: number): ServiceSpec {
  return spec.mode.kind === 'replicated' ? { ...spec, mode: { kind: 'replicated', replicas } } : spec;
}
