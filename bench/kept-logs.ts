/**
 * What kept logs cost: a search beside `zstd -dc | grep`, and an update that saves logs beside the last release.
 *
 * `npm run bench -- kept-logs [search] [update] [--search-mb 1000] [--log-mb 30] [--runs 5] [--sources]`.
 * It builds the executables first; with `--sources` it runs the sources, whose commands start more slowly.
 * The update keeps no ended task, so each old container is removed while the next one starts.
 */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { TaskId } from '../src/model/ids.ts';
import type { LogRecord } from '../src/model/task-io.ts';
import { LogWriter } from '../src/worker/logs/file.ts';
import type { Daemon } from '../test/e2e/lib/daemon.ts';
import { BUSYBOX_IMAGE } from '../test/e2e/lib/images.ts';
import { execChecked } from '../test/e2e/lib/processes.ts';
import { commandOf, type Release, releases, releaseTree } from '../test/support/release.ts';
import { swarmdCommand } from '../test/support/swarmd-command.ts';
import { waitFor } from '../test/support/wait.ts';
import { buildExecutable, canRunEngine, openEngineBed, openPlainBed } from './lib/bed.ts';
import { initReady } from './lib/footprint.ts';
import {
  cpuSeconds,
  mebibytes,
  memoryOf,
  msText,
  print,
  printHeading,
  printTable,
  ratioText,
  type Spread,
  spreadOf,
} from './lib/results.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    'search-mb': { type: 'string', default: '1000' },
    'log-mb': { type: 'string', default: '30' },
    runs: { type: 'string', default: '5' },
    sources: { type: 'boolean', default: false },
  },
});
const [searchBytes, logBytes] = [Number(values['search-mb']) * 1e6, Number(values['log-mb']) * 1e6];
const runs = Number(values.runs);
const WANTED = 'payment failed';
const REPLICAS = 2;

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}

/** A line of an access log. One in 100,000 is the wanted one. */
function recordAt(number: number, startMs: number): LogRecord {
  const noise = Math.imul(number, 2_654_435_761) >>> 0;
  const outcome = number % 100_000 === 0 ? WANTED : `200 ${noise % 9_000} bytes`;
  const line = `10.0.${noise % 251}.${noise % 241} GET /api/orders/${noise % 100_000} ${outcome} in ${noise % 300} ms request=${noise.toString(16)} "Mozilla/5.0 (X11; Linux x86_64)"`;
  return { stream: 'stdout', atMs: startMs + number / 8, line };
}

/** Writes the logs of one release after another. Returns the number of wanted lines. */
async function writeKeptLogs(directory: string): Promise<number> {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const startMs = Date.now() - 86_400_000;
  let [number, bytes] = [0, 0];
  for (let release = 1; bytes < searchBytes; release++) {
    const taskId = String(release).padStart(25, 'a') as TaskId;
    const owner = { serviceId: 'web', serviceName: 'web', stack: '' };
    const source = { ...owner, taskId, containerId: taskId, slot: 1, createdAt: startMs, secretIds: [] };
    await using file = await open(join(directory, `${taskId}.zst`), 'w');
    const writer = new LogWriter(file, { source, container: '', savedAt: Date.now() });
    while (bytes < Math.min(searchBytes, release * logBytes)) {
      const records = Array.from({ length: 1_000 }, () => recordAt(number++, startMs));
      bytes += records.reduce((sum, { line }) => sum + line.length + 1, 0);
      await writer.add(records);
    }
    await writer.finish();
  }
  return Math.ceil(number / 100_000);
}

/** The daemon's most memory and its slowest answer while `work` runs. Heartbeats wait for the same thread. */
async function watched(daemon: Daemon, work: Promise<unknown>): Promise<{ rss: number; slowestMs: number }> {
  const worst = { rss: 0, slowestMs: 0 };
  const ended = work.then(() => true);
  while (!(await Promise.race([ended, delay(20, false)]))) {
    worst.slowestMs = Math.max(worst.slowestMs, await timed(() => daemon.call('info', {})));
    worst.rss = Math.max(worst.rss, memoryOf(daemon.pid).rss);
  }
  return worst;
}

