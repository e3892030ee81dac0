/** Backups beside restic alone, which pauses nothing, on the same files and target. Both first backups include `init`. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestBed } from '../../test/e2e/lib/hosts.ts';
import { putVolumesOnXfs } from '../../test/e2e/lib/xfs.ts';
import { startS3 } from '../../test/support/backup-servers.ts';
import { print } from '../lib/results.ts';
import { LONG, Scene, seconds, type Settings, VOLUME } from './scene.ts';
import type { Order } from './timed-backup.ts';

const CHECK_ROUNDS = 5;

export async function measureBackups(bed: TestBed, settings: Settings, isOnXfs: boolean): Promise<void> {
  const hosts = bed.hosts.slice(0, 1);
  const megabytes = 4_096 + Math.ceil((1.2 * settings.files * settings.fileBytes) / 1e6);
  if (isOnXfs) for (const host of hosts) await putVolumesOnXfs(host, megabytes);
  const scene = await Scene.open(hosts, settings);
  const { host, daemon } = scene.source;
  const { url, credentials } = settings.usesS3
    ? await startS3(bed.router)
    : { url: join(bed.directory, 'target'), credentials: {} };
  if (settings.usesS3) {
    const file = join(bed.directory, 'credentials');
    writeFileSync(
      file,
      Object.entries(credentials)
        .map((entry) => entry.join('='))
        .join('\n'),
    );
    await daemon.run('secret', 'create', 's3', file);
  } else mkdirSync(url);
  await daemon.run(
    'backup-target',
    'create',
    'offsite',
    url,
    '--no-cluster',
    ...(settings.usesS3 ? ['--credentials', 's3'] : []),
  );
  const env = {
    ...credentials,
    RESTIC_REPOSITORY: `${url}/alone`,
    RESTIC_PASSWORD: 'alone',
    RESTIC_CACHE_DIR: join(bed.directory, 'cache'),
  };
  const alone = async (): Promise<number> => {
    const startMs = performance.now();
    await host.run(['restic', 'backup', '-q', scene.directory], { ...LONG, env });
    return performance.now() - startMs;
  };
  const own = (): Promise<number> =>
    scene.operate(() => daemon.call('volume.backup', { name: VOLUME, target: 'offsite' }));
  for (const isFirst of [true, false]) {
    const system = (await host.run(['findmnt', '-no', 'FSTYPE', '-T', scene.directory])).trim();
    print(`${isFirst ? 'first backup' : 'backup with 1 % of the files changed'}, ${system}`);
    if (!isFirst) await scene.write(1);
    const startMs = performance.now();
    if (isFirst) await host.run(['restic', 'init'], { ...LONG, env });
    await alone();
    const aloneMs = performance.now() - startMs;
    print(`  restic alone: ${seconds(aloneMs)}`);
    await host.run(['sync', '-f', bed.directory], LONG);
    const ownMs = await own();
    print(`  swarmd: ${seconds(ownMs)}, ${(ownMs / aloneMs).toFixed(2)} times restic alone`);
    print(`  pause: ${seconds((await scene.between('pause', 'unpause')).durationMs)}`);
  }
  await measureCheck(scene, { url, credentials, path: 'alone', password: 'alone' }, alone, own);
}

/**
 * The check runs partly beside the upload, so its own duration says little. Its cost is the difference between
 * uploads with and without it, which the daemon has no setting for.
 */
async function measureCheck(
  scene: Scene,
  repository: Order['repository'],
  alone: () => Promise<number>,
  own: () => Promise<number>,
): Promise<void> {
  const { host } = scene.source;
  const upload = async (skipsCheck: boolean): Promise<number> => {
    const order: Order = {
      directory: join(host.directory, 'timed'),
      repository,
      volume: scene.directory,
      skipsCheck,
    };
    const script = join(import.meta.dirname, 'timed-backup.ts');
    return Number(await host.run([process.execPath, script, JSON.stringify(order)], LONG));
  };
  print(`the check, with 1 % of the files changed, medians of ${CHECK_ROUNDS}`);
  await upload(false);
  const ways = [alone, own, () => upload(true), () => upload(false)].map((run) => ({
    run,
    times: [] as number[],
  }));
  for (let round = 0; round < CHECK_ROUNDS; round++)
    for (const { run, times } of ways) {
      await scene.write(1);
      await host.run(['sync', '-f', scene.directory, host.directory], LONG);
      times.push(await run());
    }
  const [aloneMs = 0, ownMs = 0, uncheckedMs = 0, checkedMs = 0] = ways.map(
    ({ times }) => times.toSorted((a, b) => a - b)[CHECK_ROUNDS >> 1],
  );
  const addedMs = checkedMs - uncheckedMs;
  const shareOf = (ms: number): string => `${Math.round((100 * addedMs) / ms)} %`;
  print(`  restic alone: ${seconds(aloneMs)}; swarmd, with the check: ${seconds(ownMs)}`);
  print(`  an upload without the check: ${seconds(uncheckedMs)}; with it: ${seconds(checkedMs)}`);
  print(
    `  it adds ${seconds(addedMs)}: ${shareOf(ownMs - addedMs)} to swarmd's backup, or ${shareOf(aloneMs)} of restic alone`,
  );
}
