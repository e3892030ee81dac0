/** One manager with an engine that deploys, serves HTTPS, is scraped and backs up. It uses only what 0.3.0 has. */
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Daemon } from '../../test/e2e/lib/daemon.ts';
import { BUSYBOX_IMAGE } from '../../test/e2e/lib/images.ts';
import { missingFor, thisMachine } from '../../test/support/needs.ts';
import { waitFor } from '../../test/support/wait.ts';
import { type EngineBed, engineNeeds, openEngineBed } from './bed.ts';
import { type ProcessMemory, processesOf, total } from './node-memory.ts';
import { cpuSeconds } from './results.ts';

const CHANGES_PER_ROUND = 40;
const REQUESTS_PER_ROUND = 300;
const REST_MS = 30_000;
const SAMPLE_MS = 500;

type Sample = readonly ProcessMemory[];

export interface Usage {
  /** The median sample of the second half of the rounds. */
  readonly inUse: Sample;
  /** The largest sample of a backup. */
  readonly backup: Sample;
  readonly rested: Sample;
  readonly daemonCpuSeconds: number;
}

export const missingForUsage = (): string[] => [...engineNeeds(), ...missingFor('restic', thisMachine)];

function project(release: number): object {
  const serve = (setup: string): object => ({
    image: BUSYBOX_IMAGE,
    command: ['sh', '-c', `trap "exit 0" TERM; ${setup}; httpd -f -v -p 80 -h /tmp & wait`],
  });
  return {
    name: 'site',
    services: {
      db: { ...serve('head -c 64000000 /dev/urandom >/data/rows'), volumes: ['data:/data'] },
      web: {
        ...serve('seq 4000 >/tmp/index.html'),
        environment: { RELEASE: String(release) },
        'x-routes': ['site.test=80'],
        deploy: { update_config: { monitor: '100ms' } },
      },
    },
    volumes: { data: {} },
  };
}

async function round({ place, address }: EngineBed, daemon: Daemon, release: number): Promise<void> {
  const curl = async (...args: string[]): Promise<boolean> =>
    (await place.exec(['curl', '-sfk', '--fail-early', '-o', '/dev/null', ...args])).code === 0;
  const file = join(place.directory, 'compose.json');
  writeFileSync(file, JSON.stringify(project(release)));
  await daemon.run('up', '-f', file, '--resolve-image', 'never');
  for (let change = 0; change < CHANGES_PER_ROUND; change++)
    await waitFor('a change', async () => {
      const { meta, spec } = await daemon.call('service.inspect', { ref: 'site_db' });
      const labels = { ...spec.labels, change: String(change) };
      await daemon.call('service.update', {
        ref: 'site_db',
        version: meta.version,
        spec: { ...spec, labels },
      });
      return await daemon.tasks('site_web');
    });
  const pages = `https://site.test/?[1-${REQUESTS_PER_ROUND}]`;
  await waitFor('the pages', () => curl('--resolve', `site.test:443:${address}`, pages));
  await waitFor('the metrics', () => curl('--unix-socket', daemon.socketPath, 'http://swarmd/metrics'));
  await daemon.run('service', 'logs', 'site_web');
}

/** Smallest first. */
async function samplesDuring(daemon: Daemon, work: () => Promise<unknown>): Promise<Sample[]> {
  const samples: Sample[] = [];
  const done = work().then(() => true);
  while (!(await Promise.race([done, pause(SAMPLE_MS, false)]))) samples.push(processesOf(daemon));
  return samples.toSorted((a, b) => total(a, 'pssMiB') - total(b, 'pssMiB'));
}

export async function measureUsage(executable: string, rounds: number): Promise<Usage> {
  const bed = await openEngineBed();
  try {
    const [copy, backups] = [join(bed.place.directory, 'swarmd'), join(bed.place.directory, 'backups')];
    // Commands that ran from the same file would take a share of its pages.
    copyFileSync(executable, copy);
    mkdirSync(backups);
    const daemon = bed.daemon('manager');
    daemon.command = [copy];
    await daemon.start('init', ...bed.initFlags);
    daemon.command = [executable];
    let release = 0;
    const workUntil = async (last: number): Promise<void> => {
      while (release < last) await round(bed, daemon, release++);
    };
    await workUntil(rounds / 2);
    const backup = await samplesDuring(daemon, async () => {
      await daemon.run('backup-target', 'create', 'disk', backups);
      await daemon.run('volume', 'backup', 'site_data', '--to', 'disk');
    });
    const inUse = await samplesDuring(daemon, () => workUntil(rounds));
    await pause(REST_MS);
    return {
      inUse: inUse[inUse.length >> 1] as Sample,
      backup: backup.at(-1) as Sample,
      rested: processesOf(daemon),
      daemonCpuSeconds: cpuSeconds(daemon.pid),
    };
  } finally {
    bed.close();
  }
}
