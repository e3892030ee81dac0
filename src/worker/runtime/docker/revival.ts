/** Lets a container that has exited start again (ADR 139). */
import type Dockerode from 'dockerode';
import type { TaskId } from '../../../model/ids.ts';
import type { TaskNetworking } from '../../types.ts';
import { isInherited } from './ownership.ts';
import { networkJoins } from './container-options.ts';
import type { DockerContainers } from './containers.ts';

type Info = Dockerode.ContainerInspectInfo;

/** The engine's time for what has not happened. */
const NO_TIME = '0001-01-01T00:00:00Z';

/** The containers that count as created until their next start. A new daemon revives them again. */
export class RevivedContainers {
  /** When the last run of each began. */
  readonly #startedAt = new Map<TaskId, string>();

  add(taskId: TaskId, { State }: Info): void {
    this.#startedAt.set(taskId, State.StartedAt);
  }

  forget(taskId: TaskId): void {
    this.#startedAt.delete(taskId);
  }

  /** The inspection without the run before the revival. */
  shown(taskId: TaskId, info: Info): Info {
    const isRevived = this.#startedAt.has(taskId) && this.#startedAt.get(taskId) === info.State.StartedAt;
    if (!isRevived && !isInherited(info)) return info;
    return { ...info, State: { ...info.State, Status: 'created', StartedAt: NO_TIME, Error: '' } };
  }
}

/**
 * Connects a stopped container again where its address has changed, or its network has been created again.
 * The engine remembers a network by its id, and removes one that only stopped containers use.
 */
export async function rejoinNetworks(
  containers: DockerContainers,
  { Id, HostConfig, NetworkSettings }: Info,
  networking: TaskNetworking,
  signal: AbortSignal,
): Promise<void> {
  if (/^(container:|host$|none$)/.test(HostConfig.NetworkMode ?? '')) return;
  for (const join of networkJoins(networking)) {
    const had = NetworkSettings.Networks?.[join.network];
    if (had !== undefined) {
      const address = (had.IPAMConfig as Dockerode.EndpointSettings['IPAMConfig'])?.IPv4Address ?? '';
      const isSame =
        address === (join.endpoint.IPAMConfig?.IPv4Address ?? '') &&
        ['', await containers.networkId(join.network, signal)].includes(had.NetworkID);
      if (isSame) continue;
      await containers.disconnect(Id, join.network, signal);
    }
    await containers.connect(Id, join, signal);
  }
}
