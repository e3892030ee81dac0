/** A simulated machine's container engine: the fake runtime, with volumes, delays, failures and hangs. */
import { SwarmdError } from '../../../src/base/errors.ts';
import type { TaskId } from '../../../src/model/ids.ts';
import type { NodeDescription, Task } from '../../../src/model/objects.ts';
import type { Mount, RuntimeKind } from '../../../src/model/spec.ts';
import { anonymousPrefix, isAnonymousOf, isOfProject } from '../../../src/model/stack/project.ts';
import type { ContainerAction } from '../../../src/model/task-io.ts';
import {
  requireAnonymousVolumes,
  requireExistingVolumes,
} from '../../../src/worker/runtime/existing-volumes.ts';
import type { Containers } from '../../../src/worker/runtime/pod-members.ts';
import type { PodPlace, RuntimeTaskState, TaskSetup } from '../../../src/worker/types.ts';
import { type FakeCall, FakeRuntime } from '../../support/fakes/runtime.ts';
import type { Dice } from '../draws.ts';
import { driftingClock, EPOCH_MS, Process, type VirtualTime } from './virtual-time.ts';

/** An engine's current faults. */
export interface EngineState {
  delayMaxMs: number;
  /** Failures in 1,000 operations. */
  failure: number;
}

/** A task, or one member of a pod. The command `['work', MS]` succeeds after that time. */
export interface Container {
  readonly taskId: TaskId;
  /** With this container alone, its own id, and expanded templates. */
  readonly member: Task;
  readonly pod: PodPlace | undefined;
  /** It has started, and passed its health check if it has one. */
  isHealthy: boolean;
  /** Its health check has passed at some time. */
  hasPassed?: true;
  /** It has exited, and its pod's policy allows one more run, which is no second start of the task. */
  mayRestart?: boolean;
  /** How its last run ended, if the same container has started again. lifecycle.ts judges that. */
  revivedAfter?: number | 'stop' | 'reboot';
  /** A reboot has ended its last run. */
  wasInterrupted?: boolean;
  /** It has outlasted an exit of its own, or a failed health check after a good one. */
  hasFailed?: true;
  /** A user's signal has ended its last run. */
  wasSignalled?: boolean;
  /** Its daemon had been told to stop the task when it requested the last start. */
  wasToldToStop?: boolean;
  /** Set at the stop signal; resolves when it exits. */
  stopped?: Promise<void>;
}

/** Sees what an engine does. The containers of an observed engine take up to their grace period to stop. */
export interface EngineObserver {
  /** Called before the container writes to its volumes. */
  started(container: Container): void;
  stopping(container: Container): void;
  /** The managers had the volume deleted. */
  removed(volume: string): void;
  settingAside(volume: string): void;
}

export interface Volume {
  readonly isLocal: boolean;
  /** Its contents: the tasks that have written to it, and their later writes. */
  readonly writers: Set<string>;
  /** The cluster has switched away from this data, or not yet to it. */
  isOutdated?: boolean;
  /** What its contents descend from, also through snapshots. */
  wipe?: Wipe | undefined;
}

/** One loss of a volume's contents. */
export interface Wipe {
  readonly kind: 'emptied' | 'recreated';
  readonly at: number;
}

/** The variable of a program that usually needs its whole grace period to stop. */
export const SLOW_STOP = 'STOP=slow';
export const KILLED_EXIT_CODE = 137;
export const ANONYMOUS_PATH = '/anonymous';
/** It declares a volume at {@link ANONYMOUS_PATH}, also as a cluster image. */
export const IMAGE_WITH_VOLUME = 'database:1';

/** The mounts of volumes that outlive the container. Outside pods, a project's anonymous one does too. */
export function namedVolumes({
  member,
  pod,
}: Pick<Container, 'member' | 'pod'>): (Mount & { readonly source: string })[] {
  const generation = member.spec.volumeGeneration?.toString(16);
  const lasting =
    isOfProject(member.serviceAnnotations) && pod === undefined
      ? `${anonymousPrefix(member)}-${generation ? '0'.repeat(12) + generation : 0}`
      : '';
  const { image, mounts } = member.spec.container;
  const ofImage: Mount[] =
    image.includes(IMAGE_WITH_VOLUME) && !mounts.some(({ target }) => target === ANONYMOUS_PATH)
      ? [{ type: 'volume', target: ANONYMOUS_PATH, readOnly: false }]
      : [];
  return [...mounts, ...ofImage].flatMap((mount) => {
    const source = mount.source || lasting;
    return mount.type === 'volume' && source !== '' && mount.volume?.scope !== 'task'
      ? { ...mount, source }
      : [];
  });
}

