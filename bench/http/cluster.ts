/** A cluster without engines, whose nodes are network namespaces and whose tasks are processes. */
import { join } from 'node:path';
import { Daemon } from '../../test/e2e/lib/daemon.ts';
import { type Host, makeTestBed, type TestBed } from '../../test/e2e/lib/hosts.ts';
import { swarmdCommand } from '../../test/support/swarmd-command.ts';
import { waitFor } from '../../test/support/wait.ts';
import { projectRoot } from '../../tools/imports/check.ts';

export const HOST = 'shop.example.test';

export interface HttpCluster {
  readonly bed: TestBed;
  /** The first node, which is the only manager. */
  readonly host: Host;
  readonly manager: Daemon;
  readonly daemons: readonly Daemon[];
}

/** Runs `work` on a new cluster, and removes the cluster. */
export async function withCluster(
  nodes: number,
  work: (cluster: HttpCluster) => Promise<void>,
  command = swarmdCommand,
): Promise<void> {
  const bed = await makeTestBed({ hosts: nodes });
  const daemons = bed.hosts.map((host) => Object.assign(new Daemon(host, 'node'), { command }));
  const [host, manager] = [bed.hosts[0] as Host, daemons[0] as Daemon];
  const flagsOf = ({ address }: Host): string[] => ['--advertise-addr', address, '--engine-host', 'none'];
  try {
    await manager.start('init', ...flagsOf(host));
    const { worker } = await manager.call('cluster.tokens', { rotate: null });
    for (const [index, other] of bed.hosts.entries()) {
      if (other !== host)
        await daemons[index]?.start('join', '--token', worker, ...flagsOf(other), `${host.address}:2377`);
    }
    await work({ bed, host, manager, daemons });
  } finally {
    for (const daemon of daemons) daemon.destroy();
    bed.remove();
  }
}

/** Waits until the first node serves `url`, whose host is {@link HOST}. */
export async function waitForRoute({ host }: HttpCluster, url: string): Promise<void> {
  const args = ['--insecure', '--connect-to', `${HOST}::${host.address}:`];
  await waitFor(url, async () => (await host.fetch(url, { args })).status === 200, { timeoutMs: 60_000 });
}

/** Creates the service `web`, an application without a graceful shutdown, and waits until its route works. */
export async function createApplication(cluster: HttpCluster, replicas: number): Promise<void> {
  const server = join(projectRoot, 'test/e2e/routes/abrupt-server.ts');
  const flags = ['--name', 'web', '--replicas', String(replicas), '--route', `http://${HOST}=80`];
  const settings = ['--runtime', 'process', '--env', 'VERSION=0', '--update-monitor', '100ms'];
  await cluster.manager.run('service', 'create', ...flags, ...settings, '--', process.execPath, server);
  await waitForRoute(cluster, `http://${HOST}/`);
}
