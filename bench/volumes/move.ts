/**
 * A move beside stop-rsync-start over SSH. An outage lasts from the signal to the old container until the new one starts,
 * on data that is on disk.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { keptFrom } from '../../src/model/volumes/kept.ts';
import type { EngineNode } from '../../test/e2e/lib/engine-cluster.ts';
import type { TestBed } from '../../test/e2e/lib/hosts.ts';
import { BUSYBOX_IMAGE } from '../../test/e2e/lib/images.ts';
import { logSince, STEP_BEGINS, volumeDirectory } from '../../test/e2e/lib/volume-watch.ts';
import { startSftp } from '../../test/support/backup-servers.ts';
import { waitFor } from '../../test/support/wait.ts';
import { print } from '../lib/results.ts';
import { LONG, Scene, seconds, type Settings, VOLUME } from './scene.ts';

/** Returns the outage of a full copy. */
async function withRsync(scene: Scene, destination: EngineNode): Promise<number> {
  const { source } = scene;
  const { url, credentials } = await startSftp(destination.host, { runsCommands: true });
  const at = (name: string): string => join(source.host.directory, name);
  for (const [name, text] of Object.entries(credentials)) writeFileSync(at(name), text, { mode: 0o600 });
  const ssh = `ssh -F none -p ${new URL(url).port} -i ${at('SSH_PRIVATE_KEY')} -o UserKnownHostsFile=${at('SSH_KNOWN_HOSTS')}`;
  const copy = join(destination.host.directory, 'copy');
  const outage = async (title: string): Promise<number> => {
    await source.docker('run', '-d', '--name=plain', `--volume=${VOLUME}:/data`, BUSYBOX_IMAGE);
    await source.docker('stop', 'plain');
    await source.host.run(
      ['rsync', '-aHAX', '--delete', '-e', ssh, `${scene.directory}/`, `${destination.host.address}:${copy}`],
      LONG,
    );
    await destination.host.run(['sync', '-f', copy], LONG);
    await destination.docker('run', '-d', '--name=plain', `--volume=${copy}:/data`, BUSYBOX_IMAGE);
    const { durationMs } = await scene.between('kill', 'start');
    print(`  ${title}: outage ${seconds(durationMs)}`);
    for (const node of scene.nodes) await node.docker('rm', '-f', 'plain');
    return durationMs;
  };
  const fullMs = await outage('stop-rsync-start');
  await scene.write(1);
  await outage('the same after an earlier rsync');
  await destination.host.run(['rm', '-r', copy], LONG);
  return fullMs;
}

export async function measureMove(bed: TestBed, settings: Settings): Promise<void> {
  const scene = await Scene.open(bed.hosts, settings);
  const [source, destination] = scene.nodes as [EngineNode, EngineNode];
  print('move with 1 % of the files changed after the last live pass');
  const rsyncMs = await withRsync(scene, destination);
  const [log, startMs] = [logSince([destination]), Date.now()];
  /** After each live capture. Returns when it was last done. */
  const change = async (): Promise<number> => {
    const pulls = (): number =>
      log().filter(({ step, message }) => step === 'pull' && message === STEP_BEGINS).length;
    for (let pass = 0, atMs = Infinity; ; pass++) {
      await waitFor('the next pass', () => pulls() > pass || scene.hasStoppedSince(startMs), {
        ...LONG,
        everyMs: 100,
      });
      if (scene.hasStoppedSince(startMs)) return atMs;
      // A short pass would otherwise end before the files are written.
      process.kill(destination.daemon.pid, 'SIGSTOP');
      await scene.write(1).finally(() => process.kill(destination.daemon.pid, 'SIGCONT'));
      atMs = Date.now();
    }
  };
  const [totalMs, changedAtMs] = await Promise.all([
    scene.operate(() => source.daemon.call('volume.move', { name: VOLUME, to: destination.id })),
    change(),
  ]);
  const { fromMs, durationMs } = await scene.between('kill', 'start');
  assert.ok(changedAtMs < fromMs, 'the task stopped before the files were changed; use more data');
  print(
    `  swarmd: outage ${seconds(durationMs)}, ${(durationMs / rsyncMs).toFixed(2)} times stop-rsync-start; ${seconds(totalMs)} in all`,
  );
  const kept = await waitFor('the kept volume', async () => {
    const names = (await source.docker('volume', 'ls', '-q')).split('\n');
    return !names.includes(VOLUME) && names.find((name) => keptFrom(name) === VOLUME);
  });
  await source.host.run(
    ['diff', '-qr', volumeDirectory(source, kept), volumeDirectory(destination, VOLUME)],
    LONG,
  );
  print('  the moved files equal the originals');
}
