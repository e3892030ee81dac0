/** From a node's record of a host path to what `up` compares its file with. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { formerUsesOf } from '../../../src/manager/controllers/stacks/former-uses.ts';
import { SUPPORTED_FEATURE_LEVEL } from '../../../src/base/feature-level.ts';
import { isVacantEverywhere } from '../../../src/projects/risk-facts.ts';
import { forgetHostUses, hostUses, recordHostUses } from '../../../src/worker/runtime/docker/host-uses.ts';
import { StackCluster } from '../../support/fixtures/stack-cluster.ts';
import { load } from '../../support/fixtures/stack-files.ts';

test("a service's last host paths count, while they have files and until down -v", async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-host-uses-'));
  t.after(() => rmSync(root, { recursive: true }));
  const { store } = new StackCluster(SUPPORTED_FEATURE_LEVEL);
  const start = (node: string, createdAt: number, volumes: string) => {
    const file = `services: {db: {image: pg, volumes: [${volumes}]}}`;
    const [spec] = load(file, { stack: 'shop', isProject: true }).services;
    const serviceAnnotations = { name: spec.name, labels: { ...spec.labels, 'swarmd.project': 'true' } };
    const task = { id: 't', meta: { createdAt }, serviceAnnotations, spec: spec.task };
    return recordHostUses(join(root, node), task as never);
  };
  const uses = async (filled = ['/srv/old', '/srv/new']) => {
    const vacant = async (paths: readonly string[]) => paths.filter((one) => !filled.includes(one));
    const reports = await Promise.all(['b', 'a'].map((node) => hostUses(join(root, node), 'shop', vacant)));
    const nodes = reports.map((one) => ({ hostUses: one }));
    return formerUsesOf(store, 'shop', nodes).map(({ name, use }) => `${name}:${use.targets.join()}`);
  };
  await start('a', 1, '/srv/old:/data');
  assert.deepEqual(await uses(), ['/srv/old:/data']);
  await start('b', 2, '/srv/new:/pg');
  assert.deepEqual(await uses(), ['/srv/new:/pg']);
  assert.deepEqual(await uses(['/srv/old']), []);
  await start('b', 3, '');
  assert.deepEqual(await uses(), []);
  await start('b', 4, '/srv/new:/pg');
  const down = (at: number) =>
    Promise.all(['a', 'b'].map((node) => forgetHostUses(join(root, node), [{ stack: 'shop', at }])));
  await down(3);
  assert.deepEqual(await uses(), ['/srv/new:/pg']);
  await down(4);
  assert.deepEqual(await uses(), []);
});

test("a stack's later record outdates another node's, and a task that runs once leaves none", async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'swarmd-host-uses-'));
  t.after(() => rmSync(root, { recursive: true }));
  const start = (node: string, createdAt: number, name: string, keys: string) => {
    const [spec] = load(`services: {${name}: {image: pg, ${keys}}}`, { stack: 'shop' }).services;
    const task = { id: 't', meta: { createdAt }, serviceAnnotations: spec, spec: spec.task };
    return recordHostUses(join(root, node), task as never);
  };
  await start('a', 1, 'db', 'volumes: [/srv/pg:/data]');
  await start('b', 2, 'db', 'volumes: []');
  await start('b', 3, 'job', 'volumes: [/srv/pg:/data], deploy: {restart_policy: {condition: none}}');
  const reports = await Promise.all(
    ['a', 'b'].map((node) => hostUses(join(root, node), 'shop', async () => [])),
  );
  assert.equal(reports.flat().length, 2);
  const nodes = reports.map((one) => ({ hostUses: one }));
  assert.deepEqual(formerUsesOf(new StackCluster(SUPPORTED_FEATURE_LEVEL).store, 'shop', nodes), []);
});

test('from another machine, a path is empty only if each node that answers says so', () => {
  const verdict = (...answers) =>
    isVacantEverywhere({ nodes: answers.map((vacantPaths) => ({ isCurrent: true, vacantPaths })) }, '/srv');
  assert.equal(verdict(['/srv'], ['/srv']), true);
  for (const other of [[], undefined]) assert.equal(verdict(['/srv'], other), undefined);
  assert.equal(verdict(), undefined);
});
