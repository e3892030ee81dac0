/**
 * The end-to-end tests run the engine and the program that were asked for.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { readlinkSync, realpathSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { builtBinary } from '../support/swarmd-command.ts';
import { waitFor } from '../support/wait.ts';
import { type OneHost, startOneHost } from './lib/one-host.ts';

let cluster: OneHost;

before(async () => {
  cluster = await startOneHost();
});
after(() => cluster.bed.remove());

test('the engine has the version in SWARMD_TEST_ENGINE, or else that of dockerd on the PATH', async (t) => {
  const { host, daemon } = cluster;
  const expected =
    process.env['SWARMD_TEST_ENGINE'] ||
    /version ([\d.]+)/.exec(await host.run(['dockerd', '--version']))?.[1];
  const version = await waitFor('the node to report its engine', async () => {
    const [node] = await daemon.call('node.list', {});
    return node?.description?.engineVersion || undefined;
  });
  t.diagnostic(`Docker Engine ${version}`);
  assert.ok(
    version.replaceAll(/\D+/g, '.').concat('.').startsWith(`${expected}.`),
    `the tests run on Docker Engine ${version}, not ${expected}`,
  );
});

test('the daemon is the executable', () => {
  assert.equal(readlinkSync(`/proc/${cluster.daemon.pid}/exe`), realpathSync(builtBinary()));
});
