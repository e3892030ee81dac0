/** The services of the benchmark, and their containers as the engines report them. */
import { BUSYBOX_IMAGE, makeBusyboxImage } from '../../test/e2e/lib/images.ts';
import { POSTGRES_HOME } from '../../test/support/needs.ts';
import { makePostgresImage } from '../../test/support/postgres-image.ts';
import { waitFor } from '../../test/support/wait.ts';
import { change, type Cluster, isWhole, type Machine, WAIT } from './cluster.ts';

export const REPLICAS = 3;
const NETWORK = 'stalls';
const LABEL = 'bench.service';
const POSTGRES_IMAGE = 'swarmd-test/postgres:1';
/** The services that no trial changes. */
const STEADY = /^(web|client|db-.*)$/;

/** The client speaks just enough of PostgreSQL's protocol, so the server asks for no password. */
const START_POSTGRES = `set -e
if [ ! -e /data/pg/PG_VERSION ]; then
  mkdir -p /data/pg && chown postgres /data/pg
  su postgres -c "${POSTGRES_HOME}/bin/initdb --no-sync --no-locale --auth=trust /data/pg"
  echo 'host all all all trust' >>/data/pg/pg_hba.conf
fi
exec sh /bin/start-postgres`;

export interface Container {
  readonly id: string;
  readonly service: string;
  readonly machine: Machine;
}

export function databaseOf({ host }: Machine): string {
  return `db-${host.name}`;
}

/** The running containers of one service, or of all steady ones. */
export async function containersOn(machines: readonly Machine[], only?: string): Promise<Container[]> {
  const lists = machines.map(async (machine): Promise<Container[]> => {
    const listed = await machine.engine.callJson<{ Id: string; Labels: Record<string, string> }[]>({
      method: 'GET',
      path: '/containers/json',
    });
    return listed.map(({ Id: id, Labels: labels }) => ({ id, service: labels[LABEL] ?? '', machine }));
  });
  const all = (await Promise.all(lists)).flat();
  return all.filter(({ service }) => (only === undefined ? STEADY.test(service) : service === only));
}

/** The container's first process, which also changes with a restart in place. */
export async function pidOf({ id, machine }: Container): Promise<number> {
  const path = `/containers/${id}/json`;
  return (await machine.engine.callJson<{ State: { Pid: number } }>({ method: 'GET', path })).State.Pid;
}

/** Creates a service that may use `machines`, with as many replicas, and waits for its containers. */
export async function deploy(
  cluster: Cluster,
  name: string,
  machines: readonly Machine[],
  container: object = { Image: BUSYBOX_IMAGE },
): Promise<void> {
  const others = cluster.bed.hosts.filter((host) => !machines.some((machine) => machine.host === host));
  const constraints =
    machines.length === 1
      ? machines.map(({ host }) => `node.hostname==${host.name}`)
      : others.map((host) => `node.hostname!=${host.name}`);
  const json = {
    Name: name,
    TaskTemplate: {
      ContainerSpec: { ...container, Labels: { [LABEL]: name } },
      Placement: { Constraints: constraints },
      Networks: [{ Target: NETWORK }],
    },
    Mode: { Replicated: { Replicas: machines.length } },
  };
  await change(cluster, { method: 'POST', path: '/services/create', json });
  await waitFor(name, async () => (await containersOn(machines, name)).length >= machines.length, WAIT);
}

export async function remove(cluster: Cluster, name: string): Promise<void> {
  await change(cluster, { method: 'DELETE', path: `/services/${name}` });
  await waitFor(`${name} to go`, async () => (await containersOn(cluster.machines, name)).length === 0, WAIT);
}

/** Makes the network, and the container that the requests come from. */
export async function startWorkload(cluster: Cluster): Promise<void> {
  for (const { engine } of cluster.machines)
    await makeBusyboxImage(engine, 'echo ok >/tmp/index.html; httpd -h /tmp');
  await change(cluster, {
    method: 'POST',
    path: '/networks/create',
    json: { Name: NETWORK, Driver: 'overlay' },
  });
  await deploy(cluster, 'client', [cluster.observer]);
}

/** Gives the machine a database and exactly one replica of `web`, wherever earlier trials left the replicas. */
export async function placeTasksOn(cluster: Cluster, target: Machine): Promise<void> {
  await waitFor('all nodes', () => isWhole(cluster), WAIT);
  const database = databaseOf(target);
  if ((await containersOn([target], database)).length === 0) {
    await makePostgresImage(target.engine, POSTGRES_IMAGE);
    await deploy(cluster, database, [target], {
      Image: POSTGRES_IMAGE,
      Command: ['/bin/sh', '-c', START_POSTGRES],
      Mounts: [{ Type: 'volume', Source: database, Target: '/data' }],
    });
  }
  const machines = [...new Set([target, ...cluster.managers])].slice(0, REPLICAS);
  for (let tries = 0; tries < 5; tries++) {
    const replicas = await containersOn(cluster.machines, 'web');
    if (machines.every((machine) => replicas.filter((one) => one.machine === machine).length === 1)) return;
    if (replicas.length > 0) await remove(cluster, 'web');
    await deploy(cluster, 'web', machines);
  }
  throw new Error('the replicas of web do not spread');
}
