/**
 * `up --follow` of a project with a build, a bound configuration and a written directory.
 * @needs hosts git
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { TestRepository } from '../../support/git-repository.ts';
import { BUSYBOX_IMAGE } from '../lib/images.ts';
import { startOneHost } from '../lib/one-host.ts';

const COMPOSE = `
services:
  web:
    build: ..
    command: [sh, -c, 'echo $$(cat /version /conf/color) \${WORD} >>/data/starts; exec httpd -f -h /data']
    volumes: [./conf:/conf:ro, ./data:/data]
    ports: ["\${PORT}:80"]
    stop_signal: SIGKILL
  tool:
    build: ..
    profiles: [tools]
    depends_on: [web]
    command: [sh, -c, 'echo $$(cat /version /conf/color /own/name /note /data/logo) \${WORD}']
    volumes: [./conf:/conf:ro, ./own:/own:ro, ./data:/data]
    configs: [note]
    networks: [default, tools]
configs: {note: {content: "noted\\n"}}
networks: {tools: {}}
`;

test('each commit is built and deployed, written files last, and a broken build changes nothing', async (t) => {
  const { bed, host, daemon } = await startOneHost();
  t.after(() => bed.remove());
  const repository = new TestRepository(join(bed.directory, 'shop'));
  const swarmd = async (exitCode: number, ...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await daemon.cli(args);
    assert.equal(code, exitCode, `${stdout}${stderr}`);
    return `${stdout}${stderr}`;
  };
  const starts = async (): Promise<string> =>
    (await bed.client.fetch(`http://${host.address}:8080/starts`)).body;

  repository.commit('First', {
    'deploy/compose.yaml': COMPOSE,
    'deploy/.env': 'PORT=8080\nCOMPOSE_PROJECT_NAME=shop\n',
    'deploy/conf/color': 'red\n',
    'deploy/own/name': 'tool\n',
    Dockerfile: `FROM ${BUSYBOX_IMAGE}\nCOPY version /\n`,
    version: '1\n',
  });
  await swarmd(
    0,
    'up',
    '--follow',
    repository.path,
    '-f',
    'deploy/compose.yaml',
    '-e',
    'WORD=kept',
    '--monitor',
    '500ms',
  );
  assert.equal(await starts(), '1 red kept\n');

  repository.commit('Second', { version: '2\n', 'deploy/conf/color': 'blue\n', 'deploy/data/logo': 'a' });
  await swarmd(0, 'stack', 'sync', 'shop');
  assert.equal((await bed.client.fetch(`http://${host.address}:8080/logo`)).body, 'a');
  assert.equal((await bed.client.fetch(`http://${host.address}:8080/.swarmd/sent.json`)).status, 404);
  repository.commit('Explain', { README: 'A shop.\n' });
  await swarmd(0, 'stack', 'sync', 'shop');
  repository.commit('Break', { Dockerfile: `FROM ${BUSYBOX_IMAGE}\nCOPY missing /\n` });
  assert.match(
    await swarmd(1, 'stack', 'sync', 'shop'),
    /deploy\/compose.yaml:4: services.web.build: .*failed/,
  );

  assert.equal(await starts(), '1 red kept\n2 blue kept\n');
  const attempts = await daemon.call('source.attempts', { stack: 'shop' });
  assert.deepEqual(
    attempts.map(({ state }) => state),
    ['deployed', 'deployed', 'unchanged', 'failed'],
  );

  // A profile's service runs from the deployed commit, and not from the broken one.
  const run = ['compose', '-p', 'shop', 'run', '--rm', '-T'];
  const { revision } = await daemon.call('stack.inspect', { stack: 'shop' });
  assert.match(await swarmd(0, ...run, 'tool'), /^2 blue tool noted a kept$/m);
  assert.match(await swarmd(1, ...run, 'tol'), /no such service: tol/);
  assert.partialDeepStrictEqual(await daemon.call('stack.inspect', { stack: 'shop' }), { revision });

  await swarmd(0, 'stack', 'rollback', '--detach=false', 'shop');
  assert.equal((await bed.client.fetch(`http://${host.address}:8080/logo`)).status, 404);
  assert.equal((await bed.client.fetch(`http://${host.address}:8080/.swarmd/sent.json`)).status, 404);
  await swarmd(0, 'stack', 'rollback', '--detach=false', 'shop');
  assert.equal((await bed.client.fetch(`http://${host.address}:8080/logo`)).body, 'a');

  repository.git('revert', '--no-commit', 'HEAD');
  repository.git('rm', '-r', 'deploy/data');
  repository.commit('Remove the logo');
  await swarmd(0, 'stack', 'sync', 'shop');
  assert.equal((await bed.client.fetch(`http://${host.address}:8080/logo`)).status, 404);
  assert.equal(await starts(), '1 red kept\n2 blue kept\n1 red kept\n2 blue kept\n2 blue kept\n');
});