export function writes(container: Container, volume: string): boolean {
  return namedVolumes(container).some(({ source, readOnly }) => source === volume && !readOnly);
}

/** How long a health check with the argument `slow` fails at first. */
const SLOW_START_MS = 6_000;

/** A pause stalls probes and hooks, so someone ends it on the engine after this time. Other pauses last. */
const STALLING_PAUSE_MS = 20_000;

const hangable: readonly FakeCall[] = ['prepare', 'create', 'start', 'stop', 'remove', 'inspect', 'list'];

/** Marked by its command, since a process has no image. */
export function isUnpullable({ container }: Task['spec']): boolean {
  return container.command?.[0] === 'unpullable';
}

export function startsSlowly({ healthCheck }: Task['spec']['container']): boolean {
  return healthCheck?.test.includes('slow') === true;
}

function restarts({ pod }: Container, hasFailed: boolean): boolean {
  return pod?.shape.restart === 'always' || (pod?.shape.restart === 'on-failure' && hasFailed);
}

/** An engine; it outlives the workers that use it. */
export class Engine {
  readonly state: EngineState = { delayMaxMs: 0, failure: 0 };
  readonly fake: FakeRuntime;
  readonly #time: VirtualTime;
  readonly #dice: Dice;
  readonly #onStart: (taskId: TaskId) => void;
  readonly #containers = new Map<TaskId, Container>();
  volumes = new Map<string, Volume>();
  /** The names of the volumes that were ever deleted. */
  pruned = new Set<string>();
  /** The names under which data was set aside. */
  kept = new Set<string>();
  observer: EngineObserver | null = null;
  /** False once the machine's watchdog has fenced the task. */
  mayStart: (taskId: TaskId) => boolean = () => true;
  /** Whether the machine's daemon can know that the task is no longer desired. */
  isToldToStop: (taskId: TaskId) => boolean = () => false;
  /** The chance, per 1,000, that a task started from now on is unhealthy. */
  sickness = 0;

  constructor(time: VirtualTime, dice: Dice, onStart: (taskId: TaskId) => void) {
    this.#time = time;
    this.#dice = dice;
    this.#onStart = onStart;
    const drift = { rate: 1, offsetMs: 0, lateMaxMs: 0 };
    this.fake = new FakeRuntime({
      clock: driftingClock(time, new Process('engine'), drift, () => 0),
      onStart: (taskId) => this.#started(taskId),
      onStop: (taskId) => this.#stopping(taskId),
    });
  }

