/** Finds the container of a task. */
import type Dockerode from 'dockerode';
import { SwarmdError } from '../../../base/errors.ts';
import type { TaskId } from '../../../model/ids.ts';
import type { DockerContainers } from './containers.ts';

export class ContainerIndex {
  /** A cache of container ids. Whoever creates, sees or removes a container updates it. */
  readonly ids = new Map<TaskId, string>();
  readonly #containers: DockerContainers;

  constructor(containers: DockerContainers) {
    this.#containers = containers;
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
