/**
 * A share names its provider, which need not exist yet. So `shop` can share with `shop_eu_db` while that name is its own,
 * and would get into that service once a stack `shop_eu` creates it. This check holds for every caller.
 */
import { SwarmdError } from '../../base/errors.ts';
import { clusterSupports } from '../state/feature-levels.ts';
import { sharerIndex } from '../state/sharer-index.ts';
import { stackOf } from './patterns.ts';
import type { Proposal } from './proposal.ts';
import { ProposedState } from './proposed-state.ts';

export function refuseWaitingSharers({ view, changes }: Proposal): SwarmdError | null {
  for (const change of changes) {
    if (change.table !== 'service' || change.before !== null || change.after === null) continue;
    const { spec } = change.after;
    for (const sharer of view.derived(sharerIndex).sharersOf(spec.name)) {
      const stack = stackOf(sharer.spec);
      if (stack === stackOf(spec) || !spec.name.startsWith(`${stack}_`)) continue;
      const isGranted = new ProposedState(view).isGranted(stack, { kind: 'service', value: spec.name });
      if (isGranted || !clusterSupports(view, 'access')) continue;
      return new SwarmdError(
        'PERMISSION_DENIED',
        `service ${sharer.spec.name} of another stack would get the namespaces or volumes of ${spec.name}; choose another name, or have an admin remove that service or grant its stack service=${spec.name}`,
      );
    }
  }
  return null;
}
