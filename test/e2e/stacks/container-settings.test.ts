/**
 * Container settings, names and exports on a real engine.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { isEverythingRequired } from '../../support/needs.ts';
import { waitFor } from '../../support/wait.ts';
import { BUSYBOX_IMAGE } from '../lib/images.ts';
import { type OneHost, startOneHost } from '../lib/one-host.ts';

/** Prints `ENTRYPOINT CMD` unless they are replaced. */
const ECHO_IMAGE = 'swarmd-test/echo:1';

let one: OneHost;
before(async () => {
  one = await startOneHost();
  const body = { Image: BUSYBOX_IMAGE, Entrypoint: ['echo', 'ENTRYPOINT'], Cmd: ['CMD'] };
  const { Id } = await one.engine.callJson<{ Id: string }>({
    method: 'POST',
    path: '/containers/create',
    json: body,
  });
  await one.engine.callJson({ method: 'POST', path: `/commit?container=${Id}&repo=${ECHO_IMAGE}` });
});
after(() => one.bed.remove());

async function deploy(stack: string, text: string): Promise<string> {
  const file = join(one.host.directory, `${stack}.yml`);
  writeFileSync(file, text);
  return await one.daemon.run('stack', 'deploy', '-c', file, stack);
}

const printing = (script: string, more: object = {}): object => ({
  image: BUSYBOX_IMAGE,
  command: ['sh', '-c', `${script}; sleep 3600`],
  stop_signal: 'KILL',
  ...more,
});

function outputOf(service: string): Promise<string> {
  const read = async (): Promise<string> =>
    (await one.daemon.run('service', 'logs', '--raw', service)).trim() || assert.fail('no output');
  return waitFor(`the output of ${service}`, read, { timeoutMs: 40_000 });
}

function failureOf(service: string): Promise<string> {
  const read = async (): Promise<string> =>
    (await one.daemon.tasks(service)).find(({ status }) => status.error !== '')?.status.error ??
    assert.fail('no error');
  return waitFor(`an error of ${service}`, read, { timeoutMs: 40_000 });
}

test('settings reach the container', async () => {
  const echo = { image: ECHO_IMAGE, restart: 'no' };
  const services = {
    list: { ...echo, entrypoint: [], command: ['echo', 'own'] },
    text: { ...echo, entrypoint: '', command: ['echo', 'own'] },
    bare: { ...echo, command: [] },
    braces: printing('echo "$$A $$B"', { environment: { A: '{{ year }}', B: '{{.Task.Slot}}' } }),
    bind: printing('touch /data/made && echo written', { volumes: ['./data:/data'], pull_policy: 'never' }),
    absent: { ...echo, image: 'swarmd-test/absent:1', pull_policy: 'never' },
    sandboxed: { ...echo, runtime: 'runsc' },
  };
  await deploy('s', JSON.stringify({ services }));
  const expected = {
    list: 'own',
    text: 'own',
    bare: 'ENTRYPOINT',
    braces: '{{ year }} 1',
    bind: 'written',
  };
  for (const [key, output] of Object.entries(expected)) assert.equal(await outputOf(`s_${key}`), output, key);
  assert.ok(existsSync(join(one.host.directory, 'data/made')));
  assert.match(await failureOf('s_absent'), /is not on this node, and its pull policy is never/);
  assert.equal(await failureOf('s_sandboxed'), 'no suitable node (engine has no runtime runsc on 1 node)');
});

test('a privileged container can mount', async (t) => {
  // Engine 20.10 asks for every capability, and so fails where root lacks one.
  const probe = { Image: BUSYBOX_IMAGE, Cmd: ['true'], HostConfig: { Privileged: true } };
  try {
    await one.engine.runContainer(probe);
  } catch (error) {
    if (isEverythingRequired()) throw error;
    return t.skip(`the engine cannot start privileged containers on this machine: ${String(error).trim()}`);
  }
  const privileged = printing('mount -t tmpfs none /tmp && echo mounted', {
    privileged: true,
    runtime: 'runc',
  });
  await deploy('p', JSON.stringify({ services: { privileged } }));
  assert.equal(await outputOf('p_privileged'), 'mounted');
});

test('names resolve, and deploying the export changes nothing', async () => {
  const names = ['search.indexer', 'tasks.search.indexer', 'search.indexer.1', 'shop_index', 'store'];
  const fetchAll = `echo $$(for name in ${names.join(' ')}; do until timeout 2 wget -qO- $$name 2>/dev/null; do sleep 0.2; done; done)`;
  const file = (page: string): string =>
    JSON.stringify({
      services: {
        'search.indexer': printing('httpd -f -h /www', {
          container_name: 'shop_index',
          networks: ['chat.example'],
          configs: [{ source: 'page', target: '/www/index.html' }],
          secrets: ['key'],
        }),
        web: printing(fetchAll, { links: ['search.indexer:store'], networks: ['chat.example'] }),
      },
      networks: { 'chat.example': {} },
      configs: { page: { content: page } },
      secrets: { key: { content: `sesame ${page}` } },
    });
  await deploy('n', file('a\n'));
  assert.equal(await outputOf('n_web'), 'a a a a a');
  await deploy('n', file('b\n'));
  const exported = await one.daemon.run('stack', 'export', 'n');
  assert.doesNotMatch(exported, /sesame/);
  const versions = (): Promise<string> =>
    one.daemon.run('service', 'inspect', '--format', '{{json .Spec}}', 'n_web', 'n_search.indexer');
  const deployed = await versions();
  await deploy('n', exported);
  assert.equal(await versions(), deployed);
  assert.match(await one.daemon.run('stack', 'export', 'n', '--revision', '1'), /content: \|\n +a\n/);
});
