/**
 * Tries a target's new address.
 * Invariant: afterwards, no backup counts as good unless the new address lists it.
 */
import { counted } from '../../../base/counted.ts';
import { failedPrecondition } from '../../../base/errors.ts';
import type { BackupTarget, VolumeBackup } from '../../../model/volumes/objects.ts';
import { CLUSTER_PATH, volumePath } from '../../../model/volumes/target.ts';
import type { Action } from '../../state/actions.ts';
import { openOperations } from '../../state/managed-volumes.ts';
import type { StateView } from '../../state/view.ts';
import { policyOf } from '../../state/volume-policy.ts';
import { nextEpoch } from '../volumes/core/adoption.ts';
import { ended } from '../volumes/core/outcomes.ts';
import { changeVolume, put } from '../volumes/core/records.ts';
import type { ClusterArchive } from './archive.ts';
import { missingBackups } from './missing-backups.ts';

const NAMED_MAX = 5;

function goodBackups(view: StateView, { id }: BackupTarget): VolumeBackup[] {
  return [...view.all('volumeBackup')].filter(({ target, verified }) => target === id && !verified?.error);
}

function lackText(view: StateView, { url }: BackupTarget, missing: readonly VolumeBackup[]): string {
  const names = [...new Set(missing.map(({ volumeId }) => view.get('managedVolume', volumeId)?.name))];
  const named = names.slice(0, NAMED_MAX).join(', ') + (names.length > NAMED_MAX ? ' and others' : '');
  return `${url} lacks ${counted(missing.length, 'backup')} of ${named}`;
}

/** Returns the ids of the backups that are there. It refuses while the former address has what the new one lacks. */
export async function tryAddress(
  view: StateView,
  archive: ClusterArchive,
  [before, after]: readonly [BackupTarget, BackupTarget],
  signal: AbortSignal,
): Promise<ReadonlySet<string>> {
  if ((await archive.snapshots(after, CLUSTER_PATH, signal)) === null)
    throw failedPrecondition(
      `${after.url} does not have the files of backup target ${after.id}; copy them there first, or create another target`,
    );
  const found = new Set<string>();
  const missing = (): VolumeBackup[] => goodBackups(view, after).filter(({ id }) => !found.has(id));
  // The second pass finds the backups that were made during the first.
  for (let pass = 0; pass < 2; pass++) {
    const sought = missing();
    const absent = await missingBackups(sought, (path) => archive.snapshots(after, path, signal));
    for (const one of sought) if (!absent.has(one)) found.add(one.id);
  }
  const [newest] = missing().sort((a, b) => b.at - a.at);
  if (newest === undefined) return found;
  const former = await archive.snapshots(before, newest.path, signal).catch(() => null);
  if (former?.includes(newest.snapshot))
    throw failedPrecondition(`${lackText(view, after, missing())}; copy the rest from ${before.url} first`);
  return found;
}

/** What to write together with the new address. */
export function planNewAddress(
  view: StateView,
  target: BackupTarget,
  found: ReadonlySet<string>,
  nowMs: number,
): { readonly actions: Action[]; readonly warnings: string[] } {
  const missing = goodBackups(view, target).filter(({ id }) => !found.has(id));
  const verified = { at: nowMs, error: "it was not found at the target's new address" };
  // Their repositories may be gone, so the next backups start new ones.
  const volumes = [...view.all('managedVolume')].filter((one) =>
    missing.some(({ path }) => path === volumePath(one)),
  );
  // These write to the former address.
  const running = openOperations(view).filter(
    (one) =>
      one.kind === 'backup' &&
      one.phase !== 'queued' &&
      one.volumes.some(
        ({ name }) =>
          (one.target ?? policyOf(view, { name, nodeId: one.fromNode })?.backup?.to) === target.id,
      ),
  );
  return {
    actions: [
      ...missing.map((one) => put('volumeBackup', { ...one, verified })),
      ...volumes.flatMap((one) => changeVolume(one, { backupEpoch: nextEpoch([one], nowMs) })),
      ...running.map((one) =>
        put('volumeOperation', ended(one, 'its target has changed its address', nowMs)),
      ),
    ],
    warnings:
      missing.length === 0 ? [] : [`${lackText(view, target, missing)}; what is missing counts as damaged`],
  };
}
