/** Ten restarts of a daemon under a container's loop of lookups; shared by a test and a benchmark. */
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '../../support/wait.ts';
import { BUSYBOX_IMAGE } from './images.ts';
import type { LookupReport } from './lookup-loop.ts';
import type { OneHost } from './one-host.ts';

export const PUBLISHED_PORT = 8080;
const SLOW = { timeoutMs: 60_000 };

/** Runs the service `web` on a network of its own, and returns the command prefix that enters its container's network. */
export async function deployWeb({ daemon, engine }: OneHost): Promise<string[]> {
  await daemon.run('network', 'create', 'app');
  const flags = [
    '--name',
    'web',
    '--network',
    'app',
    '-p',
    `${PUBLISHED_PORT}:80`,
    '--stop-grace-period',
    '1s',
  ];
  await daemon.run('service', 'create', '-d', '--no-resolve-image', ...flags, BUSYBOX_IMAGE, 'httpd', '-f');
  await daemon.waitForRunning('web', 1, SLOW.timeoutMs);
  const [container] = await engine.callJson<{ Id: string }[]>({ method: 'GET', path: '/containers/json' });
  const path = `/containers/${container?.Id}/json`;
  const { State } = await engine.callJson<{ State: { Pid: number } }>({ method: 'GET', path });
  return ['nsenter', '--target', String(State.Pid), '--net'];
}

/** The command line of a loop of lookups in that network: the service's virtual IP, and its tasks. */
export function lookupLoop(enter: readonly string[]): string[] {
  return [...enter, process.execPath, join(import.meta.dirname, 'lookup-loop.ts'), 'web', 'tasks.web'];
}

/** What happened. `pids` are those of the data plane, before the first restart and after each one. */
export interface RestartReport extends LookupReport {
  readonly pids: readonly (number | null)[];
}

/** Restarts 1 to 7 are by SIGUSR2, SIGKILL and SIGTERM, the 7th onto a new build; after 8 to 10 the manager is locked. */
export async function restartTenTimes(
  { bed, host, daemon }: OneHost,
  enter: readonly string[],
): Promise<RestartReport> {
  const loop = await waitFor(
    'the first lookups',
    async () => {
      const started = host.spawn(lookupLoop(enter), 'lookups');
      await waitFor('the loop', () => !started.running || started.output().includes('ready\n'), SLOW);
      return started.running ? started : undefined;
    },
    SLOW,
  );
  const pids = [daemon.dataPlanePid()];
  const restart = async (signal: NodeJS.Signals, key?: string): Promise<void> => {
    const logged = daemon.log().length;
    daemon.signal(signal);
    await daemon.ended();
    await daemon.start('daemon');
    if (key !== undefined) await daemon.call('node.unlock', { key });
    await waitFor('a session', () => daemon.log().includes('session with the leader opened', logged), SLOW);
  };
  for (const signal of ['SIGUSR2', 'SIGKILL', 'SIGTERM', 'SIGUSR2', 'SIGKILL', 'SIGUSR2'] as const) {
    await restart(signal);
    pids.push(daemon.dataPlanePid());
  }

  const [program = '', ...args] = daemon.command;
  const upgraded = join(bed.directory, 'upgraded');
  copyFileSync(program, upgraded);
  daemon.command = [upgraded, ...args];
  await restart('SIGUSR2');
  await waitFor('a new data plane', () => daemon.log().includes('replaces='), SLOW);
  pids.push(daemon.dataPlanePid());

  await daemon.run('swarm', 'update', '--autolock=true');
  const key = (await daemon.run('swarm', 'unlock-key', '-q')).trim();
  for (const signal of ['SIGUSR2', 'SIGKILL', 'SIGTERM'] as const) {
    await restart(signal, key);
    pids.push(daemon.dataPlanePid());
  }
  await loop.stop();
  return { ...(JSON.parse(loop.output().trimEnd().split('\n').at(-1) ?? '') as LookupReport), pids };
}
