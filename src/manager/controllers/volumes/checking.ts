/** Checks backups at their targets, and records the damage (ADR 147). */
import { counted } from '../../../base/counted.ts';
import { errorMessage, failedPrecondition, hasCode } from '../../../base/errors.ts';
import { type BackupCheck, damagedPath, INDEX_REBUILT_NOTE } from '../../../model/volumes/checks.ts';
import type { ManagedVolume, VolumeBackup } from '../../../model/volumes/objects.ts';
import type { Reading } from '../../../model/volumes/steps.ts';
import { volumePath } from '../../../model/volumes/target.ts';
import type { Action } from '../../state/actions.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { backupsOf } from '../../state/managed-volumes.ts';
import { nextEpoch } from './core/adoption.ts';
import { backupsToCheck, nextPart } from './core/checks.ts';
import { readerOf } from './core/drafts.ts';
import { changeVolume, MESSAGE_LENGTH_MAX, put, refOf } from './core/records.ts';
import { isInherited } from './core/retention.ts';
import type { Run } from './run.ts';

export type Place = Pick<VolumeBackup, 'target' | 'path'>;
type Backups = readonly [VolumeBackup, ...VolumeBackup[]];

interface Verdict {
  readonly damage: string;
  /** The backups that are not known to be whole. */
  readonly lost: readonly VolumeBackup[];
}

export function byRepository<T extends Place>(snapshots: readonly T[]): [T, ...T[]][] {
  return [...Map.groupBy(snapshots, ({ target, path }) => `${target} ${path}`).values()] as [T, ...T[]][];
}

/** A person's request reads all data, and a scheduled check its next part. */
export async function verify(run: Run): Promise<void> {
  const errors: string[] = [];
  for (const volume of run.volumes) errors.push(...(await verifyVolume(run, volume)));
  if (errors.length > 0) throw failedPrecondition(errors.join('; '));
  await run.succeed();
}

async function verifyVolume(run: Run, volume: ManagedVolume): Promise<string[]> {
  const [{ view }, isScheduled] = [run, run.operation.cause === 'policy'];
  const share = isScheduled ? nextPart(view, volume) : { part: 1, parts: 1 };
  const repositories = byRepository(isScheduled ? backupsToCheck(view, volume) : backupsOf(view, volume.id));
  const [damages, failures]: [string[], string[]] = [[], []];
  for (const backups of repositories) {
    try {
      const verdict = await examine(run, volume, backups, isScheduled ? share : 'all');
      const read = isScheduled ? [] : backups.filter((one) => !verdict.lost.includes(one));
      await run.write(() => [...marks(run, read, ''), ...damageActions(run, backups[0], verdict)]);
      if (verdict.lost.length > 0)
        damages.push(`the backups of ${volume.name} at ${backups[0].target} are damaged: ${verdict.damage}`);
    } catch (error) {
      // One target that cannot be read says nothing about the others.
      run.signal.throwIfAborted();
      failures.push(errorMessage(error));
    }
  }
  const { part = 0, parts = 0 } = failures.length < repositories.length ? share : (volume.check ?? {});
  const outcome = damages.length > 0 ? 'damaged' : failures.length > 0 ? 'failed' : 'intact';
  const check: BackupCheck = { at: run.dependencies.nowMs(), outcome, part, parts };
  if (clusterSupports(view, 'backupChecks'))
    await run.change(({ id }) => (id === volume.id ? { check } : {}));
  return [...damages, ...failures];
}

async function examine(
  run: Run,
  volume: ManagedVolume,
  backups: Backups,
  reading: Reading,
  // A scheduled check ends with its node, so that it delays no failover.
  reader = reading === 'all' ? readerOf(run.view, volume) : volume.nodeId,
): Promise<Verdict> {
  const [{ view }, [newest]] = [run, backups];
  if (reader === undefined) throw failedPrecondition('no node is available to read the backups');
  const isOwner = reader === volume.nodeId;
  try {
    const { damage, intact, isRepaired } = await run.step(reader, 'verify', {
      volume: refOf(volume),
      remote: run.repository(newest),
      snapshots: backups.map(({ snapshot }) => snapshot),
      isWriter: isOwner && newest.path === volumePath(volume) && !isInherited(view, newest),
      reading,
    });
    if (isRepaired) run.note(INDEX_REBUILT_NOTE);
    return { damage, lost: backups.filter(({ snapshot }) => damage !== '' && !intact?.includes(snapshot)) };
  } catch (error) {
    // A disk may not be mounted, so only a person's request counts. Another node may just lack the directory.
    if (reading === 'all' && isOwner && hasCode(error, 'NOT_FOUND'))
      return { damage: errorMessage(error), lost: backups };
    throw error;
  }
}

