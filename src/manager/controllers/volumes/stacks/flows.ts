/**
 * The flows of a stack's backup and restore. They only decide when the parts go on (ADR 148).
 * Invariants:
 * - No writer of a backup resumes before all are paused or stopped.
 * - No volume is replaced before all are downloaded and all of the stack's tasks have stopped. From then on,
 *   no task starts before the data and the revision are back, or a person has said so.
 */
import { failedPrecondition, hasCode, errorLine } from '../../../../base/errors.ts';
import { newId } from '../../../../model/ids.ts';
import { NEW_META } from '../../../../model/meta.ts';
import { stopTimeMs } from '../../../../model/pod.ts';
import type { StoredRevision } from '../../../../model/stack/objects.ts';
import { holdsPlace } from '../../../../model/task-state.ts';
import {
  hasEnded,
  holdsTasks,
  type VolumeBackup,
  type VolumeOperation,
} from '../../../../model/volumes/objects.ts';
import { stages } from '../../../../model/volumes/steps.ts';
import type { StackContext } from '../../../calls/context.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import { withAudit } from '../../../records/audit/changes.ts';
import { deleteSavedRevision, savedRevisionId, servicesOf } from '../../../records/stacks/revisions.ts';
import {
  deployedServices,
  differingServices,
  namedSpec,
  objectsOf,
} from '../../../records/stacks/snapshot.ts';
import type { Action } from '../../../state/actions.ts';
import { hostnameOf } from '../../../state/hostname.ts';
import { backupsOfCapture, openOperationOf } from '../../../state/managed-volumes.ts';
import { partsOf, tasksOfStack, unsettledOperations } from '../../../state/stack-operations.ts';
import { isHoldInForce } from '../../../state/volume-holds.ts';
import { commitWhole } from '../../stacks/staging.ts';
import { ended, partFailure, planFailure } from '../core/outcomes.ts';
import { put, volumesOf } from '../core/records.ts';
import { type Run, STOP_MARGIN_MS } from '../run.ts';
import { savedPoint } from './points.ts';
import { planResume } from './resume.ts';
import { isOfSingleBackups } from './unrecorded.ts';
import { releaseMixed } from './whole.ts';

const REPEATS_MAX = 3;

export async function backUpStack(run: Run): Promise<void> {
  while (!(await captureTogether(run))) {
    await run.write(() => repeatParts(run));
    run.meeting.open(null);
  }
  const { backup, ...revision } = revisionOf(run);
  const backupIds = backupsOf(run).map(({ id }) => id);
  await run.write(() => [
    finished(run),
    put('revision', { ...revision, ...(backup && { backup: { ...backup, backupIds } }) }),
  ]);
}

function backupsOf({ view, operation }: Run): VolumeBackup[] {
  return partsOf(view, operation).flatMap(({ id }) => backupsOfCapture(view, id));
}

function revisionOf({ view, operation: { stack, id } }: Run): StoredRevision {
  const revision = view.get('revision', savedRevisionId(stack, id));
  if (revision === undefined) throw failedPrecondition('its revision was removed');
  return revision;
}

/** False if a part has missed the moment. After an earlier leader's moment, that is each part without a backup. */
async function captureTogether(run: Run): Promise<boolean> {
  const { view, meeting } = run;
  if (backupsOf(run).length > 0) {
    if (partsOf(view, run.operation).some(({ id }) => backupsOfCapture(view, id).length === 0)) return false;
    return await meeting.gather('end');
  }
  for (const stage of stages) {
    if (!(await meeting.gather(stage))) return false;
    meeting.open(stage);
  }
  const running = deployedServices(objectsOf(view, run.operation.stack)).map(({ spec }) =>
    namedSpec(view, spec),
  );
  const revision = revisionOf(run);
  const isStillFailed = (name: string): boolean =>
    revision.backup?.services.some(
      (one) =>
        one.name === name &&
        one.failedVersion !== undefined &&
        one.failedVersion === view.get('service', one.id)?.specVersion,
    ) === true;
  const changed = differingServices(servicesOf(view, revision), running).find((name) => !isStillFailed(name));
  if (changed !== undefined) throw failedPrecondition(`service ${changed} was changed meanwhile; try again`);
  return await meeting.gather('end');
}

