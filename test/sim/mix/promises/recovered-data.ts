/** In a cluster that came back from a backup, no task starts on an empty volume in place of one that has a backup. */
import type { StoreContents } from '../../../../src/manager/state/store.ts';
import { localVolumes } from '../../../../src/model/placement/local-volumes.ts';
import type { ManagedVolume } from '../../../../src/model/volumes/objects.ts';
import { namedVolumes } from '../../world/runtime.ts';
import { describeRun, type Ledger, type PromiseCheck, type Run } from '../ledger.ts';
import { countMeetings, endedOperations } from './data.ts';
import { parseAnonymous } from '../../../../src/model/stack/project.ts';

/** A recovery leaves out a volume with `x-backup: false`, even if someone has backed it up by hand. */
function hasOptedOut({ record: { task, specs } }: Run, volume: string): boolean {
  return (specs[0].volumePolicies ?? []).some(
    ({ source, noBackup }) => noBackup && source.replace('{{.Task.Slot}}', `${task.slot}`) === volume,
  );
}

export function recoveredData(ledger: Ledger, { tables }: StoreContents): PromiseCheck {
  /** Until a task has started on it. From then on, the other promises cover it. */
  const awaited = new Set(
    tables.managedVolume.filter(({ id, removed }) => {
      const backups = tables.volumeBackup.filter(({ volumeId }) => volumeId === id);
      return !removed && backups.length > 0 && backups.every(({ sizeBytes }) => sizeBytes > 0);
    }),
  );
  const restored = new Set<string>();
  ledger.count('check.bucket');

  /** Replicas on other nodes have their own volumes of that name, and so has a global service on each further node. */
  function isUser({ record: { task, specs } }: Run, { id, name, nodeId }: ManagedVolume): boolean {
    if (specs[0].mode.kind.startsWith('global')) return !restored.has(id);
    if (parseAnonymous(name) !== null) return true;
    const own = localVolumes(task).find((one) => one.name === name);
    return tables.volume.some((one) => one.id === own?.id && one.nodeId === nodeId);
  }

  const forget = (_machine: unknown, name: string): void => {
    for (const volume of awaited) if (volume.name === name) awaited.delete(volume);
  };
  return {
    removed: forget,
    wiped: forget,
    committed(_store, changes) {
      if (awaited.size > 0) countMeetings(ledger, changes, 'bucket');
      for (const { kind, phase, volumes } of endedOperations(changes))
        if (kind === 'restore' && phase === 'done') for (const { id } of volumes) restored.add(id);
    },
    started(run) {
      for (const { source } of namedVolumes(run.container)) {
        const data = run.machine.engine.volumes.get(source);
        if (data?.isLocal !== true) continue;
        for (const volume of awaited) {
          if (volume.name !== source || !isUser(run, volume)) continue;
          if (data.writers.size === 0)
            ledger.breach(`recovery: ${describeRun(run)} starts on an empty ${source}, which has a backup`, {
              volumeAbandoned: ledger.abandoned.has(source),
              optedOut: hasOptedOut(run, source),
            });
          else if (restored.has(volume.id)) {
            awaited.delete(volume);
            ledger.count('check.bucket.started');
          }
        }
      }
    },
  };
}
