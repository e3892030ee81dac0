/** Decides whether a task can run in the container that its slot has kept, and says why not (ADR 140). */
import type Dockerode from 'dockerode';
import { deepEqual } from '../../../base/deep-equal.ts';
import { NEW_CONTAINER, type TaskWithContainer } from '../../../model/slots/kept-container.ts';

/**
 * What the container has that the node would now set differently; null if nothing. The managers have compared
 * the specs, and networks can be joined again.
 * @param hasOwnHosts whether swarmd writes its /etc/hosts, which then hides the engine's entries.
 */
export function misfitOf(
  had: Dockerode.HostConfig,
  wanted: Dockerode.HostConfig,
  hasOwnHosts: boolean,
): string | null {
  const differs = (read: (config: Dockerode.HostConfig) => unknown): boolean =>
    !deepEqual(read(had), read(wanted));
  if (differs(joinedContainers)) return 'shares a namespace with a container that was replaced';
  if (differs(mountSources)) return 'has other mounts';
  const addresses = hostAddresses(wanted);
  const hasOldHosts = !hasOwnHosts && hostAddresses(had).some((one) => !addresses.includes(one));
  return hasOldHosts || differs(({ Dns }) => Dns ?? []) ? 'has addresses that have changed' : null;
}

function joinedContainers({ NetworkMode, IpcMode, PidMode }: Dockerode.HostConfig): unknown {
  return [NetworkMode, IpcMode, PidMode].filter((mode) => mode?.startsWith('container:'));
}

/** Go writes an empty list as null, and leaves an empty source out. */
function mountSources({ Binds, Mounts }: Dockerode.HostConfig): string[] {
  return [
    ...(Binds ?? []),
    ...(Mounts ?? []).map(({ Source, Target }) => `${Source || ''}:${Target}`),
  ].sort();
}

function hostAddresses({ ExtraHosts }: Dockerode.HostConfig): string[] {
  return ((ExtraHosts ?? []) as readonly string[]).map((entry) => entry.slice(entry.indexOf(':') + 1));
}

/** The warning for a task that gets a new container. Without a `misfit`, the node lacks the kept one. */
export function newContainerText(
  { serviceAnnotations, inherits }: TaskWithContainer,
  misfit?: string,
): string {
  const absence =
    inherits?.otherNode === undefined
      ? 'was removed'
      : `is on node ${inherits.otherNode}, which cannot run it`;
  return `the stopped container of ${serviceAnnotations.name} ${misfit ?? absence}, ${NEW_CONTAINER}`;
}