  /** The containers that have started and not yet exited. */
  running(): Container[] {
    return this.fake.held('running').flatMap((id) => this.#containers.get(id) ?? []);
  }

  /** Kills all containers of the task, also while the engine hangs. */
  kill(id: TaskId): void {
    for (const { taskId, member } of this.running())
      if (taskId === id) this.fake.exit(member.id, KILLED_EXIT_CODE);
  }

  /** Removes a container behind the cluster's back. A pod that restarts its containers creates it again. */
  vanish(id: TaskId): void {
    const container = this.#containers.get(id);
    if (container !== undefined) container.mayRestart = restarts(container, true);
    this.fake.vanish(id);
  }

  /** Deletes some local volume behind the cluster's back. */
  pruneVolume(): void {
    const [name = '', volume] = this.#dice.pick([...this.volumes]) ?? [];
    if (volume?.isLocal === true) this.#deleteVolume(name);
  }

  /** Loses a volume's contents behind the cluster's back. To delete it, a person first kills what runs on it. */
  wipeVolume(name: string, kind: Wipe['kind']): void {
    const volume = this.volumes.get(name);
    if (volume === undefined) return;
    volume.writers.clear();
    volume.wipe = { kind, at: EPOCH_MS + this.#time.nowMs };
    if (kind === 'emptied') return;
    this.volumes.set(name, { ...volume });
    for (const container of this.running())
      if (namedVolumes(container).some(({ source }) => source === name)) this.kill(container.taskId);
    this.#removeExitedUsers(name);
  }

  /** An engine deletes no volume that a container has, so one that could start again must have gone first. */
  #removeExitedUsers(name: string): void {
    for (const container of this.fake.held('exited').flatMap((id) => this.#containers.get(id) ?? [])) {
      const { id, serviceAnnotations } = container.member;
      if (isOfProject(serviceAnnotations) && namedVolumes(container).some(({ source }) => source === name))
        this.vanish(id);
    }
  }

  /** Serves `volume.remove`. */
  removeVolume(name: string): boolean {
    if (this.fake.outage || !this.#deleteVolume(name)) return false;
    this.observer?.removed(name);
    return true;
  }

  /** False if a container that has not exited mounts it. */
  #deleteVolume(name: string): boolean {
    const live = [...this.fake.held('created'), ...this.fake.held('running')];
    const used = live.flatMap((id) => this.#containers.get(id) ?? []).flatMap(namedVolumes);
    if (used.some(({ source }) => source === name)) return false;
    this.#removeExitedUsers(name);
    this.volumes.delete(name);
    this.pruned.add(name);
    return true;
  }

  /** A container that has been healthy fails its health check for a while. */
  sicken(id: TaskId, forMs: number): void {
    const container = this.#containers.get(id);
    if (container?.isHealthy !== true) return;
    if (container.hasPassed) container.hasFailed = true;
    this.#setHealth(id, 'unhealthy');
    this.#time.after(forMs, null, `health ${id.slice(0, 5)}`, () => this.#makeHealthy(id));
  }

  /** Makes one kind of call hang. */
  hang(): void {
    this.fake.hang(this.#dice.pick(hangable) ?? 'create');
  }

  heal(): void {
    this.sickness = 0;
    this.fake.outage = false;
    this.fake.unhang();
    for (const id of this.fake.held('running')) this.#makeHealthy(id);
  }

  /** The machine restarts: whatever ran has ended. */
  reboot(): void {
    for (const one of this.running()) one.wasInterrupted = one.member.spec.runtime === 'docker';
    for (const id of this.fake.held('running'))
      this.fake.exit(id, KILLED_EXIT_CODE, 'the machine was restarted');
  }

  /** The engine as one worker process uses it. */
  runtime(owner: Process, kind: RuntimeKind = 'process'): Containers {
    const { fake } = this;
    const isOwn = (id: TaskId): boolean => (this.#containers.get(id)?.member.spec.runtime ?? kind) === kind;
    const shown = (seen: RuntimeTaskState | null): RuntimeTaskState | null => {
      if (seen === null || !isOwn(seen.taskId)) return null;
      const container = this.#containers.get(seen.taskId);
      const exited = seen.phase === 'exited' ? container : undefined;
      const state: RuntimeTaskState = {
        ...seen,
        ...(exited?.wasSignalled === true && { wasSignalled: true }),
        ...(exited?.wasInterrupted === true && { wasInterrupted: true }),
      };
      if (container && namedVolumes(container).some(({ target }) => target === ANONYMOUS_PATH))
        return { ...state, container: { ...state.container, hasLastingVolumes: true } };
      const shape = container?.pod?.shape;
      return shape === undefined ? state : { ...state, pod: { shape, volumes: new Map() } };
    };
    const around = async <T>(call: FakeCall, run: () => Promise<T>): Promise<T> => {
      fake.calls.length = 0;
      await this.#pause(owner, call);
      this.#mayFail(call);
      const result = await run();
      await this.#pause(owner, call);
      return result;
    };
    return {
      kind,
      prepare: (task: Task, signal) =>
        around('prepare', async () => {
          await fake.prepare(task, signal);
          if (isUnpullable(task.spec)) throw new SwarmdError('NOT_FOUND', 'no such image');
        }),
      create: (task: Task, setup: TaskSetup, signal) =>
        around('create', () => this.#create(task, setup, signal)),
      start: (taskId, signal) => {
        const container = this.#containers.get(taskId);
        if (container !== undefined) container.wasToldToStop = this.isToldToStop(container.taskId);
        return around('start', () => fake.start(taskId, signal));
      },
      markOutdated: (taskId) => fake.markOutdated(taskId),
      renew: (taskId, history, signal) =>
        around('create', async () => {
          const container = this.#containers.get(taskId);
          const exitCode = fake.exitCode(taskId);
          await fake.renew(taskId, history, signal);
          if (container === undefined || exitCode === undefined) return;
          container.mayRestart = restarts(container, exitCode !== 0 || container.stopped !== undefined);
          delete container.stopped;
        }),
      revive: (task, setup, signal) =>
        around('create', async () => {
          const container = this.#containers.get(task.id);
          const exitCode = fake.exitCode(task.id);
          await fake.revive(task, setup, signal);
          if (container === undefined || exitCode === undefined) return;
          container.mayRestart = true;
          const exit = container.wasInterrupted === true ? 'reboot' : exitCode;
          container.revivedAfter = container.stopped === undefined ? exit : 'stop';
          if (typeof container.revivedAfter === 'number') container.hasFailed = true;
          delete container.stopped;
        }),
      stop: (taskId, signal) => around('stop', () => fake.stop(taskId, signal)),
      control: (taskId, action, signal) =>
        around('inspect', () => fake.inspect(taskId, signal).then(() => this.#control(taskId, action))),
      wasPaused: (taskId) => fake.isPaused(taskId),
      remove: (taskId, signal) => around('remove', () => fake.remove(taskId, signal)),
      inspect: (taskId, signal): Promise<RuntimeTaskState | null> =>
        around('inspect', () => fake.inspect(taskId, signal).then(shown)),
      list: (signal): Promise<RuntimeTaskState[]> =>
        around('list', async () => (await fake.list(signal)).flatMap((state) => shown(state) ?? [])),
      onEvent: (listener) => fake.onEvent((taskId) => owner.alive && isOwn(taskId) && listener(taskId)),
      logs: (request, signal) => fake.logs(request, signal),
      open: (taskId, purpose, signal) => fake.open(taskId, purpose, signal),
      addressOf: (taskId, port) => fake.addressOf(taskId, port),
      stats: (taskId) => fake.stats(taskId),
      describe: (signal): Promise<Partial<NodeDescription> | null> => fake.describe(signal),
      close: () => fake.close(),
    };
  }

  async #create(member: Task, setup: TaskSetup, signal: AbortSignal): Promise<void> {
    await requireExistingVolumes(member, (name) => Promise.resolve(this.volumes.has(name)));
    if (
      namedVolumes({ member, pod: setup.pod }).some(({ source }) =>
        source.startsWith(anonymousPrefix(member)),
      )
    )
      await requireAnonymousVolumes(member, () =>
        Promise.resolve(this.volumes.keys().some((name) => isAnonymousOf(name, member))),
      );
    await this.fake.create(member, setup, signal);
    if (this.fake.starts(member.id) > 0) return;
    const { pod } = setup;
    const before = this.#containers.get(member.id);
    const hasNewImage =
      before !== undefined && before.member.spec.container.image !== member.spec.container.image;
    const mayRestart = before?.mayRestart === true || hasNewImage;
    const container = { taskId: pod?.shape.taskId ?? member.id, member, pod, isHealthy: false, mayRestart };
    this.#containers.set(member.id, container);
    for (const { source, volume } of namedVolumes(container)) {
      const isLocal = (volume?.driver ?? volume?.driverOptions) === undefined;
      this.volumes.getOrInsert(source, { isLocal, writers: new Set() });
    }
  }

  /** Programs survive SIGHUP, and exit cleanly at SIGTERM. */
  #control(id: TaskId, action: ContainerAction): void {
    const container = this.running().find(({ member }) => member.id === id);
    if (container === undefined) throw new SwarmdError('FAILED_PRECONDITION', 'the container is not running');
    if (action.kind === 'signal') {
      container.wasSignalled = action.signal !== 'SIGHUP';
      if (container.wasSignalled) this.fake.exit(id, action.signal === 'SIGTERM' ? 0 : KILLED_EXIT_CODE);
      return;
    }
    this.fake.setPaused(id, action.kind === 'pause');
    const { probes, hooks } = container.member.spec.container;
    if ((probes ?? hooks) !== undefined)
      this.#time.after(STALLING_PAUSE_MS, null, `unpause ${id.slice(0, 5)}`, () =>
        this.fake.setPaused(id, false),
      );
  }

  #run(container: Container): void {
    const { id, spec } = container.member;
    const { healthCheck, command: [verb, workMs] = [] } = spec.container;
    container.isHealthy = healthCheck === undefined;
    container.mayRestart = false;
    container.wasSignalled = false;
    container.wasInterrupted = false;
    this.observer?.started(container);
    for (const { source, readOnly } of namedVolumes(container))
      if (!readOnly) this.volumes.get(source)?.writers.add(container.taskId);
    if (verb !== 'work') return;
    this.#time.after(Number(workMs), null, `done ${id.slice(0, 5)}`, () => {
      if (this.fake.held('running').includes(id)) this.fake.exit(id, 0);
    });
  }

  #stopping(id: TaskId): Promise<void> | undefined {
    const container = this.#containers.get(id);
    if (this.observer === null || container === undefined) return undefined;
    if (container.stopped !== undefined) return container.stopped;
    this.observer.stopping(container);
    const { stopGraceMs, env } = container.member.spec.container;
    const isSlow = env.includes(SLOW_STOP) === true && this.#dice.chance(500);
    const stopMs = isSlow ? stopGraceMs : this.#dice.oneOf(0, this.#dice.below(stopGraceMs), stopGraceMs);
    container.stopped = this.#time.sleep(stopMs, null, `exit ${id.slice(0, 5)}`);
    return container.stopped;
  }

  #started(taskId: TaskId): void {
    const container = this.#containers.get(taskId);
    const owner = container?.taskId ?? taskId;
    if (!this.mayStart(owner)) return this.fake.exit(taskId, 128, 'the task is fenced');
    if (owner === taskId && container?.mayRestart !== true) this.#onStart(taskId);
    if (container !== undefined) this.#run(container);
    const sick = this.sickness > 0 && this.#dice.chance(this.sickness);
    const isSlow = container !== undefined && startsSlowly(container.member.spec.container);
    if (isSlow && !sick)
      this.#time.after(SLOW_START_MS, null, `health ${taskId.slice(0, 5)}`, () => this.#makeHealthy(taskId));
    this.#time.after(this.#dice.between(50, 1_500), null, `health ${taskId.slice(0, 5)}`, () => {
      if (sick || isSlow) this.#setHealth(taskId, 'unhealthy');
      else this.#makeHealthy(taskId);
    });
  }

  #makeHealthy(taskId: TaskId): void {
    this.#setHealth(taskId, 'healthy');
  }

  #setHealth(taskId: TaskId, health: 'healthy' | 'unhealthy'): void {
    const container = this.running().find(({ member }) => member.id === taskId);
    if (container?.member.spec.container.healthCheck === undefined) return;
    container.isHealthy = health === 'healthy';
    if (container.isHealthy) container.hasPassed = true;
    this.fake.setHealth(taskId, health);
  }

  #pause(owner: Process, call: FakeCall): Promise<void> {
    const delayMs = this.#dice.below(this.state.delayMaxMs + 1);
    return this.#time.sleep(delayMs, owner, `engine ${call}`);
  }

  #mayFail(call: FakeCall): void {
    const { failure } = this.state;
    if (failure === 0 || !this.#dice.chance(failure)) return;
    const code = this.#dice.oneOf('RUNTIME', 'UNAVAILABLE', 'TIMEOUT', 'NOT_FOUND', 'CONFLICT');
    const waits = code === 'UNAVAILABLE' && this.#dice.chance(500);
    throw new SwarmdError(code, `the engine failed to ${call}`, { details: waits ? { waits } : {} });
  }
}
