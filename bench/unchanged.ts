/**
 * The cost of a project that nobody changes, beside the last release: an unchanged `up`, and the idle node.
 *
 * `npm run bench -- unchanged [--runs 30] [--settle-seconds 90] [--minutes 4]`. Needs root, an engine and the
 * git history. Builds both executables, unless SWARMD_TEST_BINARY names the checkout's. Each version has its own
 * host. Their commands alternate and they idle in the same minutes, so other work on the machine affects both.
 */
import { mkdirSync, mkdtempDisposableSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { Daemon } from '../test/e2e/lib/daemon.ts';
import { BUSYBOX_IMAGE } from '../test/e2e/lib/images.ts';
import { type Release, releases, releaseTree } from '../test/support/release.ts';
import { buildExecutable, canRunEngine, type EngineBed, enginePid, openEngineBed } from './lib/bed.ts';
import { processesOf, total } from './lib/node-memory.ts';
import { printHeading, printTable, ratioText, spreadOf, spreadText } from './lib/results.ts';

const WARM_UP_RUNS = 3;
/** Runs a command, and ends its standard error with its real, user and system seconds. */
const TIMED = ['bash', '-c', 'TIMEFORMAT="%R %U %S"; time "$@"', 'bash'];
const UNITS = {
  'unchanged up: time': 'ms',
  'unchanged up: CPU of the command': 'ms',
  'unchanged up: CPU of the command and the node': 'ms',
  'idle: CPU of swarmd': 'ms/min',
  'idle: CPU of swarmd and the engine': 'ms/min',
  "idle: swarmd's anonymous memory": 'MiB',
};

interface Side {
  readonly bed: EngineBed;
  readonly daemon: Daemon;
  readonly samples: Map<string, number[]>;
}

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '30' },
    'settle-seconds': { type: 'string', default: '90' },
    minutes: { type: 'string', default: '4' },
  },
});

function service(volume: string, setup: string): object {
  const command = ['sh', '-c', `trap "exit 0" TERM; ${setup}; sleep 86400 & wait`];
  return { image: BUSYBOX_IMAGE, command, volumes: [volume] };
}

const PROJECT = {
  services: {
    db: service('data:/data', 'seq 1000 >/data/rows'),
    app: service('./uploads:/uploads', 'seq 1000 >/uploads/file'),
    web: service('./conf:/conf:ro', 'cat /conf/site.conf'),
  },
  volumes: { data: {} },
};

/** With its ended children. The threads' counters have nanoseconds: ticks of 10 ms are too coarse for an idle minute. */
function cpuMs(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  const [user, system] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(13);
  return readdirSync(`/proc/${pid}/task`).reduce(
    (sum, id) => sum + Number.parseInt(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8'), 10) / 1e6,
    10 * (Number(user) + Number(system)),
  );
}

/** Starts to count the CPU time of swarmd's processes, and that of the whole node, which adds the engine. */
function meter({ bed, daemon }: Side): () => { swarmdMs: number; nodeMs: number } {
  const sum = (pids: readonly number[]): number => pids.reduce((ms, pid) => ms + cpuMs(pid), 0);
  const own = [daemon.pid, daemon.dataPlanePid()].filter((pid) => pid !== null);
  const all = [...own, enginePid(bed.engine, 'dockerd'), enginePid(bed.engine, 'containerd')];
  const [ownMs, allMs] = [sum(own), sum(all)];
  return () => ({ swarmdMs: sum(own) - ownMs, nodeMs: sum(all) - allMs });
}

function record({ samples }: Side, name: keyof typeof UNITS, value: number): void {
  samples.getOrInsert(name, []).push(value);
}

async function up({ daemon }: Side): Promise<{ wallMs: number; commandMs: number }> {
  const args = ['up', '-d', '--resolve-image', 'never'];
  const { code, stderr } = await daemon.cli(args, { timeoutMs: 180_000 });
  if (code !== 0) throw new Error(`up: exit code ${code}\n${stderr}`);
  const [real, user, system] = stderr.trim().split(/\s/).slice(-3);
  return { wallMs: 1_000 * Number(real), commandMs: 1_000 * (Number(user) + Number(system)) };
}

async function deploy(bed: EngineBed, executable: string): Promise<Side> {
  const directory = join(bed.place.directory, 'shop');
  mkdirSync(join(directory, 'conf'), { recursive: true });
  writeFileSync(join(directory, 'conf/site.conf'), 'listen 80\n');
  writeFileSync(join(directory, 'compose.yaml'), JSON.stringify(PROJECT));
  const daemon = bed.daemon('manager');
  daemon.command = [executable];
  await daemon.start('init', ...bed.initFlags);
  daemon.command = ['env', '-C', directory, ...TIMED, executable];
  const side = { bed, daemon, samples: new Map() };
  for (let run = 0; run <= WARM_UP_RUNS; run++) await up(side);
  return side;
}

async function measure(sides: readonly Side[]): Promise<void> {
  for (let run = 0; run < Number(values.runs); run++)
    for (const side of run % 2 === 0 ? sides : sides.toReversed()) {
      const read = meter(side);
      const { wallMs, commandMs } = await up(side);
      record(side, 'unchanged up: time', wallMs);
      record(side, 'unchanged up: CPU of the command', commandMs);
      record(side, 'unchanged up: CPU of the command and the node', commandMs + read().nodeMs);
    }
  await sleep(1_000 * Number(values['settle-seconds']));
  const minutes = Number(values.minutes);
  const meters = sides.map((side) => [side, meter(side)] as const);
  await sleep(60_000 * minutes);
  for (const [side, read] of meters) {
    const { swarmdMs, nodeMs } = read();
    record(side, 'idle: CPU of swarmd', swarmdMs / minutes);
    record(side, 'idle: CPU of swarmd and the engine', nodeMs / minutes);
    record(side, "idle: swarmd's anonymous memory", total(processesOf(side.daemon), 'anonymousMiB'));
    const tasks = await side.daemon.call('task.list', { service: null, node: null, stack: null });
    const states = tasks.map(({ status }) => status.state).join();
    if (states !== 'running,running,running')
      throw new Error(`the project has not stayed as it was: ${states}`);
  }
}

if (canRunEngine('nothing is measured')) {
  const last = releases.at(-1) as Release;
  using builds = mkdtempDisposableSync(join(tmpdir(), 'swarmd-unchanged-'));
  const executables = [
    await buildExecutable(join(builds.path, last), releaseTree(last, { withTools: true })),
    process.env['SWARMD_TEST_BINARY'] || (await buildExecutable(join(builds.path, 'checkout'))),
  ];
  printHeading(`an unchanged project of three services beside ${last}; target: ratios of at most 1.10`);
  using beds = new DisposableStack();
  const sides: Side[] = [];
  for (const executable of executables)
    sides.push(
      await deploy(
        beds.adopt(await openEngineBed(), (bed) => bed.close()),
        executable,
      ),
    );
  await measure(sides);
  const [release, checkout] = sides as [Side, Side];
  printTable([
    ['', last, 'checkout', 'ratio'],
    ...Object.entries(UNITS).map(([name, unit]) => {
      const before = spreadOf(release.samples.get(name) ?? []);
      const after = spreadOf(checkout.samples.get(name) ?? []);
      return [name, spreadText(before, unit), spreadText(after, unit), ratioText(after, before)];
    }),
  ]);
}
