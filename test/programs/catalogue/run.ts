/**
 * The built-in packages with the real programs, on a manager and two workers.
 * `npm run test:slow -- catalogue` runs this; `npm run test:all` does not. It needs apt-get, micromamba and
 * Debian's python3.
 */
import assert from 'node:assert/strict';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { TrialCluster } from '../../e2e/formats/trial-cluster.ts';
import { startEngineCluster } from '../../e2e/lib/engine-cluster.ts';
import { makeTestBed, type TestBed } from '../../e2e/lib/hosts.ts';
import { missingFor, thisMachine } from '../../support/needs.ts';
import { prometheusScrapesCluster } from './prometheus.ts';
import { makeSparkImage } from './spark-image.ts';
import { installSpark, runJobThroughChanges } from './spark.ts';
import { postgresKeepsData, redisKeepsData } from './stores.ts';

const DOWNLOADS = process.env['SWARMD_TEST_DOWNLOADS'] ?? join(homedir(), '.cache/swarmd-catalogue');

let bed: TestBed;
let cluster: TrialCluster;

before(async () => {
  assert.deepEqual(missingFor('postgres', thisMachine), [], 'this machine lacks what the test needs');
  bed = await makeTestBed({ hosts: 3 });
  const roles = [{ role: 'manager' }, { role: 'worker' }, { role: 'worker' }] as const;
  cluster = new TrialCluster(await startEngineCluster(bed.hosts, roles));
});
after(() => bed.remove());

test('postgres: data outlasts a killed task, a new password and a new installation', () =>
  postgresKeepsData(cluster));

test('redis: data outlasts a killed task, a new password and a new installation', () =>
  redisKeepsData(cluster));

test('prometheus: every node and the labelled tasks are up, and the proxies pass on nothing else', () =>
  prometheusScrapesCluster(cluster));

// Last, because the lost node does not return.
test('spark: a job uses an added worker, and has the right answer although a node is lost', async () => {
  await makeSparkImage(
    cluster.nodes.map(({ engine }) => engine),
    DOWNLOADS,
  );
  await installSpark(cluster);
  await runJobThroughChanges(cluster);
});
