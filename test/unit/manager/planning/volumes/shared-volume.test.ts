import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planScheduling } from '../../../../../src/manager/planning/scheduler/scheduler.ts';
import {
  applyAll,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  planContext,
} from '../../../../support/fixtures/planner.ts';

test('two new services with the same volume of a slot come onto the same node', () => {
  const plain = makeTaskSpec();
  const mounts = [
    { type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data', readOnly: false } as const,
  ];
  const spec = { ...plain, container: { ...plain.container, mounts } };
  const names = ['db', 'backup'];
  const store = makeStore({
    nodes: [makeNode('a'), makeNode('b')],
    services: names.map((name) => makeService(name)),
    tasks: names.map((service) => makeTask(service, { service, spec })),
  });
  for (let turn = 0; turn < 2; turn++) applyAll(store, planScheduling(store, planContext()).actions);
  assert.deepEqual(
    [...store.all('task'), ...store.all('volume')].map(({ nodeId }) => nodeId),
    ['a', 'a', 'a'],
  );
});