/** Runs `write`, which backs volumes up. If it meets damage at a target, it runs again with new repositories. */
export async function withHealing<T>(
  run: Run,
  placeOf: (volume: ManagedVolume) => Place,
  write: () => Promise<T>,
): Promise<T> {
  try {
    return await write();
  } catch (error) {
    if (damagedPath(error) === undefined) throw error;
    // What has damaged one repository may have damaged the others, and tasks are paused only once more.
    for (const volume of run.volumes) await leaveIfDamaged(run, volume, placeOf(volume), error);
    return await write();
  }
}

function backupsAt({ view }: Run, volumeId: string, place: Place): Backups | undefined {
  return byRepository(backupsOf(view, volumeId)).find(
    ([{ target, path }]) => target === place.target && path === place.path,
  );
}

async function leaveIfDamaged(run: Run, volume: ManagedVolume, place: Place, error: unknown): Promise<void> {
  const backups = backupsAt(run, volume.id, place);
  // A target that spoils every new repository must not get another with each retry.
  if (backups === undefined && volume.failures.backup !== undefined && run.operation.cause !== 'user') return;
  const found = backups && (await examine(run, volume, backups, 'none').catch(() => undefined));
  const damage = damagedPath(error) === place.path ? errorMessage(error) : (found?.damage ?? '');
  if (damage === '') return;
  const lost = found?.lost ?? backups ?? [];
  run.note(
    `the backups of ${volume.name} at ${place.target} were found damaged, so this backup starts a new repository; ${counted(lost.length, 'earlier backup')} may not be restorable`,
  );
  await run.write(() => [
    put('volumeOperation', run.operation),
    ...damageActions(run, { volumeId: volume.id, ...place }, { damage, lost }),
  ]);
}

/** Records the damage that a restore to `volume` has met. No later backup looks into that repository again. */
export async function recordDamage(
  run: Run,
  volume: ManagedVolume,
  backup: VolumeBackup,
  damage: string,
): Promise<void> {
  await run.write(() => damageActions(run, backup, { damage, lost: [backup] }));
  const [{ cause, toNode }, backups] = [run.operation, backupsAt(run, backup.volumeId, backup)];
  // A recovery tries each unmarked backup in turn, and a check may mark some that can be restored.
  if (cause === 'recovery' || !backups?.some(({ verified }) => !verified?.error)) return;
  // An older node would read all data.
  if (!clusterSupports(run.view, 'backupChecks')) return;
  const found = await examine(run, volume, backups, 'none', toNode).catch(() => undefined);
  if (found?.damage) await run.write(() => marks(run, found.lost, found.damage));
}

function damageActions(
  run: Run,
  { volumeId, path }: Pick<VolumeBackup, 'volumeId' | 'path'>,
  { damage, lost }: Verdict,
): Action[] {
  const volume = run.view.get('managedVolume', volumeId);
  return [
    ...marks(run, lost, damage),
    // Later backups would share the damaged data, so they start a new repository.
    ...(volume && damage !== '' && volumePath(volume) === path
      ? changeVolume(volume, { backupEpoch: nextEpoch([volume], run.dependencies.nowMs()) })
      : []),
  ];
}

function marks({ view, dependencies }: Run, backups: readonly VolumeBackup[], damage: string): Action[] {
  const verified = { at: dependencies.nowMs(), error: damage.slice(0, MESSAGE_LENGTH_MAX) };
  return backups
    .flatMap(({ id }) => view.get('volumeBackup', id) ?? [])
    .map((one) => put('volumeBackup', { ...one, verified }));
}
