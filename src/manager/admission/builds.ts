/** Decides whether a stack may build the images of a commit, and with which rights (ADR 160). */
import type { BuildRights } from '../../model/access/build-rights.ts';
import type { Caller } from '../../model/access/caller.ts';
import type { StateView } from '../state/view.ts';
import { need } from './needs.ts';
import { ProposedState } from './proposed-state.ts';
import { refusalOf } from './refusal.ts';

/** Throws PERMISSION_DENIED without the grant `build`. `by` set the source, and is undefined for an admin. */
export function admitBuild(view: StateView, by: Caller | undefined, stack: string): BuildRights {
  if (by === undefined || by.role === 'admin')
    return { stack, isConfined: false, hasHostNetwork: true, baseImages: [] };
  const state = new ProposedState(view);
  const needs = state.ungranted(stack, [{ ...need('build'), setting: 'building an image' }]);
  const refusal = refusalOf(by, needs.length === 0 ? [] : [{ object: `stack ${stack}`, stack, needs }]);
  if (refusal !== null) throw refusal;
  return {
    stack,
    isConfined: true,
    hasHostNetwork: state.isGranted(stack, { kind: 'host-namespace', value: 'network' }),
    baseImages: state.grantsOf(stack).flatMap(({ kind, value = '' }) => (kind === 'base-image' ? value : [])),
  };
}
