/**
 * Names keep resolving in a container while its daemon restarts, has crashed, is upgraded or is locked.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { memoryOf } from '../../../bench/lib/results.ts';
import { isPlaneOf } from '../../../src/data-plane/files.ts';
import { waitFor } from '../../support/wait.ts';
import { deployWeb, PUBLISHED_PORT, restartTenTimes } from '../lib/daemon-restarts.ts';
import { type OneHost, startOneHost } from '../lib/one-host.ts';

let site: OneHost;
let enter: string[];

before(async () => {
  site = await startOneHost();
  enter = await deployWeb(site);
});
after(() => site.bed.remove());

test('no lookup fails during ten restarts, and only the upgrade replaces the process', async () => {
  const { lookups, failures, pids } = await restartTenTimes(site, enter);
  assert.deepEqual(failures, []);
  assert.ok(lookups >= 100, `${lookups} lookups`);
  const [first, last] = [pids[0], pids.at(-1)];
  assert.notEqual(first, last);
  assert.deepEqual(pids, [...Array.from({ length: 7 }, () => first), last, last, last, last]);
});

test('the process uses at most 60 MiB', async () => {
  const pid = site.daemon.dataPlanePid() ?? assert.fail('no data plane');
  await waitFor('the memory of its start to be returned', () => memoryOf(pid).rss <= 60 * 1024 ** 2);
});

test('leave stops the process, frees its ports and removes its files', async () => {
  const { daemon, host } = site;
  const pid = daemon.dataPlanePid() ?? assert.fail('no data plane');
  const listening = (): Promise<string> => host.run(['ss', '-Hltn', `sport = ${PUBLISHED_PORT}`]);
  assert.notEqual(await listening(), '');
  await daemon.call('node.leave', { force: true, stay: true }, 60_000);
  assert.equal(isPlaneOf(daemon.dataDir, pid), false);
  assert.equal(await listening(), '');
  assert.deepEqual(
    readdirSync(daemon.dataDir).filter((name) => name.startsWith('data-plane')),
    [],
  );
});
