/**
 * swarmd beside Nomad on one node: process tasks are started and then replaced by a rolling update.
 *
 * `node bench/nomad/run.ts [--runs 3] [--tasks 100] [--parallelism 10] [--idle-seconds 15] [--only swarmd|nomad]`. Needs
 * root, and `nomad` in PATH or micromamba to fetch it. Each run of each system has network, mount and PID namespaces of
 * its own, with loopback only, so it reaches nothing else and leaves no process behind. Asserts nothing.
 */
import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { addAbortListener } from 'node:events';
import { globSync, mkdtempSync, rmdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { waitFor } from '../../test/support/wait.ts';
import { projectRoot } from '../../tools/imports/check.ts';
import { print, printHeading, printTable, ratioText, spreadOf, spreadText } from '../lib/results.ts';
import type { Figure, Settings } from './side.ts';

const { values: flags } = parseArgs({
  options: {
    runs: { type: 'string', default: '3' },
    tasks: { type: 'string', default: '100' },
    parallelism: { type: 'string', default: '10' },
    'idle-seconds': { type: 'string', default: '15' },
    only: { type: 'string', default: '' },
  },
});

/** The shell stays as process 1, to reap orphans. An empty /run hides the sockets of this machine's engines. */
const ENTER = 'ip link set lo up && mount -t tmpfs none /run && "$@"; exit';

/** Nomad creates these whatever its namespaces. Children come before their parents. */
function nomadCgroups(): string[] {
  return globSync('/sys/fs/cgroup/{,*/}{nomad,nomad.slice}/**', { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ parentPath, name }) => join(parentPath, name))
    .sort((a, b) => b.length - a.length);
}

/** Nomad's version, after putting it in PATH if necessary; null if it cannot be had. */
function findNomad(): string | null {
  if (spawnSync('nomad', ['version']).status !== 0) {
    const fetched = spawnSync(join(projectRoot, '.ci/fetch-conda'), ['nomad', '1'], { encoding: 'utf8' });
    if (fetched.status !== 0) return null;
    process.env['PATH'] = `${fetched.stdout.trim()}${delimiter}${process.env['PATH']}`;
  }
  return execFileSync('nomad', ['version'], { encoding: 'utf8' }).split('\n', 1)[0] ?? '';
}

function removeNomadCgroups(): true {
  for (const cgroup of nomadCgroups()) rmdirSync(cgroup);
  return true;
}

async function measure(system: Settings['system'], signal: AbortSignal): Promise<readonly Figure[]> {
  signal.throwIfAborted();
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-bench-'));
  const settings: Settings = {
    system,
    directory,
    tasks: Number(flags.tasks),
    parallelism: Number(flags.parallelism),
    idleMs: Number(flags['idle-seconds']) * 1000,
  };
  const namespaces = ['--net', '--mount', '--pid', '--mount-proc', '--fork', '--kill-child'];
  const side = [process.execPath, join(import.meta.dirname, 'side.ts'), JSON.stringify(settings)];
  try {
    const run = promisify(execFile)('unshare', [...namespaces, 'sh', '-c', ENTER, 'sh', ...side]);
    // `unshare` ignores other signals.
    using _listener = addAbortListener(signal, () => run.child.kill('SIGKILL'));
    return JSON.parse((await run).stdout) as Figure[];
  } finally {
    if (system === 'nomad') await waitFor("the removal of Nomad's cgroups", removeNomadCgroups);
    rmSync(directory, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
  }
}

async function main(signal: AbortSignal): Promise<void> {
  printHeading(`${flags.tasks} process tasks on one node, updated ${flags.parallelism} at a time`);
  if (process.getuid?.() !== 0) return print('NEEDS root, for namespaces and for Nomad.');
  const systems: Settings['system'][] = flags.only === 'nomad' ? [] : ['swarmd'];
  if (flags.only !== 'swarmd') {
    const version = nomadCgroups().length === 0 ? findNomad() : null;
    print(version ?? 'NEEDS nomad or micromamba, and no cgroups of another Nomad: no comparison.');
    if (version !== null) systems.push('nomad');
  }
  const runs = systems.map((): (readonly Figure[])[] => []);
  for (let run = 0; run < Number(flags.runs); run++)
    for (const [index, system] of systems.entries()) runs[index]?.push(await measure(system, signal));
  const rows = (runs[0]?.[0] ?? []).map(({ name, unit }, row) => {
    const spreads = runs.map((own) => spreadOf(own.map((figures) => figures[row]?.value ?? Number.NaN)));
    const [ours, theirs] = spreads;
    return [
      name,
      ...spreads.map((one) => spreadText(one, unit)),
      ours && theirs ? ratioText(ours, theirs) : '',
    ];
  });
  printTable([['', ...systems, systems.length > 1 ? 'ratio' : ''], ...rows]);
}

process.env['CHECKPOINT_DISABLE'] = '1';
const abort = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => abort.abort());
await main(abort.signal);
