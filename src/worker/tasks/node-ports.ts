/**
 * Chooses the node's ports for a task before it is created. The runtime stores them with the task, so only the choices of
 * this process are kept here.
 */
import { SwarmdError } from '../../base/errors.ts';
import type { Random } from '../../base/random.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { TaskId } from '../../model/ids.ts';
import type { PortMapping, Task } from '../../model/objects.ts';
import { earlyPorts, hasSameTarget } from '../../model/variables/node-ports.ts';
import { isPortFree, pickPort, PROCESS_PORT_FIRST, PROCESS_PORT_LAST } from '../runtime/process/ports.ts';
import type { EarlyPort, Runtime } from '../types.ts';

const RANGE = { first: PROCESS_PORT_FIRST, last: PROCESS_PORT_LAST };

/** An engine's errors for a port that it cannot bind. */
const PORT_TAKEN = /port is already allocated|address already in use/;

async function ifFree(ports: readonly PortMapping[]): Promise<readonly PortMapping[]> {
  for (const { hostPort, protocol } of ports) if (!(await isPortFree(hostPort, protocol))) return [];
  return ports;
}

export class NodePorts {
  readonly #random: Random;
  readonly #tasks: () => Iterable<Task>;
  readonly #chosen = new Map<TaskId, readonly EarlyPort[]>();
  readonly #lock = new Semaphore(1);

  /** `tasks` are all tasks of the node, whose statuses have the ports that earlier daemons chose. */
  constructor(random: Random, tasks: () => Iterable<Task>) {
    this.#random = random;
    this.#tasks = tasks;
  }

  /**
   * The task's early ports. A pod that is partly created keeps those that it has.
   * @param kept the ports of the container that the task takes over.
   */
  async choose(
    runtime: Runtime,
    task: Task,
    isOnHost: boolean,
    signal: AbortSignal,
    kept: readonly PortMapping[] = [],
  ): Promise<readonly EarlyPort[]> {
    const configs = earlyPorts(task);
    if (configs.length === 0) return [];
    const existing = (await runtime.inspect(task.id, signal))?.ports ?? (await ifFree(kept));
    return await this.#lock.run(signal, async () => {
      const taken = this.#taken();
      const picked = new Map(existing.map(({ targetPort, hostPort }) => [targetPort, hostPort]));
      const ports: EarlyPort[] = [];
      for (const { protocol, targetPort, publishedPort, dynamic = false } of configs) {
        // On the host's network nothing is mapped: the container listens on the node itself.
        const fixed = isOnHost && !dynamic ? targetPort : publishedPort;
        const protocols = configs.filter((one) => one.targetPort === targetPort).map((one) => one.protocol);
        const hostPort =
          fixed ||
          (picked.get(targetPort) ?? (await pickPort(RANGE, [...new Set(protocols)], taken, this.#random)));
        if (fixed === 0) picked.set(targetPort, hostPort);
        taken.add(hostPort);
        ports.push({ protocol, targetPort, hostPort, dynamic });
      }
      this.#chosen.set(task.id, ports);
      return ports;
    });
  }

  release(taskId: TaskId): void {
    this.#chosen.delete(taskId);
  }

  /** Starts a task. Throws CONFLICT if another program has taken a chosen port, so that the task is created again. */
  async start(runtime: Runtime, task: Task, signal: AbortSignal): Promise<void> {
    const configs = earlyPorts(task).filter(({ publishedPort }) => publishedPort === 0);
    const state = configs.length === 0 ? null : await runtime.inspect(task.id, signal);
    if (state?.phase !== 'created') return await runtime.start(task.id, signal);
    const isChosen = (port: PortMapping): boolean =>
      configs.some(
        (one) => hasSameTarget(one, port) && (one.dynamic === true || port.hostPort !== port.targetPort),
      );
    for (const { hostPort, protocol } of state.ports.filter(isChosen)) {
      if (await isPortFree(hostPort, protocol)) continue;
      throw new SwarmdError(
        'CONFLICT',
        `another program has taken port ${hostPort}/${protocol} of this node`,
      );
    }
    try {
      await runtime.start(task.id, signal);
    } catch (cause) {
      if (cause instanceof Error && PORT_TAKEN.test(cause.message))
        throw new SwarmdError('CONFLICT', cause.message, { cause });
      throw cause;
    }
  }

  #taken(): Set<number> {
    const tasks = [...this.#tasks()];
    // A task that was never created is never removed either.
    const assigned = new Set(tasks.map(({ id }) => id));
    for (const id of this.#chosen.keys()) if (!assigned.has(id)) this.#chosen.delete(id);
    const mappings = [
      ...tasks.flatMap(({ status }) => status.ports ?? []),
      ...[...this.#chosen.values()].flat(),
    ];
    const published = tasks.flatMap(({ endpointPorts }) =>
      endpointPorts.map(({ publishedPort }) => publishedPort),
    );
    return new Set([...mappings.map(({ hostPort }) => hostPort), ...published]);
  }
}
