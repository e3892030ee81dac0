/**
 * The time from a freed resource to its offer, and the allocator's cost when every offer is declined.
 *
 * `npm run bench -- offers [--frameworks 20] [--nodes 20] [--runs 50] [--allocator-nodes 10000]`. Needs only
 * Node. The delay is measured with the cluster of lib/fleet.ts and real subscriptions. A framework's task
 * takes a whole node and is killed. Its resources are free with the log entry that records its end, whose
 * time the history gives. The time from the kill also includes the worker's report, which is delayed by up to
 * 100 ms.
 */
import { EventEmitter, once } from 'node:events';
import { parseArgs } from 'node:util';
import { Framework, isTerminal, type Offer } from '../src/client/index.ts';
import {
  OfferAllocator,
  REFUSE_DEFAULT_MS,
} from '../src/manager/controllers/frameworks/allocation/allocator.ts';
import { startManagers, startWorkers } from './lib/fleet.ts';
import { print, printHeading, spreadOf, spreadText } from './lib/results.ts';

const { values } = parseArgs({
  options: {
    frameworks: { type: 'string', default: '20' },
    nodes: { type: 'string', default: '20' },
    'allocator-nodes': { type: 'string', default: '10000' },
    runs: { type: 'string', default: '50' },
  },
});
const names = Array.from({ length: Number(values.frameworks) }, (_, i) => `f${i}`);
const nodes = Number(values.nodes);
const allocatorNodes = Number(values['allocator-nodes']);

/** Frameworks fill each offer with one task, so the only offers are of resources that were just freed. */
async function measureDelay(): Promise<void> {
  const { cluster, leader } = await startManagers();
  await startWorkers(leader, nodes, { pretends: true });
  const news = new EventEmitter();
  const running: { framework: Framework; name: string }[] = [];
  let subscribed = 0;
  let launched = 0;
  const fill = (framework: Framework, { id, resources }: Offer): Promise<boolean> => {
    const { nanoCpus, memoryBytes } = resources;
    const task = { container: { image: 'app' }, resources: { reservations: { nanoCpus, memoryBytes } } };
    return framework.accept([id], [{ name: `t${launched++}`, task }]);
  };
  const serve = async (framework: Framework): Promise<void> => {
    for await (const event of framework.events()) {
      if (event.kind === 'subscribed') subscribed++;
      if (event.kind === 'offers') {
        news.emit('offer', Date.now());
        for (const offer of event.offers) await fill(framework, offer);
      }
      if (event.kind === 'status') {
        const { name, state, message, uuid } = event.status;
        if (isTerminal(state) && state !== 'killed') throw new Error(`${name} is ${state}: ${message}`);
        if (uuid !== undefined) await framework.acknowledge(uuid);
        if (state === 'running') running.push({ framework, name });
      }
      if (subscribed === names.length && running.length === nodes) news.emit('full');
    }
  };
  const hosts = [`unix://${leader.socketPath}`];
  for (const name of names) void serve(new Framework({ name, hosts }));
  const next = (event: string): Promise<unknown[]> =>
    once(news, event, { signal: AbortSignal.timeout(60_000) });
  await next('full');
  const sinceKill: number[] = [];
  const sinceEnd: number[] = [];
  for (let run = 0; run < Number(values.runs); run++) {
    const victim = running.shift();
    const startedMs = Date.now();
    const [[offeredMs]] = await Promise.all([
      next('offer'),
      next('full'),
      victim?.framework.kill(victim.name),
    ]);
    const filter = { kinds: ['task'], actions: ['stopped'], sinceMs: startedMs, waitMs: 5_000 };
    const [stopped] = (await leader.call('event.list', filter)).events;
    if (stopped === undefined) throw new Error('the end of the task was not recorded');
    sinceKill.push(Number(offeredMs) - startedMs);
    sinceEnd.push(Number(offeredMs) - stopped.atMs);
  }
  print(`3 managers and ${nodes} workers, until a framework reads the offer:`);
  print(`  from the leader's proposal of the task's end: ${spreadText(spreadOf(sinceEnd), 'ms')}`);
  print(`  from the kill: ${spreadText(spreadOf(sinceKill), 'ms')}`);
  cluster.remove();
}

function cpuMs(work: () => void): number {
  const before = process.threadCpuUsage();
  work();
  const { user, system } = process.threadCpuUsage(before);
  return (user + system) / 1_000;
}

function measureAllocator(): void {
  const allocator = new OfferAllocator({ idPrefix: 'bench' });
  const total = { nanoCpus: 8e9, memoryBytes: 2 ** 35, generic: {} };
  for (let i = 0; i < allocatorNodes; i++) allocator.setNode(`n${i}`, total, { ...total, nanoCpus: 4e9 });
  for (const name of names) allocator.setFramework(name, { roles: ['*'], connected: true });
  let made = 0;
  const declineAll = (now: number): void => {
    while (allocator.nextRunAt(now) === now) {
      const { offers } = allocator.allocate(now);
      made += offers.length;
      for (const { frameworkId, id } of offers) allocator.decline(frameworkId, [id], now);
    }
  };
  declineAll(0);
  made = 0;
  const roundMs = cpuMs(() => declineAll(REFUSE_DEFAULT_MS));
  print(`the allocator alone, ${allocatorNodes.toLocaleString('en')} nodes, CPU time:`);
  print(`  one offer and its decline: ${((roundMs * 1_000) / made).toFixed(1)} µs (${made} in a round)`);
  const freedMs = cpuMs(() => {
    for (let i = 0; i < allocatorNodes; i++) {
      allocator.setNode(`n${i}`, total, total);
      if (allocator.allocate(REFUSE_DEFAULT_MS).offers.length !== 1) throw new Error('no offer was made');
    }
  });
  print(`  from a freed resource to its offer: ${((freedMs * 1_000) / allocatorNodes).toFixed(1)} µs`);
}

printHeading(`offers: ${names.length} frameworks`);
measureAllocator();
await measureDelay();
process.exit(0);
