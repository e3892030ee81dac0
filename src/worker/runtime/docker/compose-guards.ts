/**
 * Keeps Docker Compose from starting a stack whose data this node's tasks write (ADR 171). A guard takes a name
 * on the engine that Compose needs: that of a network, or else that of a container.
 */
import type Dockerode from 'dockerode';
import { STACK_LABEL, type Task } from '../../../model/objects.ts';
import { BRIDGE_LABEL, composeName, GUARD_LABEL } from '../../../model/stack/compose-names.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { hasEnded } from '../../../model/task-state.ts';
import { writtenData } from '../../../model/volumes/written-data.ts';
import { isKubernetesPod } from '../../../model/network/reach.ts';
import type { DockerEngine } from './engine.ts';
import { ANONYMOUS, COMPOSE_PROJECT } from './volumes.ts';

/** Compose quotes this label when it refuses the network. */
const NETWORK_KEY_LABEL = 'com.docker.compose.network';
const EXPLANATION = 'swarmd runs this project; use swarmd up, or first run swarmd down';

export interface Guards {
  /** The project of each network's name. */
  readonly networks: ReadonlyMap<string, string>;
  /** For each container's name, the id of the task's container, whose image it gets. */
  readonly containers: ReadonlyMap<string, string>;
}

export const NO_GUARDS: Guards = { networks: new Map(), containers: new Map() };

/** A network stops `run` too, and outlasts a prune. It cannot stop a service with `network_mode`. */
export function guardsFor(tasks: readonly Task[], networkName: (id: string) => string | undefined): Guards {
  const [networks, containers] = [new Map<string, string>(), new Map<string, string>()];
  for (const task of tasks) {
    const { spec, serviceAnnotations, desiredState } = task;
    const project = serviceAnnotations.labels[STACK_LABEL];
    if (project === undefined || isOneOff(serviceAnnotations) || spec.runtime !== 'docker') continue;
    if (writtenData(spec).size === 0 || (desiredState === 'remove' && hasEnded(task))) continue;
    const names = spec.networks.map(({ target }) => networkName(target));
    // A network with a name of its own may serve other projects of Compose too.
    const own = names.flatMap((name) => (name?.startsWith(`${project}_`) ? name : []));
    for (const name of [`${project}_default`, ...own]) networks.set(name, project);
    if (isKubernetesPod(spec)) continue;
    const { containerId } = task.status.container ?? {};
    const needsNoNetwork = own.length === 0 || BRIDGE_LABEL in serviceAnnotations.labels;
    if (needsNoNetwork && containerId && !hasEnded(task)) containers.set(composeName(task), containerId);
  }
  return { networks, containers };
}

/**
 * Makes the engine have exactly these guards of `owner`. One that cannot be created does not hold up the others.
 * They are not lasting if a prune could remove one, or if another network has the name of one.
 */
export async function applyGuards(
  engine: DockerEngine,
  owner: string,
  wanted: Guards,
  signal: AbortSignal,
): Promise<{ readonly areLasting: boolean }> {
  const failures: unknown[] = [];
  const call = <T>(what: string, work: (docker: Dockerode) => Promise<T>): Promise<T> =>
    engine.call(`${what} against Compose`, signal, () => work(engine.changes));
  const create = (work: (docker: Dockerode) => Promise<unknown>): Promise<unknown> =>
    call('create a guard', work).catch((error: unknown) => failures.push(error));
  const Labels = { [GUARD_LABEL]: owner };
  const networks = await call('list the guards', (docker) => docker.listNetworks());
  const isLeftByCompose = ({ Name, Labels: labels }: Dockerode.NetworkInspectInfo): boolean =>
    wanted.networks.has(Name) && labels?.[COMPOSE_PROJECT] === wanted.networks.get(Name);
  const taken = new Set<string>();
  for (const network of networks) {
    const isObsolete = network.Labels?.[GUARD_LABEL] === owner && !wanted.networks.has(network.Name);
    const remove = (): Promise<unknown> =>
      call('remove a guard', (docker) => docker.getNetwork(network.Id).remove());
    if (isObsolete) await remove();
    // Compose's stopped containers could start again on its network. The engine keeps one that is in use.
    else if (!isLeftByCompose(network) || (await remove().catch(() => null)) === null)
      taken.add(network.Name);
  }
  for (const Name of new Set(wanted.networks.keys()).difference(taken)) {
    const options = {
      Name,
      ConfigOnly: true,
      CheckDuplicate: true,
      Labels: { ...Labels, [NETWORK_KEY_LABEL]: EXPLANATION },
    };
    await create((docker) => docker.createNetwork(options));
  }
  const filters = JSON.stringify({ label: [`${GUARD_LABEL}=${owner}`] });
  const missing = new Map(wanted.containers);
  for (const { Id, Names } of await call('list the guards', (docker) =>
    docker.listContainers({ all: true, filters }),
  ))
    if (!missing.delete(Names[0]?.slice(1) ?? ''))
      await call('remove a guard', (docker) => docker.getContainer(Id).remove({ v: true }));
  for (const [name, like] of missing)
    await create(async (docker) => {
      const { Image } = await docker.getContainer(like).inspect();
      await removeLeftover(docker, name);
      await docker.createContainer({
        name,
        Image,
        Entrypoint: [EXPLANATION],
        Labels,
        HostConfig: { NetworkMode: 'none' },
      });
    });
  if (failures.length > 0) throw failures[0];
  const isBorrowed = ({ Name, Labels: labels }: Dockerode.NetworkInspectInfo): boolean =>
    wanted.networks.has(Name) && taken.has(Name) && labels?.[GUARD_LABEL] !== owner;
  return { areLasting: wanted.containers.size === 0 && !networks.some(isBorrowed) };
}

/**
 * After `docker compose stop`, Compose would start its own container again, which needs no guarded network.
 * A container with anonymous volumes stays, because only it tells whose they are.
 */
async function removeLeftover(docker: Dockerode, name: string): Promise<void> {
  const container = docker.getContainer(name);
  const found = await container.inspect().catch(() => null);
  if (found === null || found.State.Running || found.Config.Labels[COMPOSE_PROJECT] === undefined) return;
  if (!found.Mounts.some(({ Name = '' }) => ANONYMOUS.test(Name))) await container.remove();
}