function repeatParts({ view, operation, meeting, dependencies }: Run): Action[] {
  const [nowMs, repeats] = [dependencies.nowMs(), (operation.whole?.repeats ?? 0) + 1];
  const former = partsOf(view, operation);
  const isTaken = (part: VolumeOperation): boolean =>
    part.volumes.some(({ id }) => (openOperationOf(view, id) ?? part) !== part);
  if (repeats > REPEATS_MAX || former.some(isTaken))
    throw failedPrecondition('it was interrupted before all volumes were saved; try again');
  const parts = former.map(
    ({ heldSince: _held, preBackup: _hooks, ...part }): VolumeOperation => ({
      ...part,
      ...(meeting.missedBy(part.id) === 'again' && { skipsClones: true }),
      id: newId(dependencies.random),
      meta: NEW_META,
      phase: 'queued',
      phaseSince: nowMs,
      notes: [],
    }),
  );
  const operations = [
    { ...operation, whole: { parts: parts.map(({ id }) => id), repeats } },
    ...former.flatMap((one) =>
      hasEnded(one) ? [] : ended(one, 'it was interrupted, and is repeated', nowMs),
    ),
    ...parts,
  ];
  return [
    ...operations.map((one) => put('volumeOperation', one)),
    // As in a request, so that only one operation gets each volume.
    ...former.flatMap((one) => volumesOf(view, one)).map((one) => put('managedVolume', one)),
  ];
}

function finished(run: Run): Action {
  run.note(...partsOf(run.view, run.operation).flatMap(({ notes }) => notes));
  return put('volumeOperation', ended(run.operation, '', run.dependencies.nowMs()));
}

export async function restoreStack(run: Run): Promise<void> {
  const { view, meeting, dependencies } = run;
  if (run.operation.phase !== 'switching') {
    await meeting.gather('prepared');
    // It throws if the revision can no longer be deployed.
    planResume(dependencies, run.operation);
    await stopStack(run);
    meeting.open('prepared');
    await meeting.gather('quiet');
    await run.enter('switching');
  }
  meeting.open('quiet');
  await meeting.gather('end');
  const failure = partFailure(view, run.operation);
  if (failure === null) return await resume(run);
  const replaced = partsOf(view, run.operation).flatMap(({ phase, volumes }) =>
    phase === 'done' ? volumes : [],
  );
  const names = replaced.map(({ name }) => name).join(', ');
  await fail(run, names === '' ? failure : `${failure}; already restored: ${names}`, names === '');
}

function fail(run: Run, message: string, isUntouched: boolean): Promise<void> {
  return run.write(() =>
    planFailure(run.view, run.operation, { message, isUntouched }, run.dependencies.nowMs()),
  );
}

/** Tasks without volumes stop too, since they reach the data through the others. */
async function stopStack(run: Run): Promise<void> {
  const { view } = run;
  if (!holdsTasks(run.operation)) await run.enter('holding');
  const placed = () => tasksOfStack(view, run.operation.stack).filter(holdsPlace);
  const graceMs = placed().reduce((most, { spec }) => Math.max(most, stopTimeMs(spec)), 0);
  await run.until(() => {
    const isRunning = placed().some(({ nodeId }) => !isLost(view.get('node', nodeId)));
    return isRunning || !isHoldInForce(run.operation) ? "the stack's tasks have not stopped" : null;
  }, graceMs + STOP_MARGIN_MS);
  for (const { serviceAnnotations, nodeId } of placed())
    run.note(`${serviceAnnotations.name} may still run on ${hostnameOf(view, nodeId)}, which is down`);
}

async function resume(run: Run): Promise<void> {
  const { view, dependencies } = run;
  const write = (): Promise<void> =>
    commitWhole(
      withAudit(dependencies, 'stack.restore', run.operation.whole?.by),
      [finished(run), ...releaseMixed(view, run.operation.stack), ...planResume(dependencies, run.operation)],
      run.signal,
    );
  try {
    await dependencies.withLocks('all', () => dependencies.withoutPlanning(write));
  } catch (error) {
    // After any other error, the next run tries again.
    if (
      !hasCode(
        error,
        'FAILED_PRECONDITION',
        'INVALID_ARGUMENT',
        'PERMISSION_DENIED',
        'ALREADY_EXISTS',
        'RESOURCE_EXHAUSTED',
      )
    )
      throw error;
    await fail(run, `the data is restored, but not the revision: ${errorLine(error)}`, false);
  }
}

/** Deletes the revisions of backups that have failed or expired, and with them the secrets that only they had. */
export async function dropSavedRevisions(context: StackContext, signal: AbortSignal): Promise<void> {
  const { view } = context;
  const next = (): StoredRevision | undefined =>
    [...view.all('revision')].find(
      (one) =>
        one.backup &&
        !savedPoint(view, one) &&
        !isOfSingleBackups(view, one) &&
        unsettledOperations(view, one.stack).length === 0,
    );
  if (next() === undefined) return;
  await context.withLocks('all', async () => {
    for (let revision = next(); revision !== undefined; revision = next())
      await commitWhole(context, deleteSavedRevision(view, revision), signal);
  });
}
