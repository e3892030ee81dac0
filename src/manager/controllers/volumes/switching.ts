/**
 * The flows that end with other data or another owner: move, restore and failover.
 * Invariant: only `activate` carries the new epoch, so a node that knows more than a recovered cluster refuses earlier.
 */
import { backoffMs } from '../../../base/backoff.ts';
import { sleep } from '../../../base/clock.ts';
import { errorMessage, failedPrecondition, hasCode, SwarmdError } from '../../../base/errors.ts';
import { formatBytes } from '../../../model/quantities.ts';
import { holdsTasks } from '../../../model/volumes/objects.ts';
import type { RemoteRepository, Steps } from '../../../model/volumes/steps.ts';
import { isLost } from '../../planning/orchestrator/node-fit.ts';
import { relocationRefusal, usersStopped } from '../../planning/volumes/hold.ts';
import { intactText } from './core/drafts.ts';
import { mayHaveActivated, planSuccess, STALE_TEXT } from './core/outcomes.ts';
import { put, refOf, withNodes } from './core/records.ts';
import { itemOf, type Run, type Taken } from './run.ts';
import { recordDamage } from './checking.ts';
import { hostnameOf } from '../../state/hostname.ts';
import { volumeArgument } from '../../state/volume-commands.ts';

/** What changes during a longer pass is copied by another, and not while the tasks are stopped. */
const SHORT_PASS_MS = 30_000;
const LIVE_PASSES_MAX = 3;

export async function move(run: Run): Promise<void> {
  const { view, operation } = run;
  const { clock } = run.dependencies;
  let taken: Taken[] = [];
  // With the staged snapshot, the destination can tell which files have changed.
  const keepingStaged: typeof itemOf = (volume) => {
    const item = itemOf(volume);
    const staged = taken.flatMap((one) => (one.volume.id === volume.id ? one.capture.snapshot : []));
    return { ...item, keep: [...item.keep, ...staged] };
  };
  const transfer = async (mode: 'live' | 'stop'): Promise<Taken[]> => {
    taken = await run.capture(mode, keepingStaged);
    await run.pull(operation.toNode, taken);
    for (const one of taken) await stage(run, one);
    return taken;
  };
  // Only the leader that took the last capture knows that no task has run since.
  if (mayHaveActivated(view, operation))
    throw failedPrecondition('the leader changed just before the switch; move it again');
  if (!holdsTasks(operation)) {
    await checkRoom(run);
    for (let pass = 0; pass < LIVE_PASSES_MAX; pass++) {
      const startMs = clock.monotonicMs();
      await transfer('live');
      if (clock.monotonicMs() - startMs < SHORT_PASS_MS) break;
    }
  }
  using _held = await run.hold();
  await activate(run, await transfer('stop'));
}

async function checkRoom(run: Run): Promise<void> {
  const { fromNode, toNode } = run.operation;
  const { volumes } = await run.measure(fromNode);
  let neededBytes = 0;
  for (const { name, hostname } of run.volumes) {
    const found = volumes.find((one) => one.name === name);
    if (found === undefined)
      throw failedPrecondition(`node ${hostname} has no volume ${name}, or its engine does not respond`);
    if (found.unmovable !== undefined)
      throw failedPrecondition(`volume ${name} cannot move: ${found.unmovable}`);
    neededBytes += found.sizeBytes ?? 0;
  }
  // How much the repositories take depends on compression, so the nodes watch that themselves.
  const { freeBytes } = await run.measure(toNode);
  if (freeBytes !== null && freeBytes < neededBytes)
    throw new SwarmdError(
      'RESOURCE_EXHAUSTED',
      `node ${hostnameOf(run.view, toNode)} has ${formatBytes(freeBytes)} of free space, and the data takes ${formatBytes(neededBytes)}`,
    );
}

export async function restore(run: Run): Promise<void> {
  const { view, operation } = run;
  const taken = run.volumes.map((volume, index) => {
    const capture = view.get('volumeBackup', operation.volumes[index]?.backupId ?? '');
    if (capture === undefined) throw failedPrecondition(`the backup for volume ${volume.name} was removed`);
    return { volume, capture };
  });
  if (!holdsTasks(operation))
    for (const one of taken)
      await stage(run, one, run.repository(one.capture)).catch(async (error: unknown) => {
        if (!hasCode(error, 'CORRUPT')) throw error;
        await recordDamage(run, one.volume, one.capture, errorMessage(error));
        const source = view.get('managedVolume', one.capture.volumeId) ?? one.volume;
        throw new SwarmdError(
          'CORRUPT',
          `${errorMessage(error)}; "swarmd volume verify ${volumeArgument(view, source)}" checks the other backups`,
        );
      });
  await run.meeting.reach('prepared');
  if (operation.isNew !== true && operation.phase !== 'switching') {
    using _held = await run.hold();
    await run.meeting.reach('quiet');
    if (operation.toNode !== operation.fromNode) return await activate(run, taken);
  }
  if (operation.phase !== 'switching') await run.enter('switching');
  await activate(run, taken);
}

