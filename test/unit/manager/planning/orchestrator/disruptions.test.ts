/** Disruption budgets during drains, and growing restart delays. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { forecastNodes } from '../../../../../src/manager/planning/forecast/forecast.ts';
import { dirtySetOf } from '../../../../../src/manager/state/dirty-set.ts';
import { defaultRestartPolicy } from '../../../../../src/model/defaults.ts';
import { STACK_LABEL, type Task } from '../../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { waitingFor } from '../../../../../src/model/status/conditions.ts';
import type { FakeCluster } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec } from '../../../../support/fixtures/planner.ts';
import { ready, replicated, workloadCluster } from '../../../../support/fixtures/rollout.ts';
import { drainHold } from '../../../../support/fixtures/waits.ts';

const HOUR = 3_600_000;
const HOLD = 'the disruption budget of service svc holds the drain: 2 of 3 tasks ready, 2 required';
const database: Partial<ServiceSpec> = {
  mode: replicated(3),
  identity: { start: 'parallel' },
  disruptionBudget: { maxUnavailable: 1 },
  task: makeTaskSpec({
    container: { mounts: [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/d', readOnly: false }] },
  }),
};

const nodesOf = (cluster: FakeCluster, id = 'svc'): string[] =>
  ready(cluster, id)
    .map(({ nodeId }) => nodeId)
    .sort();

/** Three members, of which the one on n1 waits for its drained node, and the one on n2 is held. */
function held(): { cluster: FakeCluster; task: Task } {
  const cluster = workloadCluster();
  cluster.create(database);
  cluster.settle();
  for (const id of ['n1', 'n2']) {
    cluster.setNode(id, 'ready', 'drain');
    cluster.advance(HOUR);
  }
  assert.deepEqual(nodesOf(cluster), ['n2', 'n3']);
  return { cluster, task: ready(cluster).find(({ nodeId }) => nodeId === 'n2') as Task };
}

test('a budget holds a drain and says so, until the missing member is back', () => {
  const { cluster, task } = held();
  assert.equal(drainHold(cluster, task), HOLD);
  cluster.failOver();
  cluster.afterApply = () => assert.ok(ready(cluster).length >= 2);
  cluster.setNode('n1', 'ready', 'active');
  cluster.settle();
  assert.deepEqual(nodesOf(cluster), ['n1', 'n3']);
});

test('a forecast names the budget', () => {
  const { cluster } = held();
  const context = { nowMs: cluster.nowMs, random: seededRandom(7) };
  const outcome = forecastNodes(cluster.store, { lose: [], drain: [cluster.node('n3')] }, context);
  assert.ok(outcome.kind === 'forecast');
  assert.equal(outcome.forecast.moves.find(({ from }) => from === 'host-n3')?.reason, HOLD);
});

test('a forced drain ignores the budget', () => {
  const { cluster } = held();
  const node = cluster.node('n2');
  const object = { ...node, spec: { ...node.spec, forceDrain: true } };
  cluster.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  cluster.settle();
  assert.deepEqual(nodesOf(cluster), ['n3']);
});

test('a task that is not ready is not held', () => {
  const { cluster, task } = held();
  cluster.report(task, 'running', false);
  cluster.settle();
  assert.equal(cluster.store.get('task', task.id)?.status.state, 'shutdown');
});

test('nodes that are drained at once share the budget', () => {
  const cluster = workloadCluster();
  cluster.create(database);
  cluster.settle();
  for (const id of ['n1', 'n2', 'n3']) cluster.setNode(id, 'ready', 'drain');
  cluster.advance(HOUR);
  assert.equal(ready(cluster).length, 2);
});

test('a budget that allows nothing makes the replacement start first, and holds while it has no node', () => {
  const cluster = workloadCluster(2);
  cluster.create({ disruptionBudget: { minAvailable: '100%' } });
  cluster.settle();
  cluster.afterApply = () => assert.ok(ready(cluster).length > 0);
  cluster.setNode('n2', 'ready', 'pause');
  cluster.setNode('n1', 'ready', 'drain');
  cluster.advance(HOUR);
  assert.deepEqual(nodesOf(cluster), ['n1']);
  cluster.setNode('n2', 'ready', 'active');
  cluster.settle();
  assert.deepEqual(nodesOf(cluster), ['n2']);
});

test("a group counts the services of one stack together, and each one's change replans the others", () => {
  const cluster = workloadCluster(1);
  const disruptionBudget = { maxUnavailable: 1, group: 'db' };
  for (const [id, stack] of [
    ['a', 'one'],
    ['b', 'one'],
    ['c', 'two'],
  ] as const)
    cluster.create({ disruptionBudget, labels: { [STACK_LABEL]: stack } }, id);
  cluster.settle();
  cluster.setNode('n1', 'ready', 'drain');
  cluster.advance(HOUR);
  assert.deepEqual(
    ['a', 'b', 'c'].map((id) => ready(cluster, id).length),
    [0, 1, 0],
  );
  const dirty = cluster.store.derived(dirtySetOf);
  dirty.end();
  cluster.scale(0, 'a');
  assert.deepEqual([...(dirty.begin(cluster.nowMs)?.services ?? [])].sort(), ['a', 'b']);
});

test('restart delays grow to their maximum, and a long run or an update resets them', () => {
  const cluster = workloadCluster();
  const backoff = { factor: 2, maxDelayMs: 30_000, resetAfterMs: 60_000 };
  cluster.create({ task: makeTaskSpec({ restart: { ...defaultRestartPolicy, backoff } }) });
  cluster.settle();
  const messages: string[] = [];
  const fail = (): number => {
    cluster.report(ready(cluster)[0] as Task, 'failed');
    cluster.failOver();
    const delayMs = (cluster.settle() ?? 0) - cluster.nowMs;
    messages.push(...cluster.active().map(waitingFor));
    cluster.advance(delayMs);
    return delayMs / 1_000;
  };
  assert.deepEqual([fail(), fail(), fail(), fail(), fail()], [5, 10, 20, 30, 30]);
  assert.equal(messages[2], 'waiting 20s before restart 3 in a row');
  cluster.advance(60_000);
  assert.deepEqual([fail(), fail()], [5, 10]);
  cluster.updateImage('v2');
  cluster.advance(10_000);
  assert.equal(fail(), 5);
});
