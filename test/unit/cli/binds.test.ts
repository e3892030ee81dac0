import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { refuse } from '../../../src/base/result.ts';
import { prepareBinds } from '../../../src/projects/binds/prepare.ts';
import type { ApiConnection } from '../../../src/cli/context.ts';
import { loadStack } from '../../../src/stacks/compose/load-stack.ts';
import { diskFiles } from '../../../src/cli/commands/stack/compose-files.ts';
import { TestCli } from '../../support/cli.ts';
import { clusterOf } from '../../../src/cli/output/format.ts';

/** The directories that were created beside the file, and the messages, with that directory written as DIR. */
async function prepare(
  t: TestContext,
  web: object,
  nodes: number,
  { isRemote = false, isDryRun = false } = {},
) {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-binds-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const text = JSON.stringify({ services: { web: { image: 'x', ...web } } }).replaceAll('DIR', directory);
  const readFile = () => refuse('no files');
  const plan = loadStack({
    sources: [{ file: 'c.yml', text }],
    stack: 's',
    environment: () => undefined,
    readFile,
    directory,
    home: undefined,
  });
  const api = { call: () => Promise.resolve(Array.from({ length: nodes })) } as unknown as ApiConnection;
  let messages = '';
  const cli = new TestCli().cliEnv((_stream, written) => {
    messages += written;
  });
  const onNode = { createDirectory: (path: string) => void mkdirSync(path, { recursive: true }) };
  await prepareBinds(
    { ...clusterOf(cli, api), files: diskFiles, ...(!isRemote && { onNode }) },
    plan,
    isDryRun,
  );
  return { created: readdirSync(directory), messages: messages.replaceAll(directory, 'DIR') };
}

const relative = { volumes: ['./data:/data'] };

test('a missing relative directory is created, except in a dry run or for a remote daemon', async (t) => {
  assert.deepEqual(await prepare(t, relative, 1), {
    created: ['data'],
    messages: 'Created directory DIR/data\n',
  });
  assert.deepEqual(await prepare(t, relative, 1, { isDryRun: true }), { created: [], messages: '' });
  const remote = await prepare(t, relative, 1, { isRemote: true });
  assert.deepEqual(remote.created, []);
  assert.match(
    remote.messages,
    /^warning: c\.yml:1: services\.web\.volumes\[0\]: DIR\/data is a path of this machine/,
  );
});

test('other missing sources are warnings', async (t) => {
  const created = { type: 'bind', source: 'DIR/c', target: '/c', bind: { create_host_path: true } };
  const volumes = ['DIR/a:/a', { type: 'bind', source: './b', target: '/b' }, created, './{{.Task.Slot}}:/d'];
  const result = await prepare(t, { volumes }, 1);
  assert.deepEqual(result.created, []);
  assert.deepEqual(result.messages.match(/\S+(?= does not exist)/g), ['DIR/a', 'DIR/b']);
});

test('with several nodes a relative path is a warning, unless the service stays on one', async (t) => {
  assert.match((await prepare(t, relative, 3)).messages, /path of this machine, but the cluster has 3 nodes/);
  const deploy = { placement: { constraints: ['node.hostname == a'] } };
  assert.doesNotMatch((await prepare(t, { ...relative, deploy }, 3)).messages, /warning/);
  assert.equal((await prepare(t, { volumes: ['DIR/a:/a'] }, 3)).messages, '');
});
