/**
 * A thousand services with a request each, at three managers: the same requests of Docker's API to swarmd and to Docker's own
 * Swarm mode, one after the other on this machine. There are no workers and the managers take no tasks, so the clock stops
 * when the tasks of the last service say that they have no node. Services without tasks show what the requests alone cost.
 *
 * `node bench/requests.ts [--services 1000] [--runs 3] [--at-once 32]`. Every run has a new cluster. Swarm mode needs root and
 * engines that it can start. Nothing is asserted.
 */
import { parseArgs } from 'node:util';
import { Engine } from '../test/e2e/lib/engine.ts';
import { makeTestBed } from '../test/e2e/lib/hosts.ts';
import { waitFor } from '../test/support/wait.ts';
import { canRunEngine } from './lib/bed.ts';
import { print, printHeading, spreadOf, spreadText } from './lib/figures.ts';
import { startManagers } from './lib/fleet.ts';
import { EngineCalls, forEachAtOnce } from './lib/raw-engine.ts';
import { initSwarm } from './lib/swarm-mode.ts';

const { values } = parseArgs({
  options: {
    services: { type: 'string', default: '1000' },
    runs: { type: 'string', default: '3' },
    'at-once': { type: 'string', default: '32' },
  },
});
const atOnce = Number(values['at-once']);

/** Three managers; the socket is the leader's. */
interface Managers {
  readonly socketPath: string;
  remove(): void;
}

async function startSwarmd(): Promise<Managers> {
  const { cluster, leader } = await startManagers();
  return { socketPath: leader.socketPath, remove: () => cluster.remove() };
}

async function startSwarmMode(): Promise<Managers> {
  const bed = await makeTestBed({ hosts: 3 });
  const engines = bed.hosts.map((host) => new Engine(host));
  await Promise.all(engines.map((engine) => engine.start()));
  const [leader, ...others] = engines as [Engine, ...Engine[]];
  await initSwarm(leader);
  const swarm = await leader.callJson<{ JoinTokens: { Manager: string } }>({ method: 'GET', path: '/swarm' });
  const json = {
    ListenAddr: '0.0.0.0:2377',
    RemoteAddrs: [leader.host.address],
    JoinToken: swarm.JoinTokens.Manager,
  };
  for (const engine of others) await engine.call({ method: 'POST', path: '/swarm/join', json });
  return { socketPath: leader.socketPath, remove: () => bed.remove() };
}

/** Seconds from the first request until the last service's tasks have been to the scheduler. */
async function create(managers: Managers, replicas: number): Promise<number> {
  const calls = new EngineCalls(managers, atOnce);
  const names = Array.from({ length: Number(values.services) }, (_, index) => `r${replicas}-${index}`);
  const template = { ContainerSpec: { Image: 'web:1' }, Placement: { Constraints: ['node.role==worker'] } };
  const startedMs = performance.now();
  await forEachAtOnce(names, atOnce, async (name) => {
    await calls.call('POST', '/services/create', {
      Name: name,
      TaskTemplate: template,
      Mode: { Replicated: { Replicas: replicas } },
    });
  });
  const path = `/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [names.at(-1)] }))}`;
  const areExplained = async (): Promise<boolean> => {
    const tasks = JSON.parse(await calls.call('GET', path)) as { Status: { Err?: string } }[];
    return tasks.filter(({ Status }) => Status.Err?.startsWith('no suitable node')).length === replicas;
  };
  await waitFor('the tasks of the last service', areExplained, { timeoutMs: 180_000, everyMs: 50 });
  calls.close();
  return (performance.now() - startedMs) / 1_000;
}

async function measure(name: string, start: () => Promise<Managers>): Promise<void> {
  const without: number[] = [];
  const withTen: number[] = [];
  for (let run = 0; run < Number(values.runs); run++) {
    const managers = await start();
    without.push(await create(managers, 0));
    withTen.push(await create(managers, 10));
    managers.remove();
  }
  print(
    `${name}: without tasks ${spreadText(spreadOf(without), 's')}; with ten each ${spreadText(spreadOf(withTen), 's')}`,
  );
}

printHeading(`requests: ${values.services} services, ${atOnce} requests at once, 3 managers`);
await measure('swarmd', startSwarmd);
if (canRunEngine('Swarm mode is left out')) await measure('Swarm mode', startSwarmMode);
