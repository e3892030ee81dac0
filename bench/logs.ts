/**
 * Lines per second that `swarmd service logs -f` sustains over many tasks.
 *
 * `npm run bench -- logs [--tasks 20] [--rate 50000] [--seconds 10]`. One daemon with process tasks. They
 * first write at the given total rate while their output is followed; the benchmark prints the lines
 * received, the lag of the last one, and the CPU use of daemon and reader. It then reads the same output from
 * the start at full speed. Needs only Node.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connectApi } from '../src/http/client.ts';
import { defaultContainerSpec, defaultServiceSpec, defaultTaskSpec } from '../src/model/defaults.ts';
import type { ServiceSpec } from '../src/model/spec.ts';
import type { Daemon } from '../test/e2e/lib/daemon.ts';
import { openPlainBed } from './lib/bed.ts';
import { print, printHeading, printTable, cpuSeconds } from './lib/results.ts';

interface Options {
  readonly tasks: number;
  readonly rate: number;
  readonly seconds: number;
}

/** Bursts of output per second and task. */
const BURSTS = 10;

/** A service whose tasks wait for a file, then print numbered lines at their share of the rate. */
function chattyService({ tasks, rate, seconds }: Options, go: string): ServiceSpec {
  const perBurst = Math.round(rate / tasks / BURSTS);
  const text = 'a line of output as long as most of them are, with some words and a number';
  const script = [
    `while [ ! -e ${go} ]; do sleep 0.1; done`,
    'i=0',
    `while [ $i -lt ${seconds * BURSTS} ]; do`,
    `  seq -f "${text} %.0f" $((i * ${perBurst} + 1)) $(((i + 1) * ${perBurst}))`,
    '  i=$((i + 1))',
    `  sleep ${1 / BURSTS}`,
    'done',
    'echo done',
    'sleep 600',
  ].join('\n');
  const container = { ...defaultContainerSpec, command: ['sh', '-c', script], stopGraceMs: 100 };
  return {
    ...defaultServiceSpec,
    name: 'chatty',
    mode: { kind: 'replicated', replicas: tasks },
    task: { ...defaultTaskSpec, runtime: 'process', container },
  };
}

interface Reading {
  readonly lines: number;
  readonly seconds: number;
  /** Between the last line written and the last one read, milliseconds. */
  readonly lateMs: number;
}

/** Reads until every task has printed its last line. */
async function read(daemon: Daemon, options: Options, follow: boolean): Promise<Reading> {
  const api = connectApi(`unix://${daemon.socketPath}`);
  const params = { ref: 'chatty', follow, tail: null, sinceMs: null };
  let lines = 0;
  let done = 0;
  let firstMs = 0;
  let lastWrittenMs = 0;
  for await (const batch of api.serviceLogs(params, { signal: AbortSignal.timeout(300_000) })) {
    if (batch.kind === 'notice') throw new Error(batch.message);
    if (lines === 0) firstMs = Date.now();
    lines += batch.records.length;
    const last = batch.records.at(-1);
    if (last?.line !== 'done') continue;
    done += 1;
    lastWrittenMs = Math.max(lastWrittenMs, last.atMs);
    if (done === options.tasks) break;
  }
  api.close();
  const nowMs = Date.now();
  return { lines, seconds: (nowMs - firstMs) / 1_000, lateMs: nowMs - lastWrittenMs };
}

const { values } = parseArgs({
  options: {
    tasks: { type: 'string', default: '20' },
    rate: { type: 'string', default: '50000' },
    seconds: { type: 'string', default: '10' },
  },
});
const options: Options = {
  tasks: Number(values.tasks),
  rate: Number(values.rate),
  seconds: Number(values.seconds),
};
const bed = openPlainBed();
try {
  printHeading(`${options.tasks} tasks, ${options.rate} lines a second together, ${options.seconds} s`);
  const daemon = bed.daemon('logs');
  await daemon.start('init', ...bed.initFlags);
  const go = `${bed.place.directory}/go`;
  await daemon.call('service.create', { spec: chattyService(options, go) });
  await daemon.waitForRunning('chatty', options.tasks, 60_000);
  const following = read(daemon, options, true);
  await delay(1_000);
  const before = [cpuSeconds(daemon.pid), process.cpuUsage()] as const;
  await bed.place.exec(['touch', go]);
  const followed = await following;
  const daemonSeconds = cpuSeconds(daemon.pid) - before[0];
  const own = process.cpuUsage(before[1]);
  const share = (seconds: number): string => `${((seconds / followed.seconds) * 100).toFixed(0)} %`;
  const again = await read(daemon, options, false);
  const expected =
    options.tasks * (options.seconds * BURSTS * Math.round(options.rate / options.tasks / BURSTS) + 1);
  const perSecond = ({ lines, seconds }: Reading): string => Math.round(lines / seconds).toLocaleString('en');
  printTable([
    ['', 'lines', 'lines/s', 'last one late by'],
    ['followed', String(followed.lines), perSecond(followed), `${Math.round(followed.lateMs)} ms`],
    ['read again', String(again.lines), perSecond(again), ''],
  ]);
  print(
    `written: ${expected} lines. Of one core: daemon ${share(daemonSeconds)}, reader ${share((own.user + own.system) / 1e6)}`,
  );
  if (followed.lines !== expected) throw new Error(`${expected - followed.lines} lines are missing`);
} finally {
  bed.close();
}
