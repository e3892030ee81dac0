/** Groups that no node can take as a whole. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Task } from '../../../../../src/model/objects.ts';
import type { TaskSpec } from '../../../../../src/model/spec.ts';
import type { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { currentCluster } from '../../../../support/fixtures/rollout.ts';

const shares = [{ kind: 'network', service: 'vpn' }] as const;
const mode = { kind: 'replicated', replicas: 1 } as const;
const on = (nodes: string): TaskSpec =>
  makeTaskSpec({ placement: { constraints: [`node.id in (${nodes})`] } });

for (const [where, allowed, expected] of [
  ['beside a future sharer', 'n1,n2', 'n2'],
  ['alone if it cannot join a future sharer', 'n1', 'n1'],
] as const)
  test(`while a new member fits nowhere, a failed provider restarts ${where}`, () => {
    const cluster = currentCluster();
    const nodes = (): string[] => cluster.up('vpn').map(({ nodeId }) => nodeId);
    cluster.create({ mode, task: on('n2'), rollout: { strategy: 'on-delete' } }, 'app');
    cluster.settle();
    cluster.create({ mode, task: on(allowed) }, 'vpn');
    cluster.settle();
    cluster.create({ mode, task: { ...on('none'), shares } }, 'misfit');
    cluster.update((spec) => ({ ...spec, task: { ...spec.task, shares } }), 'app');
    cluster.settle();
    assert.deepEqual(nodes(), ['n1']);
    cluster.report(cluster.up('vpn')[0] as Task, 'failed');
    cluster.advance(60_000);
    assert.deepEqual(nodes(), [expected]);
  });

test('an update does not take a group off a drained node while its sharers together would exceed their budget', () => {
  const cluster = currentCluster(2);
  cluster.create({ mode, task: on('n1,n2'), disruptionBudget: { minAvailable: 1 } }, 'vpn');
  const task = makeTaskSpec({ shares });
  cluster.create({ mode: { ...mode, replicas: 2 }, task, disruptionBudget: { minAvailable: 1 } }, 'app');
  cluster.settle();
  cluster.setNode('n1', 'ready', 'drain');
  cluster.advance(60_000);
  cluster.updateImage('vpn:2', 'vpn');
  cluster.advance(60_000);
  const nodes = (): string[] => cluster.up('app').map(({ nodeId }) => nodeId);
  assert.deepEqual(nodes(), ['n1', 'n1']);
  assert.match(cluster.active('vpn').at(-1)?.status.error ?? '', /budget of service app holds the drain/);
  cluster.update(({ disruptionBudget: _none, ...spec }) => spec, 'app');
  cluster.advance(60_000);
  assert.deepEqual(nodes(), ['n2', 'n2']);
});

test('a sharer names its provider instead of the nodes once that has ended for good', () => {
  const cluster = currentCluster();
  cluster.create({ mode, task: makeTaskSpec({ restart: { condition: 'none' } }) }, 'vpn');
  cluster.settle();
  cluster.create({ mode, task: { ...on('none'), shares } }, 'app');
  cluster.settle();
  const status = (): Task['status'] => (cluster.active('app')[0] as Task).status;
  assert.match(status().error, /^no suitable node/);
  cluster.report(cluster.up('vpn')[0] as Task, 'failed');
  cluster.advance(60_000);
  assert.equal(status().error, '');
  assert.equal(status().message, 'waiting for the service that it shares with: vpn.1 does not run');
});

test('so it does once the job that it shares with has completed', () => {
  const cluster = currentCluster();
  cluster.create({ mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } }, 'vpn');
  cluster.settle();
  cluster.create({ mode, task: { ...on('none'), shares } }, 'app');
  cluster.settle();
  cluster.report(cluster.tasks('vpn')[0] as Task, 'complete');
  cluster.advance(60_000);
  assert.match((cluster.active('app')[0] as Task).status.message, /shares with: vpn\.0 does not run$/);
});

/** `app` shares with `vpn` on n1. A dependency holds it at the settings `bad`, although that change was undone. */
function heldAtUndoneChange(bad: Partial<TaskSpec>): FakeCluster {
  const cluster = currentCluster();
  cluster.create({ mode }, 'vpn');
  cluster.create({ mode, task: on('n2') }, 'other');
  const good = { ...on('n1'), shares };
  cluster.create({ mode, task: good }, 'app');
  cluster.settle();
  const service = cluster.service('app');
  const task = { ...good, container: { ...good.container, image: 'bad' }, ...bad };
  const released = { specVersion: 2, task, endpoint: service.spec.endpoint, labels: service.spec.labels };
  const dependsOn = [{ service: 'missing', condition: 'healthy', required: true, restart: false }] as const;
  const object = {
    ...service,
    spec: { ...service.spec, dependsOn },
    specVersion: 3,
    dependencyStatus: { hold: { released } },
  };
  cluster.apply([{ kind: 'update', table: 'service', object, expect: service.meta.version }]);
  return cluster;
}

const isBad = (cluster: FakeCluster): boolean[] =>
  cluster.up('app').map(({ spec }) => spec.container.image === 'bad');
const anywhere = { placement: makeTaskSpec().placement };

test('under a hold at an undone change, a sharer that follows its provider keeps the good version', () => {
  const cluster = heldAtUndoneChange({});
  cluster.report(cluster.up('vpn')[0] as Task, 'failed');
  cluster.advance(60_000);
  assert.deepEqual(isBad(cluster), [false]);
  assert.equal(cluster.up('app')[0]?.providers?.[0]?.taskId, cluster.up('vpn')[0]?.id);
});

test('its group does not move to a node that only the undone change would fit', () => {
  const cluster = heldAtUndoneChange(anywhere);
  const before = cluster.up('app');
  cluster.create({ mode, task: { ...on('n2'), shares } }, 'new');
  cluster.advance(60_000);
  assert.deepEqual(cluster.up('app'), before);
});

test('it gets the undone change if that has put it in another group', () => {
  const cluster = heldAtUndoneChange({ ...anywhere, shares: [{ kind: 'network', service: 'other' }] });
  cluster.report(cluster.up('vpn')[0] as Task, 'failed');
  cluster.advance(60_000);
  assert.deepEqual(isBad(cluster), [true]);
});
