/** Real daemons that are configured by a file, and whose data directory moves. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { runSwarmd } from '../e2e/lib/daemon.ts';
import { execCommand } from '../e2e/lib/processes.ts';
import { projectRoot } from '../../tools/imports/check.ts';
import { LocalCluster } from './lib/cluster.ts';

const cluster = new LocalCluster();
after(() => cluster.remove());

test('init uses the file as it is now for a daemon that was started idle', async () => {
  const file = join(cluster.place.directory, 'swarmd.yml');
  const env = { SWARMD_CONFIG: file };
  const settings = 'data-dir: idle\nengine-host: none\nlisten-addr: 127.0.0.1:0\n';
  writeFileSync(file, settings);
  const daemon = cluster.daemon('idle', env);
  await daemon.start('daemon');
  assert.equal(readFileSync(join(daemon.dataDir, 'swarmd.pid'), 'utf8'), `${daemon.pid}\n`);
  writeFileSync(file, `${settings}label: {zone: a}\navailability: pause\ntask-history-limit: 2\n`);
  const { code, stderr } = await runSwarmd(cluster.place, ['init'], { env });
  assert.equal(code, 0, stderr);
  const [node] = await daemon.call('node.list', {});
  assert.deepEqual([node?.spec.labels, node?.spec.availability], [{ zone: 'a' }, 'pause']);
  assert.equal((await daemon.call('cluster.inspect', {})).spec.taskHistoryLimit, 2);
});

test('a data directory that was moved starts where it is, with its running task', async () => {
  const first = await cluster.init('before');
  await first.run('service', 'create', '-d', '--name', 'app', '--runtime', 'process', 'sleep', '600');
  const [task] = await first.waitForRunning('app', 1);
  assert.equal(await first.stop(), 0);
  const moved = cluster.daemon('after');
  renameSync(first.dataDir, moved.dataDir);
  await moved.start('daemon');
  assert.deepEqual((await moved.waitForRunning('app', 1))[0]?.id, task?.id);
  const { stdout, stderr } = await moved.attempt('info', '--format', '{{.DataDir}}');
  assert.equal(stdout, `${moved.dataDir}\n`, stderr);
  const directory = join(moved.dataDir, 'tasks', task?.id ?? '');
  const seen = await moved.run('exec', 'app', 'sh', '-c', 'echo "$PWD $TMPDIR"');
  assert.equal(seen, `${directory}/work ${directory}/tmp\n`);
  assert.equal(existsSync(first.dataDir), false);
});

test('a client loads the YAML library only for a file with settings', async () => {
  const directory = join(cluster.place.directory, 'client');
  mkdirSync(directory);
  const file = join(directory, 'swarmd.yml');
  const hook = `import { registerHooks } from 'node:module';
    registerHooks({ load(url, context, next) { console.error(url); return next(url, context); } });`;
  const loadsYaml = async (content: string): Promise<boolean> => {
    writeFileSync(file, content);
    const node = [process.execPath, '--import', `data:text/javascript,${encodeURIComponent(hook)}`];
    const args = ['--config', file, '--data-dir', directory, 'info'];
    const { stderr } = await execCommand([...node, join(projectRoot, 'bin/swarmd.ts'), ...args]);
    assert.match(stderr, /cannot connect to the swarmd daemon/);
    return stderr.includes('js-yaml');
  };
  assert.deepEqual(
    [await loadsYaml('# log-level: info\n'), await loadsYaml('log-level: info\n')],
    [false, true],
  );
});
