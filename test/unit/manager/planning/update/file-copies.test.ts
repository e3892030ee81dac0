/** A service whose read-only bind has a copy. Its files are on node n3. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { awayWarnings } from '../../../../../src/manager/state/copy-warnings.ts';
import { specOnNode } from '../../../../../src/manager/state/directories.ts';
import { secretIdsOf } from '../../../../../src/model/file-references.ts';
import type { SecretId } from '../../../../../src/model/ids.ts';
import { NEW_META } from '../../../../../src/model/meta.ts';
import type { TaskSpec } from '../../../../../src/model/spec.ts';
import { homeAt } from '../../../../../src/model/volumes/directories.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeService } from '../../../../support/fixtures/planner.ts';

function scene() {
  const cluster = new FakeCluster();
  for (const node of cluster.store.all('node')) {
    const description = { ...node.description, featureLevel: LEVEL_0_4, mountsSubpaths: true };
    cluster.apply([
      { kind: 'update', table: 'node', object: { ...node, description }, expect: node.meta.version },
    ]);
  }
  const { task } = makeService('svc').spec;
  const bind = { source: '/srv/shop/conf', target: '/conf' };
  const home = homeAt(cluster.node('n3'));
  const withFiles = (name: string): TaskSpec => {
    const id = name as SecretId;
    cluster.apply([
      {
        kind: 'create',
        table: 'secret',
        object: { id, meta: NEW_META, spec: { name, labels: {}, data: 'eA==' } },
      },
    ]);
    return {
      ...task,
      container: { ...task.container, mounts: [{ ...bind, type: 'bind', readOnly: true }] },
      placement: { ...task.placement, copies: [{ ...bind, home, parts: [{ id, name }] }] },
    };
  };
  cluster.create({ task: withFiles('v1'), mode: { kind: 'replicated', replicas: 2 } });
  /** What the tasks mount once all has settled. */
  const seen = (): string[] => {
    cluster.advance(300_000);
    return cluster
      .up()
      .map((one) => secretIdsOf(specOnNode(cluster.store, one))[0] ?? `bind on ${one.nodeId}`);
  };
  const edit = (name: string): void => cluster.update((spec) => ({ ...spec, task: withFiles(name) }));
  const warnings = (): string[] => cluster.up().flatMap((one) => awayWarnings(cluster.store, one));
  assert.deepEqual(seen(), AT_HOME);
  return { cluster, seen, edit, warnings };
}

const AT_HOME = ['bind on n3', 'bind on n3'];

test('an edit replaces no task at home, and later tasks elsewhere get it', () => {
  const { cluster, seen, edit, warnings } = scene();
  edit('v2');
  assert.deepEqual([seen(), cluster.tasks().length, warnings()], [AT_HOME, 2, []]);
  cluster.setNode('n3', 'down');
  assert.deepEqual(seen(), ['v2', 'v2']);
  assert.match(warnings().join(), /has a copy of \/conf/);
  cluster.removeNode('n3');
  assert.deepEqual(warnings(), []);
});

test('tasks away from home follow edits and rollbacks, and return without a gap', () => {
  const { cluster, seen, edit } = scene();
  cluster.setNode('n3', 'ready', 'drain');
  assert.deepEqual(seen(), ['v1', 'v1']);
  edit('v2');
  assert.deepEqual(seen(), ['v2', 'v2']);
  cluster.rollback();
  assert.deepEqual(seen(), ['v1', 'v1']);
  cluster.scale(1);
  cluster.afterApply = () => assert.ok(cluster.up().length > 0);
  cluster.setNode('n3', 'ready', 'active');
  assert.deepEqual(seen(), ['bind on n3']);
});
