/** What the containers of a pod say of it, in every combination of their states. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TaskId } from '../../../src/model/ids.ts';
import {
  dueToStart,
  isSettled,
  memberId,
  type MemberStates,
  parseShape,
  podState,
} from '../../../src/worker/core/pod.ts';
import type { RuntimeTaskState } from '../../../src/worker/types.ts';

const shape = { taskId: 't1' as TaskId, init: ['first', 'second'], sidecars: ['proxy'] };
const NAMES = ['first', 'second', '', 'proxy'];
const WORDS = ['gone', 'created', 'running', 'done', 'failed'] as const;
type Word = (typeof WORDS)[number] | 'starting' | 'unhealthy';

/** States in the order of `NAMES`. */
function statesOf(...words: Word[]): MemberStates {
  const states = new Map<string, RuntimeTaskState>();
  for (const [index, word] of words.entries()) {
    const name = NAMES[index] as string;
    const container = { containerId: name, pid: 1 };
    const base = { taskId: memberId(shape, name), container, ports: [], error: '' };
    if (word === 'created' || word === 'running') states.set(name, { ...base, phase: word });
    else if (word === 'starting' || word === 'unhealthy')
      states.set(name, { ...base, phase: 'running', health: word });
    else if (word !== 'gone')
      states.set(name, {
        ...base,
        phase: 'exited',
        container: { ...container, exitCode: word === 'done' ? 0 : 3 },
      });
  }
  return states;
}

test('a pod runs exactly while a container does, and starts nothing twice or too early', () => {
  let all: Word[][] = [[]];
  for (const _ of NAMES) all = all.flatMap((words) => WORDS.map((word) => words.concat(word)));
  for (const words of all) {
    const [first, second, main, proxy] = words;
    const states = statesOf(...words);
    const state = podState(shape, states);
    const due = dueToStart(shape, states);
    const what = words.join();
    assert.equal(state?.phase === 'running', words.includes('running'), what);
    assert.equal(state?.taskId, states.size === 0 ? undefined : shape.taskId, what);
    for (const name of due) assert.equal(states.get(name)?.phase, 'created', what);
    if (due.includes('second')) assert.equal(first, 'done', what);
    if (due.includes('')) assert.deepEqual([first, second], ['done', 'done'], what);
    // Else the worker would ask for a start again and again.
    if (
      state?.needs === 'start' ||
      (state?.phase === 'created' && state.needs === undefined && proxy === 'created')
    )
      assert.notDeepEqual(due, [], what);
    const isUp = state?.phase === 'running' && isSettled(state) && state.health !== 'unhealthy';
    assert.equal(isUp, main === 'running' && proxy === 'running', what);
  }
});

test('its state says what is left to do, or which container is at fault', () => {
  const cases: [Word[], Partial<RuntimeTaskState>][] = [
    [['created', 'gone', 'created', 'gone'], { phase: 'created', needs: 'create' }],
    [['done', 'running', 'created', 'created'], { waitsFor: 'init container second' }],
    [['done', 'failed', 'created', 'created'], { phase: 'exited', error: 'init container second failed' }],
    [['done', 'done', 'running', 'created'], { needs: 'start' }],
    [['done', 'done', 'running', 'starting'], { waitsFor: 'sidecar proxy' }],
    [['done', 'done', 'running', 'unhealthy'], { health: 'unhealthy', reason: 'sidecar proxy is unhealthy' }],
    [['done', 'done', 'running', 'done'], { reason: 'sidecar proxy ended with exit code 0' }],
    [['done', 'done', 'done', 'running'], { needs: 'stop' }],
    [['done', 'done', 'done', 'failed'], { phase: 'exited', error: '' }],
    [['done', 'done', 'gone', 'failed'], { error: 'its main container was removed by somebody else' }],
  ];
  for (const [words, expected] of cases)
    assert.partialDeepStrictEqual(podState(shape, statesOf(...words)), expected);
});

test('a label makes a container part of no pod but its own', () => {
  const label = JSON.stringify(shape);
  assert.deepEqual(parseShape(label, memberId(shape, 'proxy')), shape);
  for (const forged of [label, '', 'null', '{"init":7}'])
    assert.equal(parseShape(forged, 't2' as TaskId), null);
});

test('a pod that has ended did so well unless a sidecar failed first', () => {
  const errors = [1, 3].map((sidecarMs) => {
    const states = new Map(statesOf('done', 'done', 'done', 'failed'));
    for (const [name, state] of states)
      states.set(name, { ...state, finishedAtMs: name === 'proxy' ? sidecarMs : 2 });
    return podState(shape, states)?.error;
  });
  assert.deepEqual(errors, ['sidecar proxy failed', '']);
});
