/**
 * A mounted ConfigMap and Secret change under a running pod, and `fsGroup` reaches the content of a claim.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { busyboxEntries, importImage, rootEntries } from '../../../examples/voting/lib/node-image.ts';
import { object, podSpec, workload } from '../../support/fixtures/kubernetes.ts';
import { startEngineCluster } from '../lib/engine-cluster.ts';
import { makeTestBed } from '../lib/hosts.ts';
import { containerOf, eventually, TrialCluster } from './trial-cluster.ts';

function manifests(data: object, password: string | null, id = 1000): string {
  const volumeMounts = ['app', 'keys', 'data'].map((name) => ({ name, mountPath: `/${name}` }));
  const shell = (script: string) => ({ image: 'bb:1', command: ['sh', '-ec', script], volumeMounts });
  const pod = podSpec(shell('exec sleep 999'), {
    terminationGracePeriodSeconds: 0,
    securityContext: { runAsUser: id, fsGroup: id },
    initContainers: [{ name: 'init', ...shell(`umask 077; mkdir -p /data/db; echo ${id} >>/data/db/users`) }],
    volumes: [
      { name: 'app', configMap: { name: 'app', defaultMode: 0o755 } },
      { name: 'keys', secret: { secretName: 'keys', optional: true, defaultMode: 0o400 } },
      { name: 'data', persistentVolumeClaim: { claimName: 'data' } },
    ],
  });
  return [
    workload('Deployment', 'web', { selector: { matchLabels: { app: 'web' } } }, pod),
    object('PersistentVolumeClaim', 'data', { spec: { accessModes: ['ReadWriteOnce'] } }),
    object('ConfigMap', 'app', { data }),
    ...(password === null ? [] : [object('Secret', 'keys', { stringData: { password } })]),
  ]
    .map((one) => `--- ${JSON.stringify(one)}\n`)
    .join('');
}

test('files change in place, and a new user and fsGroup can write the old data', async (t) => {
  const bed = await makeTestBed({ hosts: 1 });
  t.after(() => bed.remove());
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-live-files-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const cluster = new TrialCluster(await startEngineCluster(bed.hosts, []));
  const entries = [...rootEntries(), ...busyboxEntries()];
  for (const { engine } of cluster.nodes)
    await importImage(engine.socketPath, 'bb:1', entries, { command: ['sh'], environment: { PATH: '/bin' } });
  const deploy = (...args: Parameters<typeof manifests>): Promise<string> => {
    writeFileSync(join(directory, 'app.yaml'), manifests(...args));
    return cluster.swarmd('stack', 'deploy', '-c', join(directory, 'app.yaml'), 'shop');
  };
  const script = (text: string): string => `#!/bin/sh\necho ${text}`;

  await deploy({ run: script('one'), old: '' }, null);
  const [task] = await cluster.ready('shop_web', 1);
  const shows = (expected: string): Promise<void> =>
    eventually(expected, async () =>
      assert.equal(
        await cluster.sh(task, 'echo $(/app/run; ls /app; cat /keys/password 2>/dev/null)'),
        expected,
      ),
    );
  await shows('one old run');
  assert.equal(await cluster.sh(task, 'stat -c %a /data/db/users'), '600');

  assert.match(
    await deploy({ run: script('two'), new: '' }, 'hunter2'),
    /files change in place.*no task restarts/,
  );
  await shows('two new run hunter2');
  assert.equal(
    await cluster.sh(
      task,
      'echo $(readlink /keys/password; stat -Lc "%g %a" /keys/password; stat -fc %T /keys)',
    ),
    '..data/password 1000 440 tmpfs',
  );
  await cluster.swarmd('stack', 'rollback', 'shop');
  // A rollback removes no Secret, so the optional volume has it.
  await shows('one old run hunter2');
  assert.deepEqual((await cluster.manager.tasks('shop_web')).map(containerOf), [containerOf(task)]);

  await deploy({ run: script('one') }, null, 2000);
  await eventually('the new user', async () => {
    const [next] = await cluster.ready('shop_web', 1);
    assert.equal(
      await cluster.sh(next, 'echo $(cat /data/db/users; stat -c "%g %a" /data/db)'),
      '1000 2000 2000 2770',
    );
  });
});
