/** What everyday commands and an idle manager load decides their time and their memory. Always runs the checkout. */
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, it } from 'node:test';
import { projectRoot } from '../../tools/imports/check.ts';
import { Daemon, plainPlace } from '../e2e/lib/daemon.ts';
import { NODE_FLAGS, waitUntilReady } from './lib/cluster.ts';

const directory = mkdtempSync(join(tmpdir(), 'swarmd-modules-'));
const recordOf = (name: string): Record<string, string> => ({
  SWARMD_TEST_MODULES: join(directory, `${name}.txt`),
});
const daemon = new Daemon(plainPlace(directory), 'manager', { env: recordOf('manager') });
const recorder = join(projectRoot, 'test/support/record-modules.ts');
daemon.command = [process.execPath, '--import', recorder, '--', join(projectRoot, 'bin/swarmd.cjs')];

before(async () => {
  await daemon.start('init', ...NODE_FLAGS);
  await waitUntilReady(daemon, daemon);
});
after(() => {
  daemon.destroy();
  rmSync(directory, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
});

/** Packages by name, files by their path below src/, and Node's modules as `node:NAME`. */
function loadedBy(name: string): string[] {
  const urls = readFileSync(join(directory, `${name}.txt`), 'utf8')
    .trim()
    .split('\n');
  const nameOf = (url: string): string =>
    /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(url)?.[1] ?? url.replace(/.*\/src\//, 'src/');
  return [...new Set(urls.map(nameOf))];
}

const HEAVY_FOR_COMMANDS =
  /^node:(crypto|tls|https?|http2|zlib|readline|dns)|^src\/(manager|worker|raft|pki|daemon\/daemon|cli\/flags\/daemon|model\/(settings\/entries|validation\/schema)|stacks\/(formats|compose\/yaml))/;
const COMMAND_FILES_MAX = 175;

for (const command of ['service ls', 'node ls', 'stack ls', 'network ls', 'secret ls', 'route ls']) {
  it(`${command} loads little`, async () => {
    const { code, stderr } = await daemon.cli(command.split(' '), { env: recordOf(command) });
    assert.equal(code, 0, stderr);
    const loaded = loadedBy(command);
    assert.deepEqual(
      loaded.filter((name) => !/^(src\/|node:|file:)/.test(name)),
      ['commander'],
    );
    assert.deepEqual(
      loaded.filter((name) => HEAVY_FOR_COMMANDS.test(name)),
      [],
    );
    assert.ok(loaded.length <= COMMAND_FILES_MAX, `${loaded.length} modules: ${loaded.join(' ')}`);
  });
}

const HEAVY_FOR_MANAGERS =
  /^(ajv|pino|light-my-request|@peculiar\/.*|acme-client|undici|openid-client|jose|protobufjs|re2js|dockerode|js-yaml|tar-stream|yauzl)$|^src\/(kubernetes\/server|manager\/controllers\/kubernetes\/(schema|views)|ingress\/http|cli\/commands\/(service|stack|project))\//;

it('an idle manager loads no feature that it does not use', () => {
  const loaded = loadedBy('manager');
  assert.ok(loaded.includes('src/manager/manager.ts'));
  assert.deepEqual(
    loaded.filter((name) => HEAVY_FOR_MANAGERS.test(name)),
    [],
  );
});
