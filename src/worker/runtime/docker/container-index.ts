/** Finds the container of a task. */
import type Dockerode from 'dockerode';
import { SwarmdError } from '../../../base/errors.ts';
import type { TaskId } from '../../../model/ids.ts';
import type { DockerContainers } from './containers.ts';

export class ContainerIndex {
  /** A cache of container ids. Whoever creates, sees or removes a container updates it. */
  readonly ids = new Map<TaskId, string>();
  readonly #containers: DockerContainers;
  /** The tasks that may have a container, even an incomplete one: those that were listed or began to create one. */
  readonly #claimed = new Set<TaskId>();
  #hasListed = false;

  constructor(containers: DockerContainers) {
    this.#containers = containers;
  }

  /** Call it with the tasks of all the node's containers. */
  listed(taskIds: readonly TaskId[]): void {
    for (const taskId of taskIds) this.#claimed.add(taskId);
    this.#hasListed = true;
  }

  /**
   * Call it before a container is created. True if the task cannot have one yet, which saves two searches. The
   * engine reads all its containers for each search.
   */
  claim(taskId: TaskId): boolean {
    const isFirst = this.#hasListed && !this.#claimed.has(taskId) && !this.ids.has(taskId);
    this.#claimed.add(taskId);
    return isFirst;
  }

  /** Call it when the task has no container any more. */
  forget(taskId: TaskId): void {
    this.ids.delete(taskId);
    this.#claimed.delete(taskId);
  }

  /** Drops what is left of tasks that were never removed, because they had no container at their end. */
  keepOnly(isAssigned: (taskId: TaskId) => boolean): void {
    for (const taskId of this.#claimed) if (!isAssigned(taskId)) this.#claimed.delete(taskId);
  }

  /** A task's container, from the cache if possible. */
  async known(taskId: TaskId, signal: AbortSignal): Promise<{ id: string; partial: boolean } | null> {
    const id = this.ids.get(taskId);
    return id === undefined ? this.#containers.find(taskId, signal) : { id, partial: false };
  }

  async existing(taskId: TaskId, signal: AbortSignal): Promise<Dockerode.ContainerInspectInfo | null> {
    const found = await this.known(taskId, signal);
    return found === null || found.partial ? null : await this.#containers.inspect(found.id, signal);
  }

  async required(taskId: TaskId, signal: AbortSignal, run?: number): Promise<Dockerode.ContainerInspectInfo> {
    const found = await (run === undefined
      ? this.known(taskId, signal)
      : this.#containers.findRun(taskId, run, signal));
    const info = found === null ? null : await this.#containers.inspect(found.id, signal);
    if (info !== null) return info;
    throw new SwarmdError('NOT_FOUND', `task ${taskId} has no container on this node`);
  }
}
