/**
 * swarmd's consensus beside etcd, in one run: three members of each on loopback, 256-byte values, the same load.
 *
 * `npm run bench -- raft [--parts one-client,throughput,rates,failover,restart] [--warm-up 10000]
 * [--writes 5000] [--seconds 5] [--trials 20] [--megabytes 205] [--clients 64,256] [--rates 1000,5000,10000]
 * [--only swarmd|etcd|etcd-tls]`. swarmd speaks mutual TLS; etcd is measured plain and with it. Needs
 * Debian's etcd-server and etcd-client for the comparison; without them only swarmd's results are printed.
 * Asserts nothing.
 */
import { spawnSync } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { EtcdGroup } from './etcd.ts';
import { type GroupOptions, SwarmdGroup } from './group.ts';
import { closedLoop, fixedRate, type LoadResults } from './load.ts';
import { oneClient } from './one-client.ts';
import {
  defaultTiming as slow,
  type Group,
  key,
  type Target,
  type Timing,
  until,
  VALUE_BYTES,
} from './settings.ts';

const { values: flags } = parseArgs({
  options: {
    parts: { type: 'string', default: 'one-client,throughput,rates,failover,restart' },
    'warm-up': { type: 'string', default: '10000' },
    writes: { type: 'string', default: '5000' },
    seconds: { type: 'string', default: '5' },
    trials: { type: 'string', default: '20' },
    megabytes: { type: 'string', default: '205' },
    clients: { type: 'string', default: '64,256' },
    rates: { type: 'string', default: '1000,5000,10000' },
    only: { type: 'string', default: '' },
  },
});
const seconds = Number(flags.seconds);
const trials = Number(flags.trials);
const fast: Timing = { name: '50/250 ms', tickMs: 50, electionTicks: 5 };

const CLIENT_NOTE = `The client is one Node process on the members' cores. "client CPU" is in percent of one core.
`;

/** What is compared. */
interface System {
  readonly name: string;
  readonly firstPort: number;
  start(options: GroupOptions): Promise<Group>;
}

const systems: readonly System[] = [
  { name: 'swarmd', firstPort: 24_100, start: (options) => SwarmdGroup.start(options) },
  { name: 'etcd', firstPort: 25_100, start: (options) => EtcdGroup.start(options, false) },
  { name: 'etcd-tls', firstPort: 25_400, start: (options) => EtcdGroup.start(options, true) },
];

function print(cells: readonly (string | number)[]): void {
  console.log(
    `| ${cells.map((cell) => (typeof cell === 'number' ? cell.toFixed(cell >= 100 ? 0 : 2) : cell)).join(' | ')} |`,
  );
}

function printHead(columns: readonly string[]): void {
  print(columns);
  print(columns.map(() => '---'));
}

function printLoad(name: string, what: string, results: LoadResults): void {
  const { perSecond, p50Ms, p99Ms, errors, clientCpuPercent } = results;
  print([name, what, perSecond, p50Ms, p99Ms, String(errors), `${clientCpuPercent.toFixed(0)} %`]);
}

function printTimes(name: string, what: string, times: number[]): void {
  times.sort((a, b) => a - b);
  const [least, middle, most] = [times[0], times[times.length >> 1], times.at(-1)].map((ms) =>
    ms?.toFixed(0),
  );
  print([name, what, `min ${least}`, `median ${middle}`, `max ${most}`, `${times.length} trials`]);
}

/** Runs `work` on a fresh cluster. */
async function withGroup(
  system: System,
  directory: string,
  timing: Timing,
  work: (group: Group) => Promise<void>,
): Promise<void> {
  const at = await mkdtemp(join(directory, 'group-'));
  const group = await system.start({ ...timing, directory: at, firstPort: system.firstPort });
  try {
    await work(group);
  } finally {
    await group.stop();
    await rm(at, { recursive: true, force: true });
  }
}

/** Starts a cluster of each system, then measures them side by side. */
async function compareOneClient(
  chosen: readonly System[],
  directory: string,
  groups: readonly Group[] = [],
): Promise<void> {
  const next = chosen[groups.length];
  if (next !== undefined)
    return withGroup(next, directory, slow, (group) =>
      compareOneClient(chosen, directory, [...groups, group]),
    );
  const costs = await oneClient(groups, { warmUp: Number(flags['warm-up']), writes: Number(flags.writes) });
  printHead([
    'a write of one client',
    'p50 ms',
    'mean ms',
    "members' CPU µs",
    'context switches',
    'client CPU',
  ]);
  for (const [nth, { p50Ms, meanMs, cpuUs, switches, clientCpuUs }] of costs.entries()) {
    const client = `${clientCpuUs.toFixed(0)} µs, ${(clientCpuUs / meanMs / 10).toFixed(0)} %`;
    print([chosen[nth]?.name ?? '', p50Ms, meanMs, cpuUs, switches, client]);
  }
  console.log();
}

