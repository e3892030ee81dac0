/** Runs side.ts in network, mount and PID namespaces of its own, with loopback only. Needs root. */
import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { addAbortListener } from 'node:events';
import { globSync, mkdtempSync, rmdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { waitFor } from '../../test/support/wait.ts';
import { projectRoot } from '../../tools/imports/check.ts';
import type { Figure, Settings } from './side.ts';

/** The shell stays as process 1, to reap orphans. An empty /run hides the sockets of this machine's engines. */
const ENTER = 'ip link set lo up && mount -t tmpfs none /run && "$@"; exit';

/** Nomad creates these whatever its namespaces. Children come before their parents. */
function nomadCgroups(): string[] {
  return globSync('/sys/fs/cgroup/{,*/}{nomad,nomad.slice}/**', { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ parentPath, name }) => join(parentPath, name))
    .sort((a, b) => b.length - a.length);
}

/** Nomad's version, after putting it in PATH if necessary; null if it cannot be had or another Nomad has cgroups. */
export function findNomad(): string | null {
  if (nomadCgroups().length > 0) return null;
  process.env['CHECKPOINT_DISABLE'] = '1';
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

/** One run of one system. */
export async function measureIsolated(
  given: Omit<Settings, 'directory'>,
  signal: AbortSignal,
): Promise<readonly Figure[]> {
  signal.throwIfAborted();
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-bench-'));
  const settings: Settings = { ...given, directory };
  const namespaces = ['--net', '--mount', '--pid', '--mount-proc', '--fork', '--kill-child'];
  const side = [process.execPath, join(import.meta.dirname, 'side.ts'), JSON.stringify(settings)];
  try {
    const run = promisify(execFile)('unshare', [...namespaces, 'sh', '-c', ENTER, 'sh', ...side]);
    // `unshare` ignores other signals.
    using _listener = addAbortListener(signal, () => run.child.kill('SIGKILL'));
    return JSON.parse((await run).stdout) as Figure[];
  } finally {
    if (given.system === 'nomad') await waitFor("the removal of Nomad's cgroups", removeNomadCgroups);
    rmSync(directory, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
  }
}
