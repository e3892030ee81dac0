/**
 * Operations on volumes, judged by the contents on the machines:
 * - A move loses no write, and a restore or failover yields exactly its snapshot.
 * - No fork: nothing starts on a former owner's data or on data that is not switched to yet, and only a person's word
 *   lets a volume go on beside a writer.
 * - Data that tasks are sent to is replaced only by a restore, and every recorded backup and copy exists.
 * - A backup stays while it is being restored.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Change } from '../../../../src/manager/state/actions.ts';
import type { Store } from '../../../../src/manager/state/store.ts';
import { isAnonymousOf } from '../../../../src/model/stack/project.ts';
import { hasEnded, type VolumeBackup, type VolumeOperation } from '../../../../src/model/volumes/objects.ts';
import type { Conditions } from '../../exemptions.ts';
import type { Machine } from '../../world/manager-host.ts';
import { namedVolumes, writes } from '../../world/runtime.ts';
import { isWritten, type VolumeSteps } from '../../world/volume-steps.ts';
import { isWanted } from '../../model/state.ts';
import { describeRun, type Ledger, type PromiseCheck } from '../ledger.ts';
import { TARGET } from '../service-settings.ts';
import { localVolumes } from '../../../../src/model/placement/local-volumes.ts';

/** The operations that these changes end. */
export function endedOperations(changes: readonly Change[]): VolumeOperation[] {
  return changes.flatMap(({ table, before, after }) =>
    table === 'volumeOperation' && before && after && !hasEnded(before) && hasEnded(after) ? after : [],
  );
}

/** Counts the rollbacks and drains that these changes begin. */
export function countMeetings(ledger: Ledger, changes: readonly Change[], occasion: string): void {
  for (const { table, before, after } of changes) {
    if (table === 'node' && after?.spec.availability === 'drain' && before?.spec.availability !== 'drain')
      ledger.count(`check.${occasion}.drain`);
    if (
      table === 'service' &&
      after?.updateStatus?.state.startsWith('rollback') &&
      after.specVersion !== before?.specVersion
    )
      ledger.count(`check.${occasion}.rollback`);
  }
}

export function backupContent(
  steps: VolumeSteps,
  { path, snapshot }: VolumeBackup,
): readonly string[] | undefined {
  return steps.remotes.get(`${TARGET.url}/${path}`)?.get(snapshot);
}