async function throughput(name: string, target: Target): Promise<void> {
  for (const clients of flags.clients.split(',').map(Number)) {
    printLoad(name, `put, ${clients} clients`, await closedLoop(clients, seconds, (n) => target.put(key(n))));
  }
  printLoad(name, 'get, 64 clients', await closedLoop(64, seconds, (n) => target.get(key(n))));
}

async function rates(name: string, target: Target): Promise<void> {
  for (const rate of flags.rates.split(',').map(Number)) {
    printLoad(name, `put, ${rate}/s asked`, await fixedRate(rate, seconds, (n) => target.put(key(n))));
  }
}

/** Milliseconds between write attempts, each of which may wait long for its response. */
const ATTEMPT_EVERY_MS = 2;

/** Milliseconds from `begin` until the first of the repeated write attempts is acknowledged. */
async function firstWrite(targets: readonly Target[], begin: number): Promise<number> {
  let elapsed: number | null = null;
  const attempts: Promise<void>[] = [];
  for (const deadline = begin + 60_000; elapsed === null;) {
    if (performance.now() > deadline) throw new Error('no write for a minute');
    for (const target of targets) {
      const noteFirst = (): void => void (elapsed ??= performance.now() - begin);
      attempts.push(target.put('failover').then(noteFirst, () => {}));
    }
    await new Promise((resolve) => setTimeout(resolve, ATTEMPT_EVERY_MS));
  }
  await Promise.all(attempts);
  return elapsed;
}

/** Milliseconds from the signal to the first write that any of the others acknowledged. */
async function failover(group: Group, signal: 'SIGKILL' | 'SIGTERM'): Promise<number> {
  const leader = await group.leader();
  await until('everybody up to date', async () => {
    const all = await Promise.all([0, 1, 2].map((member) => group.hasAll(member)));
    return all.every(Boolean);
  });
  const others = [0, 1, 2].filter((member) => member !== leader);
  const targets = await Promise.all(others.map((member) => group.target(member, 1)));
  const begin = performance.now();
  const killing = group.kill(leader, signal);
  const elapsed = await firstWrite(targets, begin);
  await killing;
  for (const target of targets) await target.close();
  await group.start(leader);
  return elapsed;
}

async function failovers(system: System, directory: string, timing: Timing): Promise<void> {
  await withGroup(system, directory, timing, async (group) => {
    for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
      const times: number[] = [];
      for (let trial = 0; trial < trials; trial++) times.push(await failover(group, signal));
      printTimes(system.name, `${signal} of the leader to a write, ${timing.name}, ms`, times);
    }
  });
}

/** Measures how long a follower takes to catch up: after a kill, and as a new member with an empty directory. */
async function restart(system: System, directory: string): Promise<void> {
  await withGroup(system, directory, slow, async (group) => {
    const leader = await group.leader();
    const target = await group.target(leader, 4);
    const count = Math.round((Number(flags.megabytes) * 1e6) / VALUE_BYTES);
    let next = 0;
    const fill = async (): Promise<void> => {
      while (next < count) await target.put(`key-${next++}`);
    };
    await Promise.all(Array.from({ length: 256 }, fill));
    await target.close();
    const member = (leader + 1) % 3;
    for (const [what, again] of [
      ['restart', () => group.start(member)],
      ['wiped and joined again', () => group.replace(member)],
    ] as const) {
      const times: number[] = [];
      for (let trial = 0; trial < 3; trial++) {
        await group.kill(member, 'SIGKILL');
        const begin = performance.now();
        await again();
        await until(`${what}: up to date`, () => group.hasAll(member));
        times.push(performance.now() - begin);
      }
      printTimes(system.name, `${what} with ${flags.megabytes} MB, ms`, times);
    }
  });
}

async function measure(system: System, directory: string, parts: ReadonlySet<string>): Promise<void> {
  if (parts.has('throughput') || parts.has('rates')) {
    await withGroup(system, directory, slow, async (group) => {
      const target = await group.target(await group.leader(), 4);
      if (parts.has('throughput')) await throughput(system.name, target);
      if (parts.has('rates')) await rates(system.name, target);
      await target.close();
    });
  }
  if (parts.has('failover')) for (const timing of [slow, fast]) await failovers(system, directory, timing);
  if (parts.has('restart')) await restart(system, directory);
}

const directory = await mkdtemp(join(tmpdir(), 'swarmd-bench-raft-'));
try {
  const parts = new Set(flags.parts.split(','));
  const hasEtcd = ['etcd', 'etcdctl'].every((name) => spawnSync(name, ['--help']).error === undefined);
  if (!hasEtcd) console.log('etcd is not here (apt-get install etcd-server etcd-client): no comparison');
  console.log(CLIENT_NOTE);
  const chosen = systems.filter(
    ({ name }) => (flags.only === '' || flags.only === name) && (name === 'swarmd' || hasEtcd),
  );
  if (parts.delete('one-client')) await compareOneClient(chosen, directory);
  if (parts.size > 0) printHead(['who', 'what', 'requests/s', 'p50 ms', 'p99 ms', 'errors', 'client CPU']);
  for (const system of chosen) await measure(system, directory, parts);
} finally {
  await rm(directory, { recursive: true, force: true });
}
