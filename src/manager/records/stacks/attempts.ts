/** Reads and writes the source of a stack, and the records of the attempts at its commits. */
import { deepEqual } from '../../../base/deep-equal.ts';
import { sourceIdentityId } from '../../../model/access/identity.ts';
import { ATTEMPTS_MAX, type StoredAttempt } from '../../../model/follow/attempt.ts';
import type { Commit, FollowedSource, SourceProblem } from '../../../model/follow/source.ts';
import { NEW_META } from '../../../model/meta.ts';
import type { Action } from '../../state/actions.ts';
import { lookup } from '../../state/reverse-index.ts';
import type { StateView } from '../../state/view.ts';

const ofStack = lookup('attempt', ({ stack }) => [stack]);

/** Oldest first. */
export function attemptsOf(view: StateView, stack: string): StoredAttempt[] {
  return ofStack(view, stack).sort((a, b) => a.number - b.number);
}

export function newAttempt(view: StateView, stack: string, commit: Commit, nowMs: number): StoredAttempt {
  const number = (attemptsOf(view, stack).at(-1)?.number ?? 0) + 1;
  const log = { text: '', end: 0, restarts: 0, restartedAt: 0 };
  return {
    id: `${stack}/${number}`,
    meta: NEW_META,
    stack,
    number,
    commit,
    state: 'building',
    startedAt: nowMs,
    log,
    values: '',
    failures: 0,
  };
}

/** A new record displaces the oldest. */
export function putAttempt(view: StateView, object: StoredAttempt): Action[] {
  const meta = view.get('attempt', object.id)?.meta;
  if (meta !== undefined)
    return [{ kind: 'update', table: 'attempt', object: { ...object, meta }, expect: meta.version }];
  const displaced = attemptsOf(view, object.stack).slice(0, 1 - ATTEMPTS_MAX);
  return [{ kind: 'create', table: 'attempt', object }, ...displaced.map(deletion)];
}

export function putSource(view: StateView, object: FollowedSource): Action {
  const meta = view.get('source', object.id)?.meta;
  return meta === undefined
    ? { kind: 'create', table: 'source', object }
    : { kind: 'update', table: 'source', object: { ...object, meta }, expect: meta.version };
}

/** Sets or clears the source's problem; no action if that changes nothing. */
export function putProblem(
  view: StateView,
  { problem: former, ...source }: FollowedSource,
  problem: SourceProblem | undefined,
): Action[] {
  return deepEqual(former, problem) ? [] : [putSource(view, { ...source, ...(problem && { problem }) })];
}

export function forgetSource(view: StateView, stack: string): Action[] {
  return [
    { kind: 'delete', table: 'source', id: stack, expect: null },
    ...attemptsOf(view, stack).map(deletion),
    ...forgetOwner(view, stack),
  ];
}

export function forgetOwner(view: StateView, stack: string): Action[] {
  const id = sourceIdentityId(stack);
  return view.get('identity', id) === undefined
    ? []
    : [{ kind: 'delete', table: 'identity', id, expect: null }];
}

function deletion({ id }: StoredAttempt): Action {
  return { kind: 'delete', table: 'attempt', id, expect: null };
}
