/** The flows that leave a volume as it is: backup and copy. A record follows the data that it names. */
import { compact } from '../../../base/compact.ts';
import { errorMessage, failedPrecondition, hasCode } from '../../../base/errors.ts';
import { newId, type NodeId } from '../../../model/ids.ts';
import { NEW_META } from '../../../model/meta.ts';
import { damagedPath, deletedVolume } from '../../../model/volumes/checks.ts';
import { holdsTasks, type ManagedVolume } from '../../../model/volumes/objects.ts';
import type { CaptureItem, RemoteItem } from '../../../model/volumes/steps.ts';
import { volumePath } from '../../../model/volumes/target.ts';
import type { Action } from '../../state/actions.ts';
import { backupsOf } from '../../state/managed-volumes.ts';
import { commitWhole } from '../stacks/staging.ts';
import { byRepository, type Place, withHealing } from './checking.ts';
import { copiesWanted, nextHolder } from './core/copies.ts';
import { skippedHookNote } from './core/hooks.ts';
import { put, refOf, withNodes } from './core/records.ts';
import { expiryNotes, planRetention } from './core/retention.ts';
import { itemOf, type Run, type Taken } from './run.ts';
import { planUnrecorded } from './stacks/unrecorded.ts';
import { policyOf } from '../../state/volume-policy.ts';
import { backupMarks, exclusionNotes } from './core/backup-marks.ts';

/** Nodes that may fail to take a copy before a round gives up. */
const FAILED_HOLDERS_MAX = 3;

/** The first pass leaves little to read while the tasks are stopped. */
async function captureStopped(run: Run, runsHooks: boolean, item = itemOf): Promise<Taken[]> {
  if (!holdsTasks(run.operation)) await run.capture('live', item, runsHooks);
  await run.meeting.reach('prepared');
  let taken: Taken[];
  {
    using _held = await run.hold();
    await run.meeting.reach('quiet');
    taken = await run.capture('stop', item);
  }
  await run.enter('working');
  return taken;
}

export async function backUp(run: Run): Promise<void> {
  const { view, operation } = run;
  const isRecorded = run.volumes.some(({ id }) =>
    backupsOf(view, id).some(({ operationId }) => operationId === operation.id),
  );
  try {
    if (!isRecorded) await takeBackups(run);
  } catch (error) {
    if (
      !hasCode(error, 'NOT_FOUND', 'CORRUPT') ||
      (deletedVolume(error) ?? damagedPath(error)) !== undefined ||
      run.volumes.every(({ id }) => backupsOf(view, id).length === 0)
    )
      throw error;
    throw failedPrecondition(
      `${errorMessage(error)}; if earlier backups are lost, "swarmd volume verify" records that, and the next backup starts a new repository`,
    );
  }
  const earlier = run.volumes.flatMap(({ id }) => backupsOf(view, id));
  await run.write(() => planRetention(view, run.volumes));
  run.note(...expiryNotes(view, earlier));
  for (const volume of run.volumes) await forgetExpired(run, volume);
  if (run.hookFailures.length > 0)
    throw failedPrecondition(
      `the backup was made, but the application may still be locked: ${run.hookFailures.join('; ')}`,
    );
  await run.succeed();
}

/** Before the capture, because a deployment may replace the services during a long upload. */
async function saveVersions({ dependencies, operation, signal }: Run): Promise<void> {
  const plan = (): Action[] => planUnrecorded(dependencies, operation);
  if (plan().length > 0) await dependencies.withLocks('all', () => commitWhole(dependencies, plan(), signal));
}

async function takeBackups(run: Run): Promise<void> {
  const { view, operation } = run;
  await saveVersions(run);
  // Read once, since the policy may change meanwhile.
  const targets = new Map(
    run.volumes.map((one) => [one.id, operation.target ?? policyOf(view, one)?.backup?.to]),
  );
  const placeOf = (volume: ManagedVolume): Place => {
    const target = targets.get(volume.id);
    if (target === undefined) throw failedPrecondition(`volume ${volume.name} no longer has x-backup`);
    // Damage changes the path.
    return { target, path: volumePath(view.get('managedVolume', volume.id) ?? volume) };
  };
  const marks = new Map(run.volumes.map((one) => [one.id, backupMarks(view, operation, one)]));
  run.note(...run.volumes.flatMap((one) => exclusionNotes(view, one)));
  const localItem = (volume: ManagedVolume): CaptureItem => ({
    ...itemOf(volume),
    ...compact({ exclude: marks.get(volume.id)?.excluded }),
  });
  const remoteItem = (volume: ManagedVolume): RemoteItem => {
    const place = placeOf(volume);
    // A repository that has vanished is an error, such as a disk that is not mounted.
    const mayCreate = !backupsOf(view, volume.id).some(
      ({ target, path }) => target === place.target && path === place.path,
    );
    return { ...localItem(volume), remote: { ...run.repository(place), mayCreate } };
  };
  let taken: Taken[];
  if (operation.capture.mode === 'stop') {
    const stopped = await captureStopped(run, true, localItem);
    taken = await withHealing(run, placeOf, () => upload(run, stopped, remoteItem));
  } else taken = await withHealing(run, placeOf, () => run.capture(operation.capture.mode, remoteItem, true));
  const { preBackup = {} } = run.operation;
  for (const { id, name } of run.volumes) {
    const hasLostHook = preBackup[id] === undefined && backupsOf(view, id)[0]?.preBackup !== undefined;
    if (preBackup[id] === 'skipped' || hasLostHook) run.note(skippedHookNote(view, id, name));
  }
  await run.write(() => [
    put('volumeOperation', run.operation),
    ...taken.map(({ volume, capture }) => {
      const place = placeOf(volume);
      // It throws if the target has been removed.
      run.repository(place);
      const id = newId(run.dependencies.random);
      return put('volumeBackup', {
        id,
        meta: NEW_META,
        volumeId: volume.id,
        index: view.index + 1,
        ...place,
        ...capture,
        ...marks.get(volume.id),
        ...compact({ preBackup: preBackup[volume.id] }),
      });
    }),
  ]);
}

