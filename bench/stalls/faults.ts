/** What happens to a machine. Its link goes silent at the switch, so neither end sees a reset or loses carrier. */
import { setTimeout as sleep } from 'node:timers/promises';
import { signalHost } from '../../test/e2e/lib/cleanup.ts';
import type { Cluster, Machine } from './cluster.ts';

const PORT_STATES = { silent: '0', forwarding: '3' } as const;

async function setLink({ bed }: Cluster, { host }: Machine, state: keyof typeof PORT_STATES): Promise<void> {
  await bed.router.run(['bridge', 'link', 'set', 'dev', `port-${host.name}`, 'state', PORT_STATES[state]]);
}

async function networkOf({ host }: Machine): Promise<string> {
  return (await host.run(['readlink', '/proc/self/ns/net'])).trim();
}

export async function cut(cluster: Cluster, machine: Machine, ms: number): Promise<void> {
  await setLink(cluster, machine, 'silent');
  await sleep(ms);
  await setLink(cluster, machine, 'forwarding');
}

/** Stops the daemon, the engine and the containers. The link is cut too, or the kernel would answer for them. */
export async function freeze(cluster: Cluster, machine: Machine, ms: number): Promise<void> {
  const network = await networkOf(machine);
  signalHost(network, machine.host.directory, 'SIGSTOP');
  await cut(cluster, machine, ms);
  signalHost(network, machine.host.directory, 'SIGCONT');
}

export async function kill(cluster: Cluster, machine: Machine): Promise<void> {
  const network = await networkOf(machine);
  await setLink(cluster, machine, 'silent');
  signalHost(network, machine.host.directory, 'SIGKILL');
}
