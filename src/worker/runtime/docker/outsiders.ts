/** Keeps containers that swarmd did not start away from its tasks' data, and reports those that write it (ADR 171). */
import type Dockerode from 'dockerode';
import { type Clock, sleep } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { Task } from '../../../model/objects.ts';
import { writtenData } from '../../../model/volumes/written-data.ts';
import type { LocalTask } from '../../core/local-task.ts';
import { applyGuards, guardsFor, NO_GUARDS } from './compose-guards.ts';
import { TASK_LABEL } from '../../../model/slots/kept-container.ts';
import { DockerEngine } from './engine.ts';

/** A container counts once two checks in a row have seen it, so a quick `docker run` for a dump does not. */
const CHECK_MS = 30_000;
/** Guards that only a deliberate command removes are checked less often, because it costs an idle engine time. */
const CHECKS_PER_LASTING_CHECK = 10;
/** Tasks change in bursts, and each refresh reads all of them. */
const REFRESH_PAUSE_MS = 50;
const RELEASE_MS = 10_000;

interface Dependencies {
  readonly clock: Clock;
  readonly log: Logger;
  tasks(): readonly LocalTask[];
  networkName(id: string): string | undefined;
}

/** A warning for each container outside swarmd that can write what one of the running tasks writes, by its id. */
function outsideWriters(
  tasks: readonly Task[],
  containers: readonly Dockerode.ContainerInfo[],
): Map<string, string> {
  const services = new Map(
    tasks.flatMap(({ spec, serviceAnnotations }) =>
      [...writtenData(spec).keys()].map((data) => [data, serviceAnnotations.name] as const),
    ),
  );
  return new Map(
    containers.flatMap(({ Id, Names, Labels, Mounts }) => {
      const data = Mounts.flatMap(({ RW, Name, Source }) => (RW ? Name || Source : [])).find((one) =>
        services.has(one),
      );
      if (data === undefined || Labels[TASK_LABEL] !== undefined) return [];
      const name = Names[0]?.slice(1) ?? Id;
      const text = `container ${name}, which swarmd did not start, can write to ${data} beside ${services.get(data)}; stop it, or mount the data read-only`;
      return [[Id, text]];
    }),
  );
}

export class Outsiders {
  warnings: readonly string[] = [];
  readonly #engine: DockerEngine;
  readonly #owner: string;
  readonly #dependencies: Dependencies;
  readonly #abort = new AbortController();
  /** The guards that the engine has, as text; null if that is unknown. */
  #applied: string | null = null;
  #areLasting = false;
  #isDue = false;
  #refreshing: Promise<void> | null = null;
  #checking: Promise<void> | null = null;

  /** @param owner tells this daemon's guards from those of another on the same engine. */
  constructor(engineHost: string, owner: string, dependencies: Dependencies) {
    // It is never started, so it follows no events.
    this.#engine = new DockerEngine(engineHost, {
      ...dependencies,
      labels: [],
      onEvent() {},
      onConnected() {},
    });
    this.#owner = owner;
    this.#dependencies = dependencies;
  }

  /** Call it once the node knows its tasks. */
  start(): void {
    this.#checking = this.#keepChecking().catch(() => {});
    this.refresh();
  }

  /** Brings the guards up to date with the tasks. */
  refresh(): void {
    if (this.#checking === null) return;
    this.#isDue = true;
    this.#refreshing ??= this.#refresh()
      .catch(() => {})
      .finally(() => (this.#refreshing = null));
  }

  /** Removes the guards of a node that runs no task any longer. */
  async release(): Promise<void> {
    await this.close();
    if (this.#applied !== JSON.stringify([[], []]))
      await applyGuards(this.#engine, this.#owner, NO_GUARDS, AbortSignal.timeout(RELEASE_MS)).catch(
        (error: unknown) => this.#failed(error),
      );
  }

  /** The guards stay, as the tasks do. */
  async close(): Promise<void> {
    this.#abort.abort();
    await Promise.all([this.#refreshing, this.#checking]);
  }

  #tasks(): Task[] {
    return this.#dependencies
      .tasks()
      .flatMap(({ task, status, assigned }) =>
        task === null || writtenData(task.spec).size === 0
          ? []
          : { ...task, status, ...(!assigned && { desiredState: 'remove' as const }) },
      );
  }

  async #refresh(): Promise<void> {
    const { signal } = this.#abort;
    while (this.#isDue && !signal.aborted) {
      this.#isDue = false;
      const wanted = guardsFor(this.#tasks(), (id) => this.#dependencies.networkName(id));
      const text = JSON.stringify(
        [wanted.networks, wanted.containers].map((names) => [...names.keys()].sort()),
      );
      if (text !== this.#applied) {
        this.#applied = text;
        try {
          ({ areLasting: this.#areLasting } = await applyGuards(this.#engine, this.#owner, wanted, signal));
        } catch (error) {
          this.#failed(error);
        }
      }
      await sleep(this.#dependencies.clock, REFRESH_PAUSE_MS, signal);
    }
  }

  #failed(error: unknown): void {
    this.#applied = null;
    this.#dependencies.log.debug('cannot update the guards against Compose', { error: errorMessage(error) });
  }

  async #keepChecking(): Promise<void> {
    const { signal } = this.#abort;
    for (let seen = new Map<string, string>(), checks = 1; ; checks++) {
      await sleep(this.#dependencies.clock, CHECK_MS, signal);
      const running = this.#tasks().filter(({ status }) => status.state === 'running');
      // A person may have removed a guard.
      if (running.length > 0 && (!this.#areLasting || checks % CHECKS_PER_LASTING_CHECK === 0))
        this.#applied = null;
      this.refresh();
      const containers =
        running.length === 0
          ? []
          : await this.#engine
              .json<Dockerode.ContainerInfo[]>('GET', '/containers/json', signal)
              .catch(() => []);
      const now = outsideWriters(running, containers);
      this.warnings = [...now].flatMap(([id, text]) => (seen.has(id) ? text : []));
      seen = now;
    }
  }
}
