/** What a container offers to the tasks that share with it, and where such a task has its address. */
import { resolve } from 'node:path/posix';
import type Dockerode from 'dockerode';
import { type Clock, sleep } from '../../../base/clock.ts';
import type { Mount } from '../../../model/spec.ts';
import { FILES_VOLUME_PREFIX } from './files.ts';
import { isHostsFile } from './hosts-files.ts';
import { isMemoryPath } from './secrets.ts';
import { MASKED_VOLUMES } from './storage/plan.ts';
import { PERMIT_TARGET } from './fence.ts';
import { isTerminationLog } from './termination-logs.ts';

type Info = Dockerode.ContainerInspectInfo;

/**
 * The volumes and bind mounts of a container. The engine's own `VolumesFrom` is not used: it would also pass on the
 * files that swarmd mounts, which are the task's secrets, its configs, its hosts and its resolv.conf.
 */
export function sharedMounts({ Mounts, HostConfig }: Info): Mount[] {
  // Go writes an empty list as null.
  return ((Mounts as Info['Mounts'] | null) ?? []).flatMap(
    ({ Type, Name, Source, Destination: target, RW, Propagation }): Mount[] => {
      if (target === PERMIT_TARGET || target.startsWith(`${MASKED_VOLUMES}/`)) return [];
      if (isHostsFile(Source, target) || isTerminationLog(Source)) return [];
      const given = HostConfig.Mounts?.find(({ Target }) => resolve(Target) === target);
      if (Type === 'volume' && Name !== undefined) {
        const subpath = (given?.VolumeOptions as { Subpath?: string } | undefined)?.Subpath ?? '';
        // The provider decides what the volume starts with.
        const volume = { noCopy: true, ...(subpath === '' ? {} : { subpath }) };
        return [{ type: 'volume', source: Name, target, readOnly: !RW, volume }];
      }
      if (Type !== 'bind' || isMemoryPath(Source) || Source.includes(FILES_VOLUME_PREFIX)) return [];
      // The engine also reports a propagation that it chose itself, and may reject that one if it is requested.
      const isRequested =
        given?.BindOptions?.Propagation === Propagation ||
        HostConfig.Binds?.some((bind) => bind.includes(`:${target}:`) && bind.endsWith(`,${Propagation}`)) ===
          true;
      const bindPropagation = Propagation as NonNullable<Mount['bindPropagation']>;
      return [
        { type: 'bind', source: Source, target, readOnly: !RW, ...(isRequested ? { bindPropagation } : {}) },
      ];
    },
  );
}

/** The container whose network namespace a running container uses. */
export async function networkOwner(info: Info, inspect: (id: string) => Promise<Info | null>): Promise<Info> {
  const id = info.State.Running ? /^container:(.+)$/.exec(info.HostConfig.NetworkMode ?? '')?.[1] : undefined;
  const owner = id === undefined ? null : await inspect(id);
  return owner === null ? info : await networkOwner(owner, inspect);
}

const KILLED_EXIT_CODE = 137;
/** The kernel kills the other processes of a PID namespace first, so its owner's exit is reported later. */
const OWNER_LAG_MS = 2_000;
const OWNER_POLL_MS = 100;

/** Whether an exited container was killed because another service's container took its PID namespace along. */
export async function diedWithPidOwner(
  info: Info,
  inspect: (id: string) => Promise<Info | null>,
  clock: Clock,
  signal: AbortSignal,
): Promise<boolean> {
  if (info.State.ExitCode !== KILLED_EXIT_CODE) return false;
  const id = /^container:(.+)$/.exec(info.HostConfig.PidMode ?? '')?.[1];
  if (id === undefined) return false;
  const serviceOf = ({ Config }: Info): string | undefined => Config.Labels?.['com.docker.swarm.service.id'];
  const latestMs = Date.parse(info.State.FinishedAt) + OWNER_LAG_MS;
  for (let polls = OWNER_LAG_MS / OWNER_POLL_MS; ; polls--) {
    const owner = await inspect(id);
    // The containers of a pod fail together.
    if (owner === null || serviceOf(owner) === serviceOf(info)) return false;
    if (!owner.State.Running) return Date.parse(owner.State.FinishedAt) <= latestMs;
    if (polls === 0 || clock.nowMs() >= latestMs) return false;
    await sleep(clock, OWNER_POLL_MS, signal);
  }
}
