/**
 * Model frameworks on the real client. Two launch, kill and acknowledge tasks and restart at random; a third hoards.
 *
 * Invariants:
 * - A status that a framework receives about a task's end is the one in the state.
 * - No end is recorded as acknowledged unless its framework received it.
 * - After healing, every end has arrived, and the hoarder does not keep the others from finishing more work.
 */
import { SwarmdError } from '../../../src/base/errors.ts';
import { Framework, type FrameworkConnection } from '../../../src/client/framework.ts';
import type { Manager } from '../../../src/manager/manager.ts';
import type { Change } from '../../../src/manager/state/actions.ts';
import { LOCAL_ADMIN } from '../../../src/model/access/caller.ts';
import { isTerminal, type LaunchStatus, type Offer } from '../../../src/model/frameworks/api.ts';
import type { ManagerHost, World } from '../world/manager-host.ts';
import { driftingClock, Process } from '../world/virtual-time.ts';

const TASK_NANO_CPUS = 500_000_000;
const TASKS_AT_ONCE = 3;
const RESTART_PER_MILLE = 50;

/** What a framework would keep on its disk. */
interface Model {
  readonly name: string;
  readonly active: Set<string>;
  launched: number;
  /** It has been made an offer since healing. */
  isServed: boolean;
  client: Framework | null;
}

export class Frameworks {
  readonly seen = { subscriptions: 0, offers: 0, rescissions: 0, launches: 0, endsReceived: 0 };
  readonly #world: World;
  readonly #hosts: () => readonly ManagerHost[];
  readonly #process = new Process('frameworks');
  readonly #models: readonly Model[];
  /** How each task ended, by its id: according to the state, and to its framework. */
  readonly #recorded = new Map<string, string>();
  readonly #received = new Map<string, string>();
  #isHealed = false;

