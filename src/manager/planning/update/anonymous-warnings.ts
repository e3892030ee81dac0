/** What a command or an automatic rollback says when a spec takes a project's tasks away from their anonymous volumes. */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { ClusterNode, Service } from '../../../model/objects.ts';
import { localVolumes } from '../../../model/placement/local-volumes.ts';
import { placementCheck } from '../../../model/placement/requirements.ts';
import { returnAdvice, withPins, anonymousPrefix } from '../../../model/stack/project.ts';
import { isDesired } from '../../../model/task-state.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { lastUser } from '../../state/anonymous-volumes.ts';
import type { StateView } from '../../state/view.ts';
import { engineSuccessor } from '../../state/volume-index.ts';
import { ownerAfter } from '../orchestrator/rejoined.ts';
import { newTask } from '../replacement/task-factory.ts';
import { dataOf, homeOf } from '../../state/task-data.ts';
import { anonymousRecordsOf, recordedHome, bindingRecord } from '../../state/anonymous-records.ts';
import { keepOrder } from '../orchestrator/scale-down.ts';
import { slotsOf } from '../orchestrator/slots.ts';
import { isOccupied } from '../../../model/slots/slot.ts';

/** For a service that is about to be stored. */
export function leftAnonymousWarnings(view: StateView, next: Service): string[] {
  const before = view.get('service', next.id)?.spec ?? next.spec;
  if (!traitsOf(next.spec).keepsAnonymousVolumes || isGlobal(next) || deepEqual(before.task, next.spec.task))
    return [];
  const { mode } = next.spec;
  // A stopped slot has only its record.
  const recorded = anonymousRecordsOf(view, next.id)
    .flatMap(({ user }) => user ?? [])
    .filter(({ slot }) => mode.kind === 'replicated' && slot <= mode.replicas);
  const desired = [...view.tasksOfService(next.id)].filter(isDesired);
  const kept = keepOrder(view, next, slotsOf(view, next).filter(isOccupied)).map(({ number }) => number);
  const slots = [...new Set([...kept, ...[...desired, ...recorded].map(({ slot }) => slot)])].slice(
    0,
    mode.kind === 'replicated' ? mode.replicas : undefined,
  );
  const left = (slots.length > 0 ? slots : [1]).flatMap((slot) => holdersLeft(view, next, slot));
  if (left.length === 0) return [];
  const hosts = [...new Set(left.map(({ description }) => description.hostname))].sort();
  return [
    `${next.spec.name} needs another node for its named volumes or its placement, ` +
      `and its anonymous volumes stay on ${hosts.join(', ')}; ${returnAdvice(hosts, slots.length)}`,
  ];
}

/** The nodes with the slot's anonymous volumes, if its next task can run on none of them. */
function holdersLeft(view: StateView, next: Service, slot: number): readonly ClusterNode[] {
  const successorOf = (id: string): string => engineSuccessor(view, id)?.id ?? id;
  const spec = withPins(next.spec.task, (id) => ownerAfter(view, next, id) ?? successorOf(id));
  const task = {
    ...newTask(view, next, { slot, nodeId: '' }, { nowMs: 0, random: { uint32: () => 0 } }),
    spec,
  };
  const home = recordedHome(view, anonymousPrefix(task));
  const all = home
    ? [home]
    : dataOf(view, task).flatMap((one) => (one.kind === 'anonymous' && homeOf(one)) || []);
  const used = all.filter(({ id }) => id === lastUser(view, task)?.nodeId);
  const holders = used.length > 0 ? used : all;
  const records = localVolumes(task)
    .flatMap(({ id }) => view.get('volume', id) ?? [])
    .filter(({ abandoned }) => abandoned !== true);
  const allowed =
    home && bindingRecord(view, task) ? holders : holders.filter(placementCheck(spec.placement));
  return allowed.some(({ id }) => records.every(({ nodeId }) => successorOf(nodeId) === id)) ? [] : holders;
}