export async function failOver(run: Run): Promise<void> {
  const { view, operation } = run;
  const { fromNode, toNode } = operation;
  if (operation.isInPlace) {
    using _stopped = await run.hold();
    return await run.succeed();
  }
  const isOwnerLost = (): boolean => isLost(view.get('node', fromNode));
  const back = `node ${hostnameOf(view, fromNode)} is back, and its data is newer than the copy`;
  if (isOwnerLost() || operation.cause === 'policy') run.guard(() => (isOwnerLost() ? null : back));
  else if (!run.volumes.some(({ content }) => content?.loss)) {
    const [first] = run.volumes;
    const { volumes } = await run.measure(fromNode);
    if (first !== undefined && volumes.length >= operation.volumes.length)
      throw failedPrecondition(intactText(first));
  }
  const taken = run.volumes.map((volume) => {
    const capture = volume.copies.find(({ nodeId }) => nodeId === toNode);
    if (capture === undefined) throw failedPrecondition(`the copy of volume ${volume.name} was removed`);
    return { volume, capture };
  });
  if (!holdsTasks(operation)) for (const one of taken) await stage(run, one);
  using _held = await run.hold();
  await activate(run, taken);
}

/** After a recovery of the cluster: finishes the switch if the destination has the data in place, and fails otherwise. */
export async function resolveDoubt(run: Run): Promise<void> {
  const { view } = run;
  const { fromNode, toNode, epoch = 0 } = run.operation;
  await run.write(() => [put('volumeOperation', { ...run.operation, isStale: true })]);
  // No snapshot has this id, so the node can only repeat an earlier answer.
  const items = run.volumes.map((volume) => ({ volume: { ...refOf(volume), epoch }, snapshot: 'none' }));
  if ('refusal' in (await untilAnswered(run, { items }))) throw failedPrecondition(STALE_TEXT);
  run.note(`node ${hostnameOf(view, toNode)} had taken the data over before the cluster was recovered`);
  if (!holdsTasks(run.operation)) await run.enter('holding');
  // The former cluster has waited for the tasks of a node that is lost now.
  const waitsFor = (): string | null =>
    isLost(view.get('node', fromNode))
      ? null
      : usersStopped(view, run.operation, run.dependencies.planTime()).waitsFor || null;
  await run.until(() => relocationRefusal(view, run.operation) ?? waitsFor(), Infinity);
  await run.write(() => planSuccess(view, run.operation, run.dependencies.nowMs()));
}

async function stage(run: Run, { volume, capture }: Taken, remote?: RemoteRepository): Promise<void> {
  const { snapshot, sizeBytes } = capture;
  await run.step(run.operation.toNode, 'stage', {
    volume: refOf(volume),
    source: remote ?? { key: volume.key },
    snapshot,
    sizeBytes,
  });
}

/** Puts the staged data in place, and ends the operation. */
async function activate(run: Run, taken: readonly Taken[]): Promise<void> {
  const { fromNode, toNode, epoch = 0 } = run.operation;
  const hostname = hostnameOf(run.view, toNode);
  const wasFormer = run.volumes.some(({ formerNodes }) => formerNodes.includes(toNode));
  const items = taken.map(({ volume, capture }) => ({
    volume: { ...refOf(volume), epoch },
    snapshot: capture.snapshot,
  }));
  run.requireDestination();
  // If the switch does not follow, no task mounts what is left there.
  if (toNode !== fromNode)
    await run.change(({ formerNodes }) => ({ formerNodes: withNodes(formerNodes, toNode) }));
  const result = await (toNode === fromNode
    ? untilAnswered(run, { items })
    : run.step(toNode, 'activate', { items }));
  if ('refusal' in result) {
    run.isUntouched = !wasFormer;
    throw failedPrecondition(`node ${hostname}: ${result.refusal}`);
  }
  run.note(
    ...result.keptAs.map(
      (name) =>
        `the data that this replaced is kept ${name.startsWith('/') ? 'in' : 'as volume'} ${name} on node ${hostname}`,
    ),
  );
  await run.succeed(result.placed);
}

/** Without the node's answer, nobody knows which data the tasks would start on. */
async function untilAnswered(
  run: Run,
  params: Steps['activate']['params'],
): Promise<Steps['activate']['result']> {
  for (let failures = 1; ; failures++) {
    try {
      return await run.step(run.operation.toNode, 'activate', params);
    } catch (error) {
      run.show(`trying again: ${errorMessage(error)}`);
      await sleep(run.dependencies.clock, backoffMs(failures, 500, 10_000), run.signal);
    }
  }
}
