/** A `required` local volume that has had data starts empty only after the operator has abandoned or removed it. */
import { managedVolumesNamed } from '../../../../src/manager/state/managed-volumes.ts';
import { volumeIndex } from '../../../../src/manager/state/volume-index.ts';
import { parseAnonymous } from '../../../../src/model/stack/project.ts';
import type { VolumeOperation } from '../../../../src/model/volumes/objects.ts';
import { ANONYMOUS_PATH, namedVolumes } from '../../world/runtime.ts';
import { describeRun, type Ledger, type PromiseCheck, type Run, slotOf, type TaskRecord } from '../ledger.ts';
import { SLOT_PATH } from '../service-settings.ts';
import { endedOperations } from './data.ts';
import type { Machine } from '../../world/manager-host.ts';

/** In slot 0 (a global task, a job's first) the template is the node's id, which gives no affinity. A change of the affinity applies to existing tasks too. */
function isRequired({ task, specs }: TaskRecord, isPerSlot: boolean): boolean {
  if (isPerSlot && task.slot === 0) return false;
  return [task.spec, ...specs.map((one) => one.task)].every(({ placement: { volumeAffinity } }) =>
    volumeAffinity === undefined ? isPerSlot : volumeAffinity === 'required',
  );
}

/** Only its node's reports tell of an anonymous volume, and a constraint or an abandoned volume overrides it. */
function mayLoseAnonymous({ abandoned }: Ledger, last: Run, next: Run, source: string): boolean {
  const { constraints, anyOf } = next.record.task.spec.placement;
  return (
    last.record.isGivenUp === true ||
    last.machine.engine.pruned.has(source) ||
    namedVolumes(next.container).some((one) => abandoned.has(one.source)) ||
    constraints.length > 0 ||
    anyOf !== undefined
  );
}

/** Whether a person's command said that this anonymous volume starts empty. An unreported one has only its service's name. */
function isAnnounced({ cause, notes }: VolumeOperation, source: string, { record, machine }: Run): boolean {
  const unreported = `the anonymous volumes of ${record.task.serviceAnnotations.name} on node ${machine.name} `;
  return (
    cause === 'user' &&
    parseAnonymous(source) !== null &&
    notes.some(
      (note) =>
        /starts? empty/.test(note) && (note.startsWith(`volume ${source},`) || note.startsWith(unreported)),
    )
  );
}

export function neverEmpty(ledger: Ledger): PromiseCheck {
  /** The last writer of each slot's data. */
  const written = new Map<string, Run>();
  const forget = (machine: Machine, volume: string): void => {
    for (const [key, run] of written)
      if (run.machine.engineId === machine.engineId && key.split(' ')[0] === volume) written.delete(key);
  };
  return {
    outlastsLoss: true,
    // A restore or failover goes back in time. From then on, its data stands for the last writer's.
    committed(store, changes) {
      // `volume accept --node` says that it sets aside the namesakes of which the recovered state has no record.
      for (const { table, before, after } of changes) {
        if (table !== 'volumeOperation' || before?.phase === 'done' || after?.phase !== 'done') continue;
        for (const { name } of after.isInPlace ? after.volumes : []) {
          const known = [...managedVolumesNamed(store, name), ...store.derived(volumeIndex).records(name)];
          const owners = [after.fromNode, ...known.map(({ nodeId }) => nodeId)].map(
            (id) => ledger.machineOf(id)?.engineId,
          );
          for (const machine of ledger.machines)
            if (!owners.includes(machine.engineId)) forget(machine, name);
        }
      }
      for (const operation of endedOperations(changes)) {
        const { kind, phase, volumes, fromNode, toNode } = operation;
        const [from, machine] = [ledger.machineOf(fromNode), ledger.machineOf(toNode)];
        if (phase !== 'done' || !machine || !['move', 'restore', 'failover'].includes(kind)) continue;
        for (const [key, run] of written) {
          const [source = ''] = key.split(' ');
          if (run.machine.engineId !== from?.engineId) continue;
          if (volumes.some(({ name }) => name === source)) {
            written.set(key, { ...run, machine });
            if (kind !== 'move' && !operation.isInPlace)
              machine.engine.volumes.get(source)?.writers.add(run.container.taskId);
          } else if (kind !== 'move' && isAnnounced(operation, source, run)) {
            written.delete(key);
            ledger.count('check.anonymousAnnounced');
          }
        }
      }
    },
    removed: forget,
    wiped: forget,
    started(run) {
      for (const { source, target, readOnly } of namedVolumes(run.container)) {
        const volume = run.machine.engine.volumes.get(source);
        if (volume?.isLocal !== true || volume.isOutdated === true) continue;
        const key = target === SLOT_PATH ? source : `${source} of ${slotOf(run.record)}`;
        const last = written.get(key);
        if (!isRequired(run.record, target === SLOT_PATH)) {
          written.delete(key);
          continue;
        }
        if (!readOnly) written.set(key, run);
        if (last === undefined || !ledger.covers(source)) continue;
        const isAnonymous = target === ANONYMOUS_PATH;
        if (isAnonymous && mayLoseAnonymous(ledger, last, run, source)) continue;
        if (last.machine !== run.machine && last.machine.engineId === run.machine.engineId)
          ledger.count('check.rejoinedVolume');
        if (volume.writers.has(last.container.taskId))
          ledger.count(isAnonymous ? 'check.anonymousKept' : 'check.volumeKept');
        else if (ledger.abandoned.has(source)) ledger.count('check.volumeAbandoned');
        else
          ledger.world.violation(
            `never empty: ${describeRun(run)} starts on ${source} without what ${describeRun(last)} wrote`,
          );
      }
    },
  };
}
