/**
 * Volumes that belong to a slot of a service: local ones whose name holds the slot, such as `data-{{.Task.Slot}}`.
 *
 * Their data is on one node, to which the slot's tasks return. A volume of a fixed name is each node's own.
 */
import type { Task } from './objects.ts';
import { containersOf, isPod } from './pod.ts';
import type { Mount } from './spec.ts';
import { expandTemplate, taskTemplateData } from './task-template.ts';

const NOWHERE = { hostname: '', platform: { os: '', architecture: '' } };
const NONE: readonly string[] = [];

function isOfSlot({ type, source = '', volume }: Mount): boolean {
  const driver = volume?.driver ?? 'local';
  return type === 'volume' && (driver === 'local' || driver === '') && source.includes('.Task.Slot');
}

/** Names of the task's volumes that are bound to its slot. */
export function slotVolumes(task: Task): readonly string[] {
  const { spec } = task;
  const mounts = isPod(spec) ? containersOf(spec).flatMap((one) => one.mounts) : spec.container.mounts;
  if (mounts.length === 0 || task.slot === 0 || !mounts.some(isOfSlot)) return NONE;
  const data = taskTemplateData(task, NOWHERE);
  const names = mounts.filter(isOfSlot).flatMap(({ source = '' }) => {
    const name = expandTemplate(source, data);
    // What also differs by task or node is new with every task.
    return name.ok && !/\.Node\.|\.Task\.(ID|Name)/.test(source) ? [name.value] : [];
  });
  return [...new Set(names)];
}