async function upload(
  run: Run,
  taken: readonly Taken[],
  item: (volume: ManagedVolume) => RemoteItem,
): Promise<Taken[]> {
  const uploaded: Taken[] = [];
  for (const { volume, capture } of taken) {
    const params = { item: item(volume), snapshot: capture.snapshot };
    const { snapshot, warnings = [] } = await run.step(volume.nodeId, 'upload', params);
    run.note(...warnings);
    uploaded.push({ volume, capture: { ...capture, snapshot } });
  }
  return uploaded;
}

/** A failure leaves the backup good, and the next one tries again. */
async function forgetExpired(run: Run, volume: ManagedVolume): Promise<void> {
  for (const group of byRepository(volume.expired ?? [])) {
    const [place] = group;
    const snapshots = group.map(({ snapshot }) => snapshot);
    try {
      await run.step(volume.nodeId, 'forget', {
        volume: refOf(volume),
        remote: run.repository(place),
        snapshots,
        // A lock in an earlier repository is that of a former owner, whose steps have ended.
        isWriter: true,
      });
    } catch (error) {
      run.signal.throwIfAborted();
      run.note(
        `expired backups of ${volume.name} were not deleted from ${place.target}: ${errorMessage(error)}`,
      );
      if (!hasCode(error, 'NOT_FOUND')) continue;
    }
    await run.change(({ expired = [] }) => ({
      expired: expired.filter(({ snapshot }) => !snapshots.includes(snapshot)),
    }));
  }
}

export async function copy(run: Run): Promise<void> {
  const { view, operation } = run;
  const wanted = copiesWanted(
    view,
    operation.volumes.map(({ name }) => name),
  );
  const [tried, holders, errors]: [NodeId[], NodeId[], string[]] = [[], [], []];
  let taken: Taken[] | undefined;
  while (holders.length < wanted && errors.length < FAILED_HOLDERS_MAX) {
    const next = nextHolder(view, run.volumes, operation.fromNode, tried);
    if (!next.ok) {
      errors.push(next.reason);
      break;
    }
    // Tasks are paused only once there is a node to copy to.
    taken ??= await (operation.capture.mode === 'stop'
      ? captureStopped(run, false)
      : run.capture(operation.capture.mode));
    tried.push(next.value);
    try {
      await copyTo(run, next.value, taken);
      holders.push(next.value);
    } catch (error) {
      run.signal.throwIfAborted();
      errors.push(errorMessage(error));
    }
  }
  if (holders.length < wanted)
    throw failedPrecondition(`${holders.length} of ${wanted} copies were made: ${errors.join('; ')}`);
  run.note(...errors);
  // Other copies go only now that newer ones replace them.
  if (wanted > 0)
    await run.change(({ copies, scratchNodes }) => ({
      copies: copies.filter(({ nodeId }) => holders.includes(nodeId)),
      scratchNodes: withNodes(
        scratchNodes,
        ...copies.flatMap(({ nodeId }) => (holders.includes(nodeId) ? [] : nodeId)),
      ),
    }));
  await run.succeed();
}

/** One write records all volumes, so a holder's copies are from one capture. */
async function copyTo(run: Run, nodeId: NodeId, taken: readonly Taken[]): Promise<void> {
  await run.change(({ copies, scratchNodes }) =>
    copies.some((one) => one.nodeId === nodeId) ? {} : { scratchNodes: withNodes(scratchNodes, nodeId) },
  );
  await run.pull(nodeId, taken);
  await run.change(({ id, copies, epoch }) => ({
    copies: [
      ...copies.filter((one) => one.nodeId !== nodeId),
      ...taken.flatMap(({ volume, capture }) => (volume.id === id ? { ...capture, nodeId, epoch } : [])),
    ],
  }));
}
