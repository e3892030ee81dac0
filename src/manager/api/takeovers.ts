/**
 * Notices a renamed service under `docker stack deploy`, which sends no file but creates or updates each service
 * of it. A new service waits for one that has its data and its program, until a deployment has both (ADR 169).
 */
import type { Service } from '../../model/objects.ts';
import { writtenData } from '../../model/volumes/written-data.ts';
import { isJob } from '../../model/workload/service-mode.ts';
import { heirOf } from '../../stacks/plan/renames.ts';
import { stackOf } from '../admission/patterns.ts';
import { put } from '../controllers/volumes/core/records.ts';
import type { Action } from '../state/actions.ts';
import { clusterSupports } from '../state/feature-levels.ts';
import { sharingWith } from '../state/former-writers.ts';
import type { StateView } from '../state/view.ts';
import { writerIndex } from '../state/writer-index.ts';

export function withTakeovers(view: StateView, created: Service, deployedWith?: readonly string[]): Service {
  if (deployedWith === undefined || !clusterSupports(view, 'takeovers')) return created;
  const writers = writtenData(created.spec.task)
    .keys()
    .flatMap((data) => view.derived(writerIndex).writersOf(data));
  const takesOverFrom = [...new Set(writers)].filter((id) => {
    const old = view.get('service', id)?.spec;
    if (old === undefined || deployedWith.includes(id) || stackOf(old) !== stackOf(created.spec))
      return false;
    return !isJob(old) && heirOf(old, [created.spec], []) !== undefined;
  });
  return takesOverFrom.length === 0 ? created : { ...created, takesOverFrom };
}

/** The updated service and the others of its deployment share their data, so none waits for another. */
export function deployedTogether(
  view: StateView,
  updated: Service,
  deployedWith: readonly string[] = [],
): { readonly service: Service; readonly actions: readonly Action[] } {
  const actions = [...new Set(deployedWith)].flatMap((id) => {
    const other = view.get('service', id);
    return other?.takesOverFrom?.includes(updated.id) ? put('service', sharingWith(other, [updated.id])) : [];
  });
  return { service: sharingWith(updated, deployedWith), actions };
}
