/** The state of a pod, for every combination of the states of its containers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TaskId } from '../../../../src/model/ids.ts';
import {
  dueToStart,
  isSettled,
  type MemberStates,
  parseShape,
  podState,
} from '../../../../src/worker/core/pod.ts';
import { memberId } from '../../../../src/model/workload/member-id.ts';
import type { RuntimeTaskState } from '../../../../src/worker/types.ts';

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
    // Otherwise the worker would request a start forever.
    if (
      state?.needs === 'start' ||
      (state?.phase === 'created' && state.needs === undefined && proxy === 'created')
    )
      assert.notDeepEqual(due, [], what);
    const isUp = state?.phase === 'running' && isSettled(state) && state.health !== 'unhealthy';
    assert.equal(isUp, main === 'running' && proxy === 'running', what);
  }
});

test('the state of a pod names the pending operation, or the container at fault', () => {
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
    [['done', 'done', 'gone', 'failed'], { error: 'its main container was removed by another program' }],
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

test('an exited pod succeeded unless a sidecar failed first', () => {
  const errors = [1, 3].map((sidecarMs) => {
    const states = new Map(statesOf('done', 'done', 'done', 'failed'));
    for (const [name, state] of states)
      states.set(name, { ...state, finishedAtMs: name === 'proxy' ? sidecarMs : 2 });
    return podState(shape, states)?.error;
  });
  assert.deepEqual(errors, ['sidecar proxy failed', '']);
});

test('a sidecar that may exit fails its task only with another code than 0', () => {
  const relaxed = { ...shape, mayExit: ['proxy'] };
  const healthWith = (proxy: Word) => podState(relaxed, statesOf('done', 'done', 'running', proxy))?.health;
  assert.deepEqual(
    [healthWith('done'), healthWith('gone'), healthWith('failed')],
    [undefined, undefined, 'unhealthy'],
  );
  assert.equal(podState(relaxed, statesOf('done', 'done', 'done', 'running'))?.needs, 'stop');
});

test('a job is complete only when such a sidecar has succeeded too', () => {
  const job = { ...shape, mayExit: ['proxy'], awaitsSidecars: true } as const;
  const cases: [Word, Word, Partial<RuntimeTaskState>][] = [
    ['done', 'created', { phase: 'running', needs: 'start' }],
    ['done', 'running', { phase: 'running', waitsFor: 'sidecar proxy' }],
    ['done', 'done', { phase: 'exited', error: '' }],
    ['done', 'failed', { phase: 'exited', error: 'sidecar proxy failed' }],
    ['failed', 'running', { needs: 'stop' }],
  ];
  for (const [main, proxy, expected] of cases) {
    const states = new Map(statesOf('done', 'done', main, proxy));
    for (const [name, state] of states)
      states.set(name, { ...state, finishedAtMs: name === 'proxy' ? 3 : 2 });
    assert.partialDeepStrictEqual(podState(job, states), expected);
  }
});

/** `first` stays as a sidecar. */
const early = { ...shape, early: ['first'] };

test('with an early sidecar too, a pod runs exactly while a container does, and never waits for nothing', () => {
  let all: Word[][] = [[]];
  for (const name of NAMES) {
    const possible: readonly Word[] = name === 'first' ? [...WORDS, 'starting', 'unhealthy'] : WORDS;
    all = all.flatMap((words) => possible.map((word) => words.concat(word)));
  }
  for (const words of all) {
    const [first, second, main, proxy] = words;
    const states = statesOf(...words);
    const state = podState(early, states);
    const due = dueToStart(early, states);
    const what = words.join();
    const runs = [...states.values()].some(({ phase }) => phase === 'running');
    assert.equal(state?.phase === 'running', runs, what);
    if (due.includes('second')) assert.equal(first, 'running', what);
    if (due.includes('')) assert.deepEqual([first, second], ['running', 'done'], what);
    if (state?.needs === 'start') assert.notDeepEqual(due, [], what);
    const isUp = state?.phase === 'running' && isSettled(state) && state.health !== 'unhealthy';
    if (isUp)
      assert.deepEqual(
        [main, proxy, states.get('first')?.phase !== 'exited'],
        ['running', 'running', true],
        what,
      );
  }
});

test('an early sidecar is waited for, and its exit or the failure of a later init container ends the pod', () => {
  const cases: [Word[], Partial<RuntimeTaskState>][] = [
    [['created', 'gone', 'gone', 'gone'], { phase: 'created', needs: 'create' }],
    [['starting', 'created', 'created', 'created'], { waitsFor: 'sidecar first' }],
    [
      ['unhealthy', 'created', 'created', 'created'],
      { health: 'unhealthy', reason: 'sidecar first is unhealthy' },
    ],
    [['running', 'created', 'created', 'created'], { needs: 'start' }],
    [['running', 'running', 'created', 'created'], { waitsFor: 'init container second' }],
    [['running', 'failed', 'created', 'created'], { needs: 'stop' }],
    [['failed', 'running', 'created', 'created'], { needs: 'stop' }],
    [['running', 'gone', 'created', 'created'], { needs: 'create' }],
    [
      ['done', 'created', 'created', 'created'],
      { error: 'sidecar first ended before the main container began' },
    ],
    [['failed', 'done', 'running', 'running'], { reason: 'sidecar first ended with exit code 3' }],
    [['running', 'done', 'done', 'done'], { needs: 'stop' }],
  ];
  for (const [words, expected] of cases)
    assert.partialDeepStrictEqual(podState(early, statesOf(...words)), expected, words.join());
});

test('if an early sidecar and an init container both failed, the first to exit is at fault', () => {
  const errors = [1, 3].map((sidecarMs) => {
    const states = new Map(statesOf('failed', 'failed', 'created', 'created'));
    for (const [name, state] of states)
      states.set(name, { ...state, finishedAtMs: name === 'first' ? sidecarMs : 2 });
    return podState(early, states)?.error;
  });
  assert.deepEqual(errors, ['sidecar first failed', 'init container second failed']);
});
