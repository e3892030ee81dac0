/** Reads with `at`, and `history.diff`, as callers of each kind get them. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { operationsWith } from '../../../../../src/model/access/permissions.ts';
import type { ApiResult, LeaderMethod } from '../../../../../src/model/api.ts';
import type { SecretId } from '../../../../../src/model/ids.ts';
import { type Service, STACK_LABEL } from '../../../../../src/model/objects.ts';
import { methodShapes } from '../../../../../src/model/validation/api-schema.ts';
import {
  aNetwork,
  aNode,
  aService,
  aServiceSpec,
  aTask,
  aTaskSpec,
} from '../../../../support/fixtures/builders.ts';
import { apiContext, MemoryLog } from '../../../../support/fixtures/manager.ts';
import { type Host, signal, World } from './hosts.ts';

const VIEWER: Caller = { ...LOCAL_ADMIN, name: 'vi', role: 'viewer' };
const SHOP: Caller = { ...LOCAL_ADMIN, name: 'ci', role: 'deployer', stacks: ['shop'] };

function serviceOf(stack: string, image: string, color: string): Service {
  const task = aTaskSpec({ container: { ...aTaskSpec().container, image, env: [`COLOR=${color}`] } });
  const name = `${stack}_web`;
  return aService(name, { spec: aServiceSpec(name, { labels: { [STACK_LABEL]: stack }, task }) });
}

const world = new World();
let host: Host;
let then = 0;

function call<M extends LeaderMethod>(caller: Caller, method: M, params: object): Promise<ApiResult<M>> {
  const { store: view, history } = host;
  const context = { ...apiContext(new MemoryLog()), caller, view, history, nowMs: () => world.nowMs };
  return runMethod(context, method, params, signal) as Promise<ApiResult<M>>;
}

before(async () => {
  host = await world.join();
  const description = { ...aNode('m1').description, featureLevel: 4 };
  const manager = aNode('m1', { description, manager: { raftId: 1, address: '10.0.0.1:2377' } });
  then = world.commit([
    { kind: 'create', table: 'node', object: manager },
    { kind: 'create', table: 'network', object: aNetwork('old') },
    { kind: 'create', table: 'service', object: serviceOf('shop', 'web:1', 'ochre') },
    { kind: 'create', table: 'service', object: serviceOf('bank', 'web:1', 'ochre') },
    { kind: 'create', table: 'task', object: aTask('t1', 'shop_web', 'running') },
  ]);
  world.advance(60_000);
  const spec = { name: 'key', labels: {}, data: 'AAAA' };
  world.commit([
    {
      kind: 'update',
      table: 'node',
      object: { ...manager, spec: { ...manager.spec, availability: 'drain' } },
      expect: 2,
    },
    { kind: 'delete', table: 'network', id: 'old', expect: null },
    { kind: 'create', table: 'secret', object: { id: 'key' as SecretId, meta: manager.meta, spec } },
    { kind: 'update', table: 'service', object: serviceOf('shop', 'web:2', 'mauve'), expect: 2 },
    { kind: 'delete', table: 'service', id: 'bank_web', expect: null },
    { kind: 'delete', table: 'task', id: 't1', expect: null },
    ...(['running', 'running', 'failed'] as const).map(
      (state, at) => ({ kind: 'create', table: 'task', object: aTask(`u${at}`, 'shop_web', state) }) as const,
    ),
  ]);
});
after(() => world[Symbol.asyncDispose]());

test('the methods that the CLI sends `at` to are those that take it', () => {
  const taking = Object.entries(methodShapes).flatMap(([name, { parameters }]) =>
    'at' in parameters ? name : [],
  );
  assert.deepEqual(taking.toSorted(), operationsWith('readsPast').toSorted());
});

test('a read with `at` has the objects of then', async () => {
  const service = await call(LOCAL_ADMIN, 'service.inspect', { ref: 'shop_web', at: then });
  assert.deepEqual([service.spec.task.container.image, service.taskCounts.running], ['web:1', 1]);
  const idsOf = async (method: 'task.list' | 'stack.list' | 'network.list') =>
    (await call(LOCAL_ADMIN, method, { at: then })).map(({ id }) => id);
  assert.deepEqual(await idsOf('task.list'), ['t1']);
  assert.deepEqual(await idsOf('stack.list'), ['bank', 'shop']);
  assert.deepEqual(await idsOf('network.list'), ['old']);
  await assert.rejects(call(LOCAL_ADMIN, 'node.list', { at: 1e300 }), { code: 'INVALID_ARGUMENT' });
});

test("today's leader is not shown as that of then", async () => {
  assert.equal((await call(LOCAL_ADMIN, 'node.inspect', { ref: 'm1' })).managerStatus?.leader, true);
  const nodes = await call(LOCAL_ADMIN, 'node.list', { at: then });
  nodes.push(await call(LOCAL_ADMIN, 'node.inspect', { ref: 'm1', at: then }));
  assert.deepEqual(
    nodes.map(({ managerStatus }) => managerStatus),
    [undefined, undefined, undefined],
  );
});

test('scopes and masks hold in the past', async () => {
  assert.deepEqual(
    (await call(SHOP, 'service.list', { at: then })).map(({ id }) => id),
    ['shop_web'],
  );
  await assert.rejects(call(SHOP, 'service.inspect', { ref: 'bank_web', at: then }), {
    code: 'PERMISSION_DENIED',
  });
  const seen = JSON.stringify(await call(VIEWER, 'service.list', { at: then }));
  assert.match(seen, /COLOR=/);
  assert.doesNotMatch(seen, /ochre/);
});

async function diffLines(caller: Caller, params: object = {}): Promise<string[]> {
  const { changes } = await call(caller, 'history.diff', { sinceMs: then, ...params });
  return changes.flatMap(({ action, kind, name, fields }) => [
    `${action} ${kind} ${name}`,
    ...fields.map(
      (field) => `${field.path.at(-1)}: ${field.masked ? 'masked' : [field.old, field.new].join(' > ')}`,
    ),
  ]);
}

const SHOP_LINES = ['update service shop_web', 'image: web:1 > web:2', 'COLOR: ochre > mauve'];

test('a difference has each object and field, and counts the tasks', async () => {
  assert.deepEqual(await diffLines(LOCAL_ADMIN), [
    'update node m1',
    'availability: active > drain',
    'remove network old',
    'create secret key',
    'remove service bank_web',
    ...SHOP_LINES,
  ]);
  const { tasks } = await call(LOCAL_ADMIN, 'history.diff', { sinceMs: then });
  const counts = { runningBefore: 1, runningAfter: 2, started: 2, stopped: 1, failed: 1 };
  assert.deepEqual(tasks, [{ serviceId: 'shop_web', service: 'shop_web', ...counts }]);
  assert.deepEqual(await diffLines(LOCAL_ADMIN, { stack: 'shop' }), SHOP_LINES);
  assert.deepEqual(await diffLines(LOCAL_ADMIN, { untilMs: then + 59_999 }), []);
  await assert.rejects(diffLines(LOCAL_ADMIN, { untilMs: then - 1 }), { code: 'INVALID_ARGUMENT' });
});

test('a difference has no neighbour for a scoped caller, and no value or secret for a viewer', async () => {
  assert.deepEqual(await diffLines(SHOP), ['update node m1', 'availability: active > drain', ...SHOP_LINES]);
  await assert.rejects(diffLines(SHOP, { stack: 'bank' }), { code: 'PERMISSION_DENIED' });
  assert.deepEqual((await call({ ...SHOP, stacks: ['bank'] }, 'history.diff', { sinceMs: then })).tasks, []);
  const lines = await diffLines(VIEWER);
  assert.deepEqual(lines.slice(-2), ['image: web:1 > web:2', 'COLOR: masked']);
  assert.ok(!lines.includes('create secret key'));
});
