/** Makes a target the default, changes its policy, or ends that. Invariant: at most one target is the default. */
import { invalidArgument } from '../../../base/errors.ts';
import { LEVEL_0_4 } from '../../../base/feature-level.ts';
import type { DefaultSettings } from '../../../model/api/backup-targets.ts';
import { backupProblem } from '../../../model/validation/workload/volume-policies.ts';
import type { BackupTarget } from '../../../model/volumes/objects.ts';
import { DEFAULT_BACKUP_SCHEDULE, DEFAULT_RETENTION } from '../../../model/volumes/policy.ts';
import { loweredText } from '../../../model/volumes/retention.ts';
import type { Action } from '../../state/actions.ts';
import { requireLevel } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import { defaultTarget } from '../../state/volume-policy.ts';
import { put } from '../volumes/core/records.ts';

function withoutDefault({ default: _ended, ...target }: BackupTarget): BackupTarget {
  return target;
}

/** A target that takes over from another also takes over its schedule and retention. */
export function withDefault(
  view: StateView,
  target: BackupTarget,
  { default: isDefault = target.default !== undefined, schedule, keep }: DefaultSettings,
  nowMs: number,
): BackupTarget {
  if (!isDefault) {
    if ((schedule ?? keep) === undefined) return withoutDefault(target);
    throw invalidArgument('only the default target has a schedule and retention for volumes; add --default');
  }
  requireLevel(view, LEVEL_0_4, 'a default backup target');
  const before = defaultTarget(view)?.default;
  const policy = {
    schedule: schedule ?? before?.schedule ?? DEFAULT_BACKUP_SCHEDULE,
    keep: keep ?? before?.keep ?? DEFAULT_RETENTION,
    since: target.default?.since ?? nowMs,
  };
  const problem = backupProblem(policy);
  if (problem !== null) throw invalidArgument(`invalid default policy: ${problem}`);
  return { ...target, default: policy };
}

/** What to write together with the target. */
export function takeOverDefault(view: StateView, target: BackupTarget): Action[] {
  const former = defaultTarget(view);
  if (target.default === undefined || former?.id === target.id) return [];
  // Of two requests at once, only one can write the cluster. The other is planned again.
  const lock = Array.from(view.all('cluster'), (cluster) => put('cluster', cluster));
  return former === undefined ? lock : [...lock, put('backupTarget', withoutDefault(former))];
}

/** For a target that is about to be written. */
export function defaultWarnings(view: StateView, { id, default: after }: BackupTarget): string[] {
  const former = defaultTarget(view);
  if (former === undefined) return [];
  if (former.id !== id)
    return after
      ? [`${former.id} is no longer the default target; its backups stay, and no longer expire`]
      : [];
  if (after === undefined)
    return [
      'data that names no target is no longer backed up; its backups stay, and "swarmd volume ls" lists it',
    ];
  const lowered = loweredText(former.default, after);
  return lowered === null ? [] : [`each volume under the default policy ${lowered}`];
}
