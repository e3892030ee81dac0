/**
 * `npm run test:slow -- shared-storage`: a single writer follows its S3 bucket from node to node, through
 * rclone's plugin.
 */
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import {
  busyboxEntries,
  importImage,
  programEntries,
  rootEntries,
} from '../../../examples/voting/lib/node-image.ts';
import { readOrEmpty } from '../../../src/system/read-or-empty.ts';
import type { EngineNode } from '../../e2e/lib/engine-cluster.ts';
import { startS3 } from '../../support/backup-servers.ts';
import { waitFor } from '../../support/wait.ts';
import { partition, startCluster, step } from '../cluster.ts';
import { installManagedPlugin, rcloneConfig, startSocketPlugin } from './plugin.ts';

const SLOW = { timeoutMs: 180_000, everyMs: 500 };

function makeImage({ engine }: EngineNode): Promise<void> {
  const entries = [
    ...rootEntries(),
    ...busyboxEntries(),
    ...programEntries('/usr/bin/flock', 'usr/bin/flock'),
  ];
  const distinct = new Map(entries.map((entry) => [entry.path, entry])).values();
  return importImage(engine.socketPath, 'witnessed/busybox:1', distinct, {
    command: ['sh'],
    environment: { PATH: '/bin' },
  });
}

test("a volume of rclone's plugin has one writer, and keeps every file", async (t) => {
  const { bed, nodes } = await startCluster(t, 's3');
  const [{ daemon }] = nodes;
  for (const program of ['rclone', 'fusermount3']) await bed.client.run([program, '--version']);
  const [witness, config] = [join(bed.directory, 'witness'), join(bed.directory, 'rclone.conf')];
  mkdirSync(witness);
  writeFileSync(config, rcloneConfig(await startS3(bed.client)));
  await Promise.all(nodes.map(makeImage));
  const acknowledged = (): string[] => readFileSync(join(witness, 'acknowledged'), 'utf8').trim().split('\n');
  const writerExcept = (former?: EngineNode): Promise<EngineNode> => {
    const writes = ({ host }: EngineNode): boolean => acknowledged().at(-5)?.endsWith(host.name) === true;
    return waitFor('new files', () => nodes.find((node) => node !== former && writes(node)), SLOW);
  };

  await step(t, 'tasks wait for the plugin, and start once it is installed', async () => {
    const file = join(import.meta.dirname, 'compose.yml');
    const deploy = ['stack', 'deploy', '-d', '--resolve-image', 'never', '-c', file, 'app'];
    const { code, stderr } = await daemon.cli(deploy, { env: { WITNESS: witness } });
    assert.equal(code, 0, stderr);
    await waitFor('the reason', async () =>
      (await daemon.run('service', 'ps', '--no-trunc', 'app_writer')).includes('missing plugin'),
    );
    await installManagedPlugin(nodes[0], config);
    assert.equal(await writerExcept(), nodes[0]);
    for (const node of nodes.slice(1)) startSocketPlugin(node, config);
    await daemon.waitForRunning('app_reader', 3, SLOW.timeoutMs);
  });

  await step(t, 'a second writer is refused', () =>
    assert.rejects(daemon.run('service', 'scale', '-d', 'app_writer=2'), /single.writer/),
  );

  await step(t, 'the writer leaves a drained node', async () => {
    await daemon.run('node', 'update', '--availability', 'drain', nodes[0].id);
    await writerExcept(nodes[0]);
    await daemon.run('node', 'update', '--availability', 'active', nodes[0].id);
  });

  await step(t, 'the writer leaves a node that is cut off, but still reaches the bucket', async () => {
    const victim = await writerExcept();
    const repair = await partition(bed, victim);
    await writerExcept(victim);
    await repair();
  });

  await step(t, 'no writers overlapped, and the bucket and every reader have all files', async () => {
    assert.equal(readOrEmpty(join(witness, 'overlaps')), '');
    await daemon.run('service', 'scale', 'app_writer=0');
    await bed.client.run(['flock', join(witness, 'lock'), 'true'], { timeoutMs: SLOW.timeoutMs });
    const lostIn = (text: string): string[] =>
      acknowledged().filter((line) => !text.split('\n').includes(line));
    assert.deepEqual(
      lostIn(await bed.client.run(['rclone', '--config', config, 'cat', 'store:backups/files'])),
      [],
    );
    for (const node of nodes) {
      const read = async (): Promise<string> =>
        node.docker(
          'exec',
          (await node.docker('ps', '-qf', 'name=app_reader')).trim(),
          'sh',
          '-c',
          'cat /files/*',
        );
      assert.deepEqual(lostIn(await waitFor('a reader', read, SLOW)), []);
    }
    t.diagnostic(`${acknowledged().length} acknowledged files`);
  });
});
