/** A project's container is found by Compose's name, by `container_name` and by its id. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { logSourceId, reachableTask } from '../../../../src/manager/access/visibility.ts';
import { findTask } from '../../../../src/manager/calls/lookup.ts';
import { findLogSource, findReachableTask } from '../../../../src/manager/calls/task-lookup.ts';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import type { Task } from '../../../../src/model/objects.ts';
import { CONTAINER_NAME_LABEL } from '../../../../src/model/stack/compose-names.ts';
import { aNode, aService, aServiceSpec, aTask } from '../../../support/fixtures/builders.ts';
import { MemoryLog } from '../../../support/fixtures/manager.ts';
import { projectTask } from '../../../support/fixtures/project-tasks.ts';

const named = (name: string) => ({ labels: { [CONTAINER_NAME_LABEL]: name } });

function stateOf(...tasks: Task[]): MemoryLog {
  const log = new MemoryLog();
  for (const object of tasks) {
    log.nowMs++;
    log.apply([{ kind: 'create', table: 'task', object }]);
  }
  return log;
}

test('each name and id leads to the task that has the container', () => {
  const oneOff = { labels: { 'swarmd.project': '', 'swarmd.one-off': 'shop_web' } };
  const tasks = [
    projectTask('shop_web.1', '1', { state: 'shutdown' }),
    projectTask('shop_web.1', '1'),
    projectTask('shop_web.1', '2', { state: 'failed' }),
    projectTask('shop_web.2', '3', { state: 'complete' }),
    projectTask('shop_sql.1', '4', named('db')),
    projectTask('shop_sql.2', '5', named('db')),
    projectTask('shop_web-run-1.0', '6', oneOff),
    projectTask('shop_shell.0', '7', oneOff),
    projectTask('swarm_web.1', '8', { labels: { 'swarmd.project': '' } }),
    projectTask('shop_old.1', '9', { labels: { 'swarmd.compose-names': 'false' } }),
  ];
  const { store } = stateOf(...tasks);
  const expected = {
    'shop-web-1': 1,
    ['1'.repeat(12)]: 1,
    'shop-web-2': 3,
    db: 4,
    'shop-sql-2': 5,
    'shop-web-run-1': 6,
    shell: 7,
  };
  for (const find of [findTask, findReachableTask, findLogSource]) {
    for (const [ref, at] of Object.entries(expected)) assert.equal(find(store, ref).id, tasks[at]?.id, ref);
    for (const ref of ['swarm-web-1', 'shop-old-1', 'shop-web-3'])
      assert.throws(() => find(store, ref), { code: 'NOT_FOUND' });
  }
});

test('in a start-first update the name stays with the container that serves', () => {
  const old = projectTask('shop_web.1', '1');
  const { store } = stateOf(old, projectTask('shop_web.1', '2'));
  assert.equal(findReachableTask(store, 'shop-web-1').id, old.id);
});

test("a task from before the upgrade gets its service's container_name", () => {
  const task = projectTask('shop_sql.1', '1');
  const log = stateOf(task);
  const spec = aServiceSpec('shop_sql', {
    labels: { ...task.serviceAnnotations.labels, ...named('shop').labels },
  });
  log.apply([{ kind: 'create', table: 'service', object: aService('shop_sql', { spec }) }]);
  assert.equal(findLogSource(log.store, 'shop').id, task.id);
});

test("a container_name does not replace another task's name or id", () => {
  const task = projectTask('shop_web.1', '1');
  for (const ref of [task.id, task.id.slice(0, 12), 'shop_web.1', '1'.repeat(12)]) {
    const { store } = stateOf(task, projectTask('other_web.1', '2', named(ref)));
    for (const find of [findReachableTask, findLogSource]) assert.equal(find(store, ref).id, task.id, ref);
  }
});

test("names are resolved among the caller's stacks", () => {
  const own = projectTask('shop_sql.1', '1', named('sql'));
  const { store: view } = stateOf(
    own,
    projectTask('blog_sql.1', '2', named('sql')),
    projectTask('blog_web.1', '3'),
  );
  const context = { view, caller: { ...LOCAL_ADMIN, role: 'deployer', stacks: ['shop'] } } as const;
  assert.equal(reachableTask(context, 'sql').id, own.id);
  for (const find of [reachableTask, logSourceId])
    for (const ref of ['blog-web-1', '3'.repeat(64)])
      assert.throws(() => find(context, ref), { code: 'PERMISSION_DENIED' });
  for (const find of [findReachableTask, findLogSource])
    assert.throws(() => find(view, 'sql'), /2 containers of blog_sql and shop_sql/);
});

test('a service leads to the successor of a task whose node is down', () => {
  const dead = aNode('dead', { status: { ...aNode('dead').status, state: 'down' } });
  const log = stateOf(aTask('old', 'db', 'running', { nodeId: dead.id, desiredState: 'shutdown' }));
  log.apply([
    { kind: 'create', table: 'node', object: dead },
    { kind: 'create', table: 'service', object: aService('db') },
  ]);
  assert.equal(findReachableTask(log.store, 'db').id, 'old');
  log.nowMs++;
  log.apply([{ kind: 'create', table: 'task', object: aTask('new', 'db', 'running') }]);
  for (const ref of ['db', 'db.1']) assert.equal(findReachableTask(log.store, ref).id, 'new');
});