  constructor(world: World, hosts: () => readonly ManagerHost[]) {
    this.#world = world;
    this.#hosts = hosts;
    this.#models = ['alpha', 'beta', 'hoarder'].map((name) => ({
      name,
      active: new Set(),
      launched: 0,
      isServed: false,
      client: null,
    }));
  }

  /** Starts the frameworks that are down, and sometimes restarts one. */
  act(): void {
    for (const model of this.#models) {
      const restarts = !this.#isHealed && this.#world.dice.chance(RESTART_PER_MILLE);
      if (model.client === null || restarts) this.#start(model);
    }
  }

  applied(changes: readonly Change[] | null): void {
    for (const { table, after } of changes ?? []) {
      if (table !== 'service' || after?.launch?.outcome === undefined) continue;
      const { taskId, outcome, isAcknowledged } = after.launch;
      this.#recorded.set(taskId, outcome.state);
      if (isAcknowledged === true && this.#received.get(taskId) !== outcome.state)
        this.#world.violation(`the end of ${after.spec.name} counts as acknowledged, but never arrived`);
    }
  }

  /** From the first call on, frameworks launch nothing more. `hasRoom`: services leave something to offer. */
  problems(hasRoom: boolean): string[] {
    this.#isHealed = true;
    this.act();
    const problems = [...this.#recorded].flatMap(([id, state]) =>
      this.#received.get(id) === state
        ? []
        : [`task ${id} is ${state}, which its framework has not received`],
    );
    for (const { name, active, isServed } of this.#models) {
      if (active.size > 0) problems.push(`${name} waits for ${[...active].join(', ')}`);
      if (name !== 'hoarder' && hasRoom && !isServed) problems.push(`${name} is offered nothing`);
    }
    return problems;
  }

  #start(model: Model): void {
    const { time, dice } = this.#world;
    const clock = driftingClock(time, this.#process, { rate: 1, offsetMs: 0, lateMaxMs: 0 }, () => 0);
    const client = new Framework(
      { name: model.name, roles: [model.name], hosts: ['any'], failoverTimeoutMs: 86_400_000 },
      { clock, random: dice.random, connect: () => this.#connect() },
    );
    model.client?.close();
    model.client = client;
    this.#serve(model, client).catch((error: unknown) => {
      // The feature level is raised after the start, and the subscription of a predecessor may be committed late.
      if (!(error instanceof SwarmdError) || !['FAILED_PRECONDITION', 'CONFLICT'].includes(error.code))
        this.#world.violation(`framework ${model.name} failed: ${String(error)}`);
      if (model.client === client) model.client = null;
    });
  }

  async #serve(model: Model, client: Framework): Promise<void> {
    for await (const event of client.events()) {
      if (event.kind === 'rescind') this.seen.rescissions++;
      if (model.name === 'hoarder') continue;
      if (event.kind === 'subscribed') {
        this.seen.subscriptions++;
        if (model.active.size > 0) await client.reconcile([...model.active]);
      }
      if (event.kind === 'offers') for (const offer of event.offers) await this.#answer(model, client, offer);
      if (event.kind === 'status') await this.#handle(model, client, event.status);
    }
  }

  async #answer(model: Model, client: Framework, { id, resources }: Offer): Promise<unknown> {
    const { dice, time } = this.#world;
    this.seen.offers++;
    model.isServed = this.#isHealed;
    // Meanwhile a service may take the resources.
    await time.sleep(dice.below(100), null, 'framework');
    if (this.#isHealed || model.active.size >= TASKS_AT_ONCE || resources.nanoCpus < TASK_NANO_CPUS)
      return await client.decline([id]);
    const name = `t${model.launched++}`;
    const nanoCpus = dice.oneOf(TASK_NANO_CPUS, TASK_NANO_CPUS, resources.nanoCpus, resources.nanoCpus + 1);
    const container = { command: [dice.oneOf('run', 'exit')], stopGraceMs: 1_000 };
    const task = { runtime: 'process', container, resources: { reservations: { nanoCpus } } } as const;
    model.active.add(name);
    this.seen.launches++;
    return await client.accept([id], [{ name, task }], dice.oneOf(0, 5_000));
  }

  async #handle(model: Model, client: Framework, { name, state, taskId, uuid }: LaunchStatus): Promise<void> {
    if (isTerminal(state)) model.active.delete(name);
    if (isTerminal(state) && taskId !== undefined) {
      if (this.#recorded.get(taskId) !== state)
        this.#world.violation(`${model.name} was told that ${name} is ${state}, which is not recorded`);
      if (!this.#received.has(taskId)) this.seen.endsReceived++;
      this.#received.set(taskId, state);
    }
    if (state === 'running') await client.kill(name);
    // A lost acknowledgement makes the leader repeat the status.
    if (uuid !== undefined && (this.#isHealed || this.#world.dice.chance(900)))
      await client.acknowledge(uuid);
  }

  /** A connection to a random manager. One that has crashed never answers, so only the client's signal ends a wait. */
  #connect(): FrameworkConnection {
    const host = this.#world.dice.pick(this.#hosts().filter(({ live }) => live !== null));
    const manager = (): Manager => {
      if (host?.live) return host.live.manager;
      throw new SwarmdError('UNAVAILABLE', 'the manager is down');
    };
    return {
      call: (method, params, { signal }) => until(signal, manager().call(method, params, signal)) as never,
      async *subscribe(params, { signal }) {
        const events = manager().frameworks.subscribe(params, signal, LOCAL_ADMIN);
        for (let step; (step = await until(signal, events.next())).done !== true;) yield step.value;
      },
      serviceLogs: () => {
        throw new Error('the model frameworks read no logs');
      },
      close: () => {},
    };
  }
}

function until<T>(signal: AbortSignal, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(new SwarmdError('CANCELLED', 'the client gave up'));
    if (signal.aborted) onAbort();
    signal.addEventListener('abort', onAbort);
    work.finally(() => signal.removeEventListener('abort', onAbort)).then(resolve, reject);
  });
}
