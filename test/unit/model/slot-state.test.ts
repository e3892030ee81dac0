/** The classification of a slot: one state, and for several tasks one cause. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Task } from '../../../src/model/objects.ts';
import { groupSlots } from '../../../src/model/slots/slot.ts';
import { classifySlot, handoverPhase } from '../../../src/model/slots/slot-state.ts';
import { countsAsRunning } from '../../../src/model/slots/task-phase.ts';
import { makeNode, makeService, makeTask } from '../../support/fixtures/planner.ts';

type Overrides = Parameters<typeof makeTask>[1];

const nodes = [
  makeNode('n1'),
  makeNode('drained', { spec: { availability: 'drain' } }),
  makeNode('engineless', { description: { runtimes: [] } }),
];
const up = { node: 'n1', status: { state: 'running' } } as const;
const starting = { node: 'n1', status: { state: 'starting' } } as const;
const prepared = { node: 'n1', desiredState: 'ready', status: { state: 'ready' } } as const;
const failed = { node: 'n1', status: { state: 'failed' } } as const;
const unhealthy = { node: 'n1', status: { state: 'running', healthy: false } } as const;
const outdated = { specVersion: 0 };

/** The state of a slot with the tasks `a`, `b`, …, oldest first. Version 0 is outdated. */
function stateOf(...given: Overrides[]): string {
  const tasks = given.map((overrides, at) => {
    const task = makeTask('abc'.charAt(at), overrides);
    return { ...task, meta: { ...task.meta, createdAt: at } };
  });
  const [slot = { active: [], finished: null }] = groupSlots(makeService('svc'), tasks.toReversed(), false);
  const state = classifySlot(slot, {
    nodeOf: ({ nodeId }) => nodes.find(({ id }) => id === nodeId),
    isOutdated: ({ specVersion }) => specVersion === 0,
    mayServeOn: () => true,
  });
  if (state.kind === 'empty') return 'empty';
  if (state.kind === 'finished') return `finished ${state.task.id}`;
  const own =
    state.kind === 'handover'
      ? `${state.cause} ${state.old.id}>${state.next.id}`
      : `${state.kind} ${state.task.id}`;
  return [own, ...state.surplus.map(({ id }) => `-${id}`)].join(' ');
}

const movedFrom = (id: string) => ({ movedFrom: id as Task['id'] });

describe('the state of a slot', () => {
  const cases: [string, Overrides[], string][] = [
    ['a removed task leaves it', [{ ...up, desiredState: 'remove' }], 'empty'],
    ['a task that is stopping does not fill it', [{ ...up, desiredState: 'shutdown' }], 'empty'],
    ['a task that is not restarted', [{ ...failed, desiredState: 'shutdown', finished: true }], 'finished a'],
    ['a restart', [{ ...failed, desiredState: 'shutdown' }, prepared], 'starting b'],
    ['a healthy task', [up], 'serving a'],
    ['an unhealthy task', [unhealthy], 'unready a'],
    ['a task that waits for its node', [{ ...up, outage: 'waiting' }], 'unreachable a'],
    ['a task that was given up', [{ ...up, outage: 'given-up' }], 'lost a'],
    ['a task whose node came back', [{ ...up, outage: 'over' }], 'serving a'],
    ['a task that has just failed', [failed], 'ended a'],
    ['an update', [{ ...up, ...outdated }, starting], 'update a>b'],
    ['an update with a further new task', [{ ...up, ...outdated }, failed, starting], 'update a>c -b'],
    ['a drain', [{ ...up, node: 'drained' }, starting], 'drain a>b'],
    ['a drain that was called off', [up, starting], 'serving a -b'],
    ['a drain during an update', [{ ...up, ...outdated, node: 'drained' }, starting], 'drain a>b'],
    ['a drain prefers the task that is up', [{ ...up, node: 'drained' }, up, starting], 'drain a>b'],
    ['a move', [up, { ...starting, ...movedFrom('a') }], 'rebalance a>b'],
    [
      'a drain during a move',
      [
        { ...up, node: 'drained' },
        { ...starting, ...movedFrom('a') },
      ],
      'drain a>b',
    ],
    ['an earlier move', [{ ...unhealthy, ...movedFrom('gone') }, up], 'serving b -a'],
    ['a lost engine', [{ ...up, node: 'engineless' }, prepared], 'engine-lost a>b'],
    ['a lost engine during an update', [{ ...up, ...outdated, node: 'engineless' }, prepared], 'update a>b'],
    [
      'a lost engine, with a successor of other settings',
      [
        { ...up, ...outdated, node: 'engineless' },
        { ...prepared, origin: { kind: 'node-down', taskId: 'a' } },
      ],
      'engine-lost a>b',
    ],
  ];
  for (const [name, tasks, expected] of cases) it(name, () => assert.equal(stateOf(...tasks), expected));
});

it('a handover is as far as its next task', () => {
  const phases: [Overrides, string][] = [
    [{ status: { state: 'pending', error: 'no suitable node' } }, 'unplaced'],
    [{ node: 'n1', status: { state: 'pending', error: 'no suitable node' } }, 'unplaced'],
    [{ status: { state: 'new', error: 'no address' } }, 'unplaced'],
    [{ node: 'n1', status: { state: 'preparing' } }, 'under-way'],
    [prepared, 'under-way'],
    [starting, 'under-way'],
    [unhealthy, 'under-way'],
    [up, 'up'],
    [failed, 'failed'],
  ];
  for (const [task, phase] of phases) assert.equal(handoverPhase(makeTask('t', task)), phase);
});

it('a task counts as running if it is unhealthy, but not if its node is down', () => {
  const tasks: Overrides[] = [up, unhealthy, starting, { ...up, outage: 'waiting' }, failed];
  assert.deepEqual(
    tasks.map((task) => countsAsRunning(makeTask('t', task))),
    [true, true, false, false, false],
  );
});
