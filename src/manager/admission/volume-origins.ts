/**
 * Records what a volume's name does not reveal, because the volume outlives its service (ADR 55): which stack used a
 * name that two stacks could claim, and which volumes were created with host access. Records are never deleted.
 */
import { createHash } from 'node:crypto';
import { grantText, type VolumeOrigin } from '../../model/access/grant.ts';
import { NEW_META } from '../../model/meta.ts';
import { containersOf } from '../../model/pod.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import type { Action } from '../state/actions.ts';
import { clusterSupports } from '../state/feature-levels.ts';
import { emptyPlan, type Plan, type PlanContext, servicesOf } from '../state/planner.ts';
import type { StateView } from '../state/view.ts';
import { volumeNeeds } from './mounts.ts';
import { namePattern, stackOf } from './patterns.ts';
import { namedForms } from '../../model/volumes/directories.ts';

export type Origin = Pick<VolumeOrigin, 'volume' | 'stack' | 'access'>;

export function originsOf(spec: ServiceSpec): Origin[] {
  const stack = stackOf(spec);
  return containersOf(spec.task).flatMap(({ mounts }) =>
    mounts
      .flatMap((one) => namedForms(spec.task, one))
      .flatMap((mount) => {
        const volume = namePattern(mount.source ?? '', spec);
        const accesses = volumeNeeds(mount.volume ?? {}).flatMap(({ grant }) =>
          grant === null ? [] : [grantText(grant)],
        );
        // `shop_db_data` could be of `shop` or of `shop_db`.
        const isAmbiguous = stack !== '' && volume.startsWith(`${stack}_`) && /\*|_.*_/.test(volume);
        return [...accesses, ...(isAmbiguous ? [''] : [])].map((access) => ({ volume, stack, access }));
      }),
  );
}

export function planVolumeOrigins(view: StateView, context: PlanContext): Plan {
  if (!clusterSupports(view, 'access')) return emptyPlan;
  const actions = new Map<string, Action>();
  for (const { spec } of servicesOf(view, context)) {
    for (const origin of originsOf(spec)) {
      const id = createHash('sha256').update(JSON.stringify(origin)).digest('base64url').slice(0, 22);
      if (view.get('volumeOrigin', id) !== undefined) continue;
      const object = { id, meta: NEW_META, ...origin };
      actions.set(id, { kind: 'create', table: 'volumeOrigin', object });
    }
  }
  return { ...emptyPlan, actions: [...actions.values()] };
}
