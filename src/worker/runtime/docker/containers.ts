/** The engine's calls on task containers. A call whose goal is already reached succeeds. */
import type Dockerode from 'dockerode';
import { hasCode } from '../../../base/errors.ts';
import type { TaskId } from '../../../model/ids.ts';
import type { RunHistory } from '../../types.ts';
import { type ContainerPlan, type NetworkJoin } from './container-options.ts';
import { type DockerEngine, ENGINE_SLOW_CALL_MS } from './engine.ts';
import { taskOfListed } from './ownership.ts';
import { statusOf } from './errors.ts';
import { ADOPTED_LABEL } from './anonymous-volumes.ts';
import { historyOf, nextRun } from './runs.ts';
import { ANONYMOUS } from './volumes.ts';
import { TASK_LABEL } from '../../../model/slots/kept-container.ts';

/** The suffix of the name of a container whose creation is incomplete. */
export const PARTIAL = '.partial';

interface FoundContainer {
  readonly id: string;
  readonly partial: boolean;
  readonly creator: TaskId;
}

export class DockerContainers {
  readonly #engine: DockerEngine;

  constructor(engine: DockerEngine) {
    this.#engine = engine;
  }

  async create(
    plan: ContainerPlan,
    name: string,
    signal: AbortSignal,
  ): Promise<{ id: string; warnings: readonly string[] }> {
    const { Id, Warnings } = await this.#engine.post<{ Id: string; Warnings: readonly string[] | null }>(
      `create container ${plan.name}`,
      signal,
      { path: '/containers/create', query: { name }, body: plan.body },
      ENGINE_SLOW_CALL_MS,
    );
    return { id: Id, warnings: Warnings ?? [] };
  }

  async start(taskId: TaskId, id: string, signal: AbortSignal): Promise<void> {
    const work = (abortSignal: AbortSignal): Promise<unknown> =>
      this.#container(id)
        .start({ abortSignal } as object)
        // 304: already running.
        .catch((error: unknown) => (statusOf(error) === 304 ? null : Promise.reject(error as Error)));
    await this.#engine.call(`start the container of task ${taskId}`, signal, work, ENGINE_SLOW_CALL_MS);
  }

  async stop(taskId: TaskId, id: string, graceMs: number, signal: AbortSignal): Promise<void> {
    const work = (abortSignal: AbortSignal): Promise<unknown> =>
      this.#container(id)
        .stop({ t: Math.ceil(graceMs / 1_000), abortSignal } as object)
        // 304: already stopped; 404: already removed.
        .catch((error: unknown) =>
          [304, 404].includes(statusOf(error) ?? 0) ? null : Promise.reject(error as Error),
        );
    const limitMs = graceMs + ENGINE_SLOW_CALL_MS;
    await this.#engine.call(`stop the container of task ${taskId}`, signal, work, limitMs);
  }

  async connect(id: string, { network, endpoint }: NetworkJoin, signal: AbortSignal): Promise<void> {
    const work = (abortSignal: AbortSignal): Promise<unknown> =>
      this.#engine.changes.getNetwork(network).connect({
        Container: id,
        EndpointConfig: endpoint,
        abortSignal,
      } as Dockerode.NetworkConnectOptions);
    const what = `connect container ${id.slice(0, 12)} to network ${network}`;
    await this.#engine.call(what, signal, work, ENGINE_SLOW_CALL_MS);
  }

  /** Also from a network that no longer exists. */
  async disconnect(id: string, network: string, signal: AbortSignal): Promise<void> {
    const work = (abortSignal: AbortSignal): Promise<unknown> =>
      this.#engine.changes.getNetwork(network).disconnect({ Container: id, Force: true, abortSignal });
    await this.#engine.call(`disconnect container ${id.slice(0, 12)} from network ${network}`, signal, work);
  }

  async networkId(name: string, signal: AbortSignal): Promise<string> {
    return (await this.#engine.json<{ Id: string }>('GET', `/networks/${encodeURIComponent(name)}`, signal))
      .Id;
  }

  /** Connects the remaining networks, then gives the container its final name. */
  async complete(id: string, plan: ContainerPlan, signal: AbortSignal): Promise<void> {
    for (const one of plan.furtherNetworks) await this.connect(id, one, signal);
    await this.rename(id, plan.name, signal);
  }

  async rename(id: string, name: string, signal: AbortSignal): Promise<void> {
    const work = (abortSignal: AbortSignal): Promise<unknown> =>
      this.#container(id).rename({ name, abortSignal });
    await this.#engine.call(`name container ${name}`, signal, work);
  }

  /** Replaces a container that has not started by a copy with loopback only. Returns the copy's id. */
  async withoutNetwork(
    { Id, Name, Image, Config, HostConfig }: Dockerode.ContainerInspectInfo,
    signal: AbortSignal,
  ): Promise<string> {
    const body = { ...Config, Image, HostConfig: { ...HostConfig, NetworkMode: 'none' } };
    const plan = {
      name: Name.slice(1),
      body: body as Dockerode.ContainerCreateOptions,
      furtherNetworks: [],
      files: [],
    };
    const { id } = await this.create(plan, plan.name + PARTIAL, signal);
    await this.delete(Id, signal);
    await this.complete(id, plan, signal);
    return id;
  }

  async delete(id: string, signal: AbortSignal): Promise<void> {
    const v = !(await this.#hasAdoptedVolume(id, signal));
    const work = (abortSignal: AbortSignal): Promise<unknown> =>
      this.#container(id)
        .remove({ force: true, v, abortSignal } as object)
        // 404: already removed; 409: removal in progress.
        .catch((error: unknown) =>
          [404, 409].includes(statusOf(error) ?? 0) ? null : Promise.reject(error as Error),
        );
    await this.#engine.call(`remove container ${id.slice(0, 12)}`, signal, work, ENGINE_SLOW_CALL_MS);
  }

  /** Whether a later task has taken over one of the container's anonymous volumes. */
  async #hasAdoptedVolume(id: string, signal: AbortSignal): Promise<boolean> {
    for (const { Name = '' } of (await this.inspect(id, signal))?.Mounts ?? []) {
      if (!ANONYMOUS.test(Name)) continue;
      const filters = JSON.stringify({ label: [`${ADOPTED_LABEL}=${Name}`] });
      const { Volumes }: { Volumes: readonly unknown[] | null } = await this.#engine.call(
        'list volumes',
        signal,
        (abortSignal) => this.#engine.reads.listVolumes({ filters, abortSignal }),
      );
      if ((Volumes ?? []).length > 0) return true;
    }
    return false;
  }

  /** Looks up a task's container. */
  async find(taskId: TaskId, signal: AbortSignal): Promise<FoundContainer | null> {
    const [found] = await this.#runs(taskId, signal);
    if (found === undefined) return null;
    return {
      id: found.Id,
      partial: found.Names.some((name) => name.endsWith(PARTIAL)),
      creator: found.Labels[TASK_LABEL] as TaskId,
    };
  }

  /** The container of the run that followed so many restarts; null if it is gone. */
  async findRun(taskId: TaskId, restarts: number, signal: AbortSignal): Promise<{ id: string } | null> {
    const runs = await this.#runs(taskId, signal);
    const found = runs.find(({ Labels }) => historyOf(Labels).restarts === restarts);
    return found === undefined ? null : { id: found.Id };
  }

  /**
   * Creates the container for the run after that of `info`, and removes those before. Returns its id.
   *
   * The containerd store drops an image that is in use when its name is built again. A copy would combine the
   * new image with the old one's command and variables. So this removes the container and returns null, and
   * the pod creates it from its spec.
   */
  async renew(
    taskId: TaskId,
    info: Dockerode.ContainerInspectInfo,
    history: RunHistory,
    signal: AbortSignal,
  ): Promise<string | null> {
    for (const { Id, Labels } of await this.#runs(taskId, signal)) {
      // The answer to an earlier request was lost.
      if (historyOf(Labels).restarts === history.restarts) return Id;
      if (Id !== info.Id) await this.delete(Id, signal);
    }
    // The name is what people recognize, but it may lead to another image by now.
    const isNamed = (await this.#imageId(info.Config.Image, signal)) === info.Image;
    if (!isNamed && (await this.#imageId(info.Image, signal)) === null) {
      await this.delete(info.Id, signal);
      return null;
    }
    const { name, body } = nextRun(info, isNamed ? info.Config.Image : info.Image, history);
    return (await this.create({ name, body, furtherNetworks: [], files: [] }, name, signal)).id;
  }

  /** Removes the task's containers except that of the run that followed so many restarts. */
  async keepRun(taskId: TaskId, restarts: number, signal: AbortSignal): Promise<void> {
    for (const { Id, Labels } of await this.#runs(taskId, signal))
      if (historyOf(Labels).restarts !== restarts) await this.delete(Id, signal);
  }

  async #imageId(image: string, signal: AbortSignal): Promise<string | null> {
    try {
      return (await this.#engine.json<{ Id: string }>('GET', `/images/${image}/json`, signal)).Id;
    } catch (error) {
      if (hasCode(error, 'NOT_FOUND')) return null;
      throw error;
    }
  }

  /** A task's containers, that of the last run first. */
  async #runs(taskId: TaskId, signal: AbortSignal): Promise<Dockerode.ContainerInfo[]> {
    const created = await this.createdBy(taskId, signal);
    const candidates = created.length > 0 ? created : await this.search([], signal, taskId);
    const found = candidates.filter((one) => taskOfListed(one) === taskId);
    return found.toSorted((a, b) => historyOf(b.Labels).restarts - historyOf(a.Labels).restarts);
  }

  /** A later task may have taken them over. */
  createdBy(taskId: TaskId, signal: AbortSignal): Promise<Dockerode.ContainerInfo[]> {
    return this.search([`${TASK_LABEL}=${taskId}`], signal);
  }

  search(
    labels: readonly string[],
    signal: AbortSignal,
    inName?: string,
  ): Promise<Dockerode.ContainerInfo[]> {
    const work = (abortSignal: AbortSignal): Promise<Dockerode.ContainerInfo[]> =>
      this.#engine.reads.listContainers({
        all: true,
        filters: JSON.stringify({ label: [TASK_LABEL, ...labels], ...(inName && { name: [inName] }) }),
        abortSignal,
      } as Dockerode.ContainerListOptions);
    return this.#engine.call('list containers', signal, work);
  }

  async inspect(id: string, signal: AbortSignal): Promise<Dockerode.ContainerInspectInfo | null> {
    const work = (abortSignal: AbortSignal): Promise<Dockerode.ContainerInspectInfo | null> =>
      this.#engine.reads
        .getContainer(id)
        .inspect({ abortSignal } as object)
        .catch((error: unknown) => (statusOf(error) === 404 ? null : Promise.reject(error as Error)));
    return this.#engine.call(`inspect container ${id.slice(0, 12)}`, signal, work);
  }

  #container(id: string): Dockerode.Container {
    return this.#engine.changes.getContainer(id);
  }
}
