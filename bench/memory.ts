/**
 * Memory of an idle one-node cluster, compared with Docker's.
 *
 * `npm run bench -- memory [--runs 3] [--idle-seconds 30] [--services 0,100]`. Reports VmRSS after the idle
 * time, and its anonymous part. With root and a container engine everything runs on a private host; otherwise
 * only swarmd is measured, with the process runtime. Cleans up after itself.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { Engine } from '../test/e2e/lib/engine.ts';
import { type BenchBed, canRunEngine, enginePid, openEngineBed, openPlainBed } from './lib/bed.ts';
import {
  memoryOf,
  print,
  printHeading,
  printTable,
  cpuSeconds,
  spreadOf,
  spreadText,
} from './lib/results.ts';
import { storeIdleServices } from './lib/services.ts';
import { createSwarmService, initSwarm, leaveSwarm } from './lib/swarm-mode.ts';

interface Options {
  readonly runs: number;
  readonly idleMs: number;
  readonly serviceCounts: readonly number[];
}

/** One process after its idle time; `cpu` is the share of one core it used meanwhile. */
interface Idle {
  readonly rss: number;
  readonly anonymous: number;
  readonly cpu: number;
}

type Rows = string[][];

async function idle(pids: readonly number[], idleMs: number): Promise<Idle[]> {
  const before = pids.map(cpuSeconds);
  await delay(idleMs);
  return pids.map((pid, i) => ({
    ...memoryOf(pid),
    cpu: (cpuSeconds(pid) - (before[i] ?? 0)) / (idleMs / 1_000),
  }));
}

function row(rows: Rows, name: string, samples: readonly Idle[]): void {
  const mebibytes = (key: 'rss' | 'anonymous'): string =>
    spreadText(spreadOf(samples.map((sample) => sample[key])), 'MiB', 2 ** 20);
  const cpu = spreadText(spreadOf(samples.map((sample) => sample.cpu * 100)), '%');
  rows.push([name, mebibytes('rss'), mebibytes('anonymous'), cpu]);
}

async function measureSwarmd(bed: BenchBed, rows: Rows, options: Options): Promise<void> {
  for (const services of options.serviceCounts) {
    const samples: Idle[] = [];
    const restarted: Idle[] = [];
    for (let run = 0; run < options.runs; run++) {
      const daemon = bed.daemon(`memory-${services}-${run}`);
      await daemon.start('init', ...bed.initFlags);
      await storeIdleServices(daemon, services);
      samples.push(...(await idle([daemon.pid], options.idleMs)));
      if (services > 0) {
        await daemon.stop();
        await daemon.start('daemon');
        restarted.push(...(await idle([daemon.pid], options.idleMs)));
      }
      await daemon.stop();
    }
    row(rows, `swarmd, ${services} services`, samples);
    if (restarted.length > 0) row(rows, `swarmd, ${services} services, restarted`, restarted);
  }
}

async function measureEngine(engine: Engine, rows: Rows, options: Options): Promise<void> {
  const measure = async (name: string, prepare: () => Promise<void>): Promise<void> => {
    const samples: Idle[][] = [[], []];
    for (let run = 0; run < options.runs; run++) {
      await engine.stop();
      await engine.start();
      await prepare();
      const pids = [enginePid(engine, 'dockerd'), enginePid(engine, 'containerd')];
      for (const [i, sample] of (await idle(pids, options.idleMs)).entries()) samples[i]?.push(sample);
      if (name !== '') await leaveSwarm(engine);
    }
    row(rows, `dockerd${name}`, samples[0] ?? []);
    row(rows, `  its containerd${name}`, samples[1] ?? []);
  };
  await measure('', async () => {});
  for (const services of options.serviceCounts) {
    await measure(` in Swarm mode, ${services} services`, async () => {
      await initSwarm(engine);
      for (let i = 0; i < services; i++)
        await createSwarmService(engine, { name: `idle-${i}`, image: 'idle', replicas: 0 });
    });
  }
}

async function main(options: Options): Promise<void> {
  printHeading(`memory: after ${options.idleMs / 1_000} s idle; medians (least..most)`);
  const withEngine = canRunEngine('swarmd is measured with the process runtime, and Docker is left out');
  const bed = withEngine ? await openEngineBed() : openPlainBed();
  try {
    const rows: Rows = [['', 'resident', 'of it not files', 'one core used']];
    await measureSwarmd(bed, rows, options);
    if (bed.engine !== null) await measureEngine(bed.engine, rows, options);
    printTable(rows);
    print();
  } finally {
    bed.close();
  }
}

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '3' },
    'idle-seconds': { type: 'string', default: '30' },
    services: { type: 'string', default: '0,100' },
  },
});
await main({
  runs: Number(values.runs),
  idleMs: Number(values['idle-seconds']) * 1_000,
  serviceCounts: values.services.split(',').map(Number),
});
