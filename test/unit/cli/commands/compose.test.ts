/** `swarmd compose`, against managers that store stacks. No task runs. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import type { ServiceView } from '../../../../src/model/api.ts';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';

const FILE = `services:
  db: {image: postgres}
  web:
    image: nginx
    depends_on: [db]
    ports: ["8080:80"]
    environment: {A: file, B: file}
    configs: [site]
    deploy: {replicas: 2}
  cache: {image: redis}
  tool: {image: busybox, profiles: [tools]}
configs: {site: {content: "\${SITE:-one}"}}`;

async function project(t: TestContext, text = FILE) {
  const cli = await ManagedCli.start(t);
  cli.cwd = mkdtempSync(join(tmpdir(), 'swarmd-compose-'));
  t.after(() => rmSync(cli.cwd, { recursive: true }));
  writeFileSync(join(cli.cwd, 'app.yml'), text);
  const compose = async (line: string, exitCode = 0): Promise<string> => {
    const result = await cli.run('compose', '-f', 'app.yml', '-p', 'app', ...line.split(' '));
    assert.equal(result.exitCode, exitCode, result.stdout + result.stderr);
    return exitCode === 0 ? result.stdout : result.stderr;
  };
  const services = async (): Promise<string> => {
    const { stdout } = await cli.run('service', 'ls', '--format', '{{.Name}}={{.Replicas}}');
    return stdout
      .replaceAll(/app_|0\//g, '')
      .trim()
      .replaceAll('\n', ' ');
  };
  return { cli, compose, services };
}

test('up deploys the named services with their dependencies, and keeps the others', async (t) => {
  const { compose, services } = await project(t);
  await compose('up --no-wait --no-deps web');
  assert.equal(await services(), 'web=2');
  await compose('up --no-wait --scale web=3 web');
  assert.equal(await services(), 'db=1 web=3');
  await compose('up --no-wait --remove-orphans tool');
  assert.equal(await services(), 'db=1 tool=1 web=3');
});

test('bad input changes nothing', async (t) => {
  const { compose, services } = await project(t);
  assert.match(await compose('up cach', 1), /no such service in project app: cach.*cache/);
  assert.match(await compose('up --scale web=x', 125), /SERVICE=NUMBER/);
  assert.match(await compose('run -v data:/data web', 125), /--volume takes a path/);
  assert.match(await compose('exec --index 0 web sh', 125), /a number from 1/);
  assert.match(await compose('start', 1), /not deployed/);
  assert.equal(await services(), '');
});

test('config prints the selected services and lists', async (t) => {
  const { compose } = await project(t);
  assert.equal(await compose('config --images web'), 'postgres\nnginx\n');
  assert.equal(await compose('config --profiles'), 'tools\n');
  assert.match(await compose('--profile tools config --services'), /^tool$/m);
  assert.match(await compose('config db'), /^name: app\nservices:\n {2}db:\n {4}image: postgres\nconfigs:/);
});

test('stop changes nothing if one service cannot be stopped', async (t) => {
  const { compose, services } = await project(
    t,
    'services: {a: {image: a}, b: {image: b, deploy: {mode: global}}}',
  );
  await compose('up --no-wait');
  assert.match(await compose('stop', 1), /cannot stop app_b/);
  assert.match(await services(), /^a=1 /);
});

test('stop and restart refuse a service whose anonymous volumes would not last', async (t) => {
  const { cli, compose, services } = await project(t);
  await cli.run('stack', 'deploy', '-c', 'app.yml', 'app');
  for (const verb of ['stop', 'restart'])
    assert.match(await compose(`${verb} db`, 1), /app_db could lose its anonymous volumes/);
  assert.equal(await services(), 'cache=1 db=1 web=2');
});

test("run makes a job from the service's present files, and removes it after a failure", async (t) => {
  const { cli, compose, services } = await project(t);
  await compose('up --no-wait web');
  cli.env['SITE'] = 'two';
  assert.match(await compose('run web', 1), /needs feature level 8 on all nodes/);
  cli.interceptors.set('node.list', () => Promise.resolve([{ description: { featureLevel: 8 } }]));
  const jobs: ServiceView[] = [];
  cli.interceptors.set('service.inspect', async (call) => {
    jobs.push((await call()) as ServiceView);
    throw new SwarmdError('UNAVAILABLE', 'the connection broke');
  });
  assert.match(await compose('run --rm -e B=flag web ls -l', 1), /the connection broke/);
  const { name, task, endpoint } = jobs[0]?.spec ?? assert.fail('no job');
  assert.equal(name, 'app_web-run-1');
  assert.deepEqual(task.container.args, ['ls', '-l']);
  assert.deepEqual(task.container.env, ['A=file', 'B=flag']);
  assert.equal(task.container.configs[0]?.name, 'app_site.v2');
  assert.deepEqual([endpoint.ports, task.networks[0]?.aliases], [[], []]);
  assert.equal(await services(), 'db=1 web=2');
});
