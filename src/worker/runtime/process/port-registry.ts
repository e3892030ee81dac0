/**
 * Tracks which process task has which host ports. A port belongs to one task at a time, even with concurrent creates
 * and across daemon restarts.
 */
import type { Random } from '../../../base/random.ts';
import type { TaskId } from '../../../model/ids.ts';
import type { PortMapping, Task } from '../../../model/objects.ts';
import { hasSameTarget } from '../../../model/variables/node-ports.ts';
import { portsOf, withPorts } from './create.ts';
import type { ProcessRecord } from './task-directory.ts';
import { isPortFree, type PortRange } from './ports.ts';

export interface TakenPorts {
  readonly ports: readonly PortMapping[];
  readonly fixed: readonly number[];
}

export class PortRegistry {
  readonly #range: PortRange;
  readonly #random: Random;
  readonly #ports = new Map<TaskId, readonly number[]>();
  #last: Promise<unknown> = Promise.resolve();

  constructor(range: PortRange, random: Random) {
    this.#range = range;
    this.#random = random;
  }

  /** Registers ports that a task already has. */
  register(taskId: TaskId, ports: readonly PortMapping[]): void {
    this.#ports.set(
      taskId,
      ports.map((port) => port.hostPort),
    );
  }

  release(taskId: TaskId): void {
    this.#ports.delete(taskId);
  }

  /** Allocates ports for a new task. The `early` ones count as fixed, since its variables may name them. */
  take(task: Task, early: readonly PortMapping[] = []): Promise<TakenPorts> {
    const endpointPorts = task.endpointPorts.map((port) => ({
      ...port,
      publishedPort: port.publishedPort || (early.find((one) => hasSameTarget(one, port))?.hostPort ?? 0),
    }));
    return this.#serialized(async () => {
      const taken = await portsOf({ ...task, endpointPorts }, this.#range, this.#taken(), this.#random);
      this.register(task.id, taken.ports);
      return taken;
    });
  }

  /** Reallocates the record's dynamic ports if another program has taken one of them. */
  renew(record: ProcessRecord): Promise<ProcessRecord> {
    return this.#serialized(async () => {
      const picked = record.ports.filter((port) => !record.fixedPorts.includes(port.hostPort));
      const free = await Promise.all(picked.map((port) => isPortFree(port.hostPort, port.protocol)));
      if (free.every(Boolean)) return record;
      const next = await withPorts(record, this.#range, this.#taken(), this.#random);
      this.register(record.taskId, next.ports);
      return next;
    });
  }

  #taken(): Set<number> {
    return new Set([...this.#ports.values()].flat());
  }

  #serialized<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work);
    this.#last = result.catch(() => {});
    return result;
  }
}