async function measureSearch(command: readonly string[]): Promise<void> {
  printHeading(`a search of ${searchBytes / 1e6} MB of kept logs`);
  const bed = openPlainBed();
  try {
    const daemon = bed.daemon('search');
    daemon.command = command;
    await initReady(bed, daemon);
    await daemon.stop();
    const directory = join(daemon.dataDir, 'kept-logs');
    const expected = await writeKeptLogs(directory);
    await daemon.start('daemon');
    const check = (output: string): void => {
      const found = output.split('\n').filter((line) => line.includes(WANTED)).length;
      if (found !== expected) throw new Error(`found ${found} of ${expected} lines`);
    };
    const search = async (): Promise<void> =>
      check(await daemon.run('service', 'logs', '--grep', WANTED, 'web'));
    const pipe = async (flags: string): Promise<void> =>
      check(
        await execChecked(['sh', '-c', `zstd -dc "$0"/*.zst | grep ${flags} "$1"`, directory, WANTED], {
          timeoutMs: 600_000,
        }),
      );
    const idle = memoryOf(daemon.pid).rss;
    await waitFor('the node to answer a search', () => search().then(() => true), { timeoutMs: 120_000 });
    const samples: [number[], number[], number[]] = [[], [], []];
    for (let run = 0; run < runs; run++) {
      samples[0].push(await timed(() => pipe('-F')));
      samples[1].push(await timed(() => pipe('-iF')));
      samples[2].push(await timed(search));
    }
    const { rss, slowestMs } = await watched(daemon, search());
    const names = ['zstd -dc | grep -F', 'zstd -dc | grep -iF', 'swarmd service logs --grep'];
    const row = (times: number[], at: number): string[] => [
      names[at] ?? '',
      msText(spreadOf(times)),
      ratioText(spreadOf(times), spreadOf(samples[0])),
    ];
    printTable([['', 'time', 'ratio'], ...samples.map(row)]);
    print(
      `daemon: ${mebibytes(idle)} before, at most ${mebibytes(rss)}; its slowest answer took ${Math.round(slowestMs)} ms`,
    );
  } finally {
    bed.close();
  }
}

interface UpdateCosts {
  /** From an update's call until all its new tasks run. */
  readonly update: Spread;
  /** The daemon's CPU time while the running tasks print their logs. */
  readonly printing: Spread;
}

async function measureUpdate(command: readonly string[], keepsLogs: boolean): Promise<UpdateCosts> {
  const bed = await openEngineBed();
  try {
    const daemon = bed.daemon('update');
    daemon.command = command;
    await initReady(bed, daemon);
    await daemon.run('swarm', 'update', '--task-history-limit', '0');
    // A task prints only once the update is over, so that its output does not slow the update.
    const script = `trap 'yes ${'x'.repeat(99)} | head -c ${logBytes}; touch /done' USR1; trap exit TERM; while :; do sleep 1 & wait; done`;
    const flags = [
      '--replicas',
      String(REPLICAS),
      '--log-driver',
      'json-file',
      '--no-resolve-image',
      '--detach',
    ];
    await daemon.run('service', 'create', '--name', 'web', ...flags, BUSYBOX_IMAGE, 'sh', '-c', script);
    const [samples, printing]: [number[], number[]] = [[], []];
    for (let run = 0; run < runs; run++) {
      const tasks = await daemon.waitForRunning('web', REPLICAS);
      await delay(1_000);
      const cpuBefore = cpuSeconds(daemon.pid);
      for (const pid of tasks.map(({ status }) => status.container?.pid ?? Number.NaN)) {
        process.kill(pid, 'SIGUSR1');
        await waitFor('the output', () => existsSync(`/proc/${pid}/root/done`), { timeoutMs: 300_000 });
      }
      await delay(1_000);
      printing.push(1_000 * (cpuSeconds(daemon.pid) - cpuBefore));
      const { id, meta, spec, specVersion } = await daemon.call('service.inspect', { ref: 'web' });
      const next = { ...spec, task: { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 } };
      const isUpdated = async (): Promise<boolean> =>
        (await daemon.tasks('web')).filter(
          (one) => one.specVersion > specVersion && one.status.state === 'running',
        ).length === REPLICAS;
      samples.push(
        await timed(async () => {
          await daemon.call('service.update', { ref: id, version: meta.version, spec: next });
          await waitFor('the update', isUpdated, { timeoutMs: 120_000, everyMs: 10 });
        }),
      );
      const kept = (): string[] =>
        readdirSync(join(daemon.dataDir, 'kept-logs')).filter((name) => name.endsWith('.zst'));
      if (keepsLogs)
        await waitFor('the kept logs', () => kept().length === REPLICAS * (run + 1), { timeoutMs: 120_000 });
    }
    return { update: spreadOf(samples), printing: spreadOf(printing) };
  } finally {
    bed.close();
  }
}

const isWanted = (part: string): boolean => positionals.length === 0 || positionals.includes(part);
const built = mkdtempSync(join(tmpdir(), 'swarmd-kept-logs-'));
process.on('exit', () => rmSync(built, { recursive: true, force: true }));
const checkout = values.sources ? swarmdCommand : [await buildExecutable(join(built, 'checkout'))];
if (isWanted('search')) await measureSearch(checkout);
if (isWanted('update') && canRunEngine('updates are not measured')) {
  const last = releases.at(-1) as Release;
  const release = values.sources
    ? commandOf(releaseTree(last))
    : [await buildExecutable(join(built, last), releaseTree(last, { withTools: true }))];
  printHeading(`an update of ${REPLICAS} tasks with ${logBytes / 1e6} MB of logs each`);
  const [before, after] = [await measureUpdate(release, false), await measureUpdate(checkout, true)];
  printTable([
    ['', last, 'checkout', 'ratio'],
    [
      'until all new tasks run',
      msText(before.update),
      msText(after.update),
      ratioText(after.update, before.update),
    ],
    ["the daemon's CPU time while the tasks print", msText(before.printing), msText(after.printing), ''],
  ]);
}
