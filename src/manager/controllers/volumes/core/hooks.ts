/** Whether a backup had its `pre_backup` hooks. Without them it may have an old or half-written dump. */
import type { Task } from '../../../../model/objects.ts';
import { hasBackupHook } from '../../../../model/volumes/hooks.ts';
import type { HookOutcome, ManagedVolume } from '../../../../model/volumes/objects.ts';
import { isOneOff } from '../../../../model/stack/one-off.ts';
import { volumeGroup } from '../../../planning/volumes/group.ts';
import { backupsOf, lastPreparedBackup } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { mountKey, mountKeysOn } from '../../../state/volume-holds.ts';

/** Each service with the hook needs one `prepared` task. Without any service, the last backup shows whether there was a hook. */
export function hookOutcome(
  view: StateView,
  { id, name, nodeId }: ManagedVolume,
  prepared: readonly Task[],
): HookOutcome | undefined {
  const mounts = (task: Task): boolean =>
    !isOneOff(task.serviceAnnotations) && mountKeysOn(view, task, nodeId).includes(mountKey(name));
  const users = [
    ...volumeGroup(view, [name], nodeId, [name]).users.map(({ task }) => task),
    ...prepared,
  ].filter(mounts);
  if (users.length === 0) return backupsOf(view, id)[0]?.preBackup && 'skipped';
  const hooked = users.filter((task) => hasBackupHook(task, 'preBackup'));
  if (hooked.length === 0) return undefined;
  const services = [...Map.groupBy(hooked, ({ serviceId }) => serviceId).values()];
  return services.every((tasks) => tasks.some((one) => prepared.includes(one))) ? 'passed' : 'skipped';
}

export function skippedHookNote(view: StateView, volumeId: string, name: string): string {
  const last = lastPreparedBackup(view, volumeId);
  const other = last ? `; the last backup for which it ran is ${last.id.slice(0, 12)}` : '';
  return `pre_backup did not run for this backup of ${name}, since no running container had the hook, so a dump in it may be old or incomplete${other}`;
}
