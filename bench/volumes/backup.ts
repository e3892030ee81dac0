/** Backups beside restic alone, which pauses nothing, on the same files and target. Both first backups include `init`. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestBed } from '../../test/e2e/lib/hosts.ts';
import { putVolumesOnXfs } from '../../test/e2e/lib/xfs.ts';
import { startS3 } from '../../test/support/backup-servers.ts';
import { print } from '../lib/results.ts';
import { LONG, Scene, seconds, type Settings, VOLUME } from './scene.ts';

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
  for (const isFirst of [true, false]) {
    const system = (await host.run(['findmnt', '-no', 'FSTYPE', '-T', scene.directory])).trim();
    print(`${isFirst ? 'first backup' : 'backup with 1 % of the files changed'}, ${system}`);
    if (!isFirst) await scene.write(1);
    const startMs = performance.now();
    if (isFirst) await host.run(['restic', 'init'], { ...LONG, env });
    await host.run(['restic', 'backup', '-q', scene.directory], { ...LONG, env });
    const aloneMs = performance.now() - startMs;
    print(`  restic alone: ${seconds(aloneMs)}`);
    await host.run(['sync', '-f', bed.directory], LONG);
    const ownMs = await scene.operate(() =>
      daemon.call('volume.backup', { name: VOLUME, target: 'offsite' }),
    );
    print(`  swarmd: ${seconds(ownMs)}, ${(ownMs / aloneMs).toFixed(2)} times restic alone`);
    print(`  pause: ${seconds((await scene.between('pause', 'unpause')).durationMs)}`);
  }
}