export function keptData(ledger: Ledger, steps: VolumeSteps): PromiseCheck {
  const breach = (what: string, exemptions?: Conditions): void => ledger.breach(`data: ${what}`, exemptions);
  /** The snapshots and operations of a recovered state. Lost entries may have deleted or ended them. */
  const inherited = new Set<string>();
  /** By the id of a backup, or `VOLUME NODE` of a copy. */
  const saved = new Map<string, readonly string[]>();

  function checkRecords(store: Store): void {
    for (const backup of store.all('volumeBackup')) {
      const [{ id }, content] = [backup, backupContent(steps, backup)];
      if (content !== undefined) saved.set(id, content);
      else
        breach(`backup ${id} is recorded, and not at its target`, {
          backupExpiredAfterSave: ledger.expiredBackups.has(id),
          snapshotOfLostEntries: inherited.has(backup.snapshot),
        });
    }
    for (const { id, name, copies } of store.all('managedVolume')) {
      for (const { nodeId, snapshot } of copies) {
        // What a rejoined machine keeps is recorded under its new id.
        if (ledger.machineOf(nodeId)?.nodeId !== nodeId) continue;
        const content = steps.disk(nodeId).repositories.get(id)?.get(snapshot);
        if (content !== undefined) saved.set(`${id} ${nodeId}`, content);
        else
          breach(`a copy of ${name} is recorded, and not on its node`, {
            snapshotOfLostEntries: inherited.has(snapshot),
          });
      }
    }
  }

  const wereWritersLost = (host: Machine, name: string): boolean =>
    ledger
      .runs()
      .filter(({ machine, container }) => machine === host && writes(container, name))
      .every(({ record }) => record.wasLost);

  function checkRestoredBackups(store: Store, changes: readonly Change[]): void {
    for (const { table, id, before, after } of changes) {
      if (table !== 'volumeBackup') continue;
      const restored = store
        .all('volumeOperation')
        .filter((one) => one.kind === 'restore' && !hasEnded(one))
        .flatMap(({ volumes }) => volumes.map(({ backupId }) => backupId));
      if (before === null && restored.length > 0) ledger.count('check.backupDuringRestore');
      // The forced removal of a target takes its backups along.
      if (after === null && restored.includes(id) && store.get('backupTarget', TARGET.id) !== undefined)
        breach(`backup ${id} is deleted while it is being restored`);
    }
  }

  function checkSwitch(
    { id: operationId, kind, cause, volumes, isInPlace }: VolumeOperation,
    from: Machine,
    to: Machine,
    toNode: string,
  ): void {
    for (const { id, name, backupId } of volumes) {
      const [old, next] = [from, to].map(({ engine }) => engine.volumes.get(name));
      if (old !== undefined) old.isOutdated = true;
      if (next !== undefined) next.isOutdated = false;
      if (isInPlace) continue;
      const operationOfLostEntries = inherited.has(operationId);
      if (isWritten(from, name))
        breach(`the ${kind} of ${name} is done while ${from.name} writes it`, {
          operationOfLostEntries,
          writerFailedOver:
            kind !== 'move' && cause !== 'policy' && from !== to && wereWritersLost(from, name),
        });
      const expected = kind === 'move' ? old && [...old.writers] : saved.get(backupId ?? `${id} ${toNode}`);
      const volumePruned =
        (!old && kind === 'move' && from.engine.pruned.has(name)) || (!next && to.engine.pruned.has(name));
      if (!next || !isDeepStrictEqual([...next.writers], expected))
        breach(
          `after the ${kind} to ${to.name}, ${name} has [${[...(next?.writers ?? [])].join()}], not [${expected?.join()}]`,
          { operationOfLostEntries, volumePruned },
        );
    }
  }

  return {
    rewound(store) {
      const copies = store.all('managedVolume').flatMap((one) => one.copies);
      for (const { snapshot } of [...store.all('volumeBackup'), ...copies]) inherited.add(snapshot);
      for (const { id } of store.all('volumeOperation')) inherited.add(id);
    },
    committed(store, changes) {
      for (const operation of endedOperations(changes)) {
        const { kind, cause, phase, fromNode, toNode, epoch, heldSince, volumes } = operation;
        const [from, to] = [ledger.machineOf(fromNode), ledger.machineOf(toNode)];
        if (phase === 'done') ledger.count(`check.${kind}.${cause}`);
        else if (heldSince !== undefined) ledger.count('check.holdFailed');
        // A recovery fails a restore that its node may have finished. Either way, the owner has the volume's data.
        for (const { name } of inherited.has(operation.id) && fromNode === toNode ? volumes : []) {
          const volume = to?.engine.volumes.get(name);
          if (volume !== undefined && kind === 'restore') volume.isOutdated = false;
        }
        if (phase !== 'done' || epoch === undefined || !from || !to) continue;
        checkSwitch(operation, from, to, toNode);
        if (kind === 'move' || cause !== 'user') continue;
        for (const record of ledger.records.values())
          if (
            record.wasLost &&
            record.task.nodeId === fromNode &&
            volumes.some(
              ({ name }) =>
                isAnonymousOf(name, record.task) ||
                localVolumes(record.task).some((one) => one.name === name),
            )
          )
            record.isVouchedFor = true;
      }
      checkRecords(store);
      checkRestoredBackups(store, changes);
    },
    started(run) {
      for (const { source } of namedVolumes(run.container)) {
        const volumeForgotten = ledger.hasLostTrackOf(source);
        if (ledger.hasLostEntries && !volumeForgotten) ledger.count('check.dataAfterRecovery');
        if (run.machine.engine.volumes.get(source)?.isOutdated === true)
          breach(`${describeRun(run)} starts on a ${source} that is not the volume's data`, {
            // A lost node may still start the task that it had been given.
            lateStartOnLostNode: run.record.wasLost && !isWanted(run.record.task),
            volumeForgotten,
          });
      }
    },
    settingAside({ nodeId, name: host, engine }, name) {
      ledger.count('check.setAside');
      const { store } = ledger;
      if (store === null || engine.volumes.get(name)?.isOutdated === true) return;
      const isRestored = [...store.all('volumeOperation')].some(
        (one) =>
          one.phase === 'switching' &&
          one.toNode === nodeId &&
          one.volumes.some((volume) => volume.name === name),
      );
      const isUsed = [...store.all('volume')].some(
        (one) => one.name === name && one.nodeId === nodeId && !one.abandoned && !one.unused,
      );
      if (isUsed && !isRestored)
        breach(`${name} is set aside on ${host}, where tasks expect it`, {
          volumeForgotten: ledger.hasLostTrackOf(name),
        });
    },
  };
}
