/** The parts of listed data that an image's `VOLUME` hides, as the nodes report them. */
import { isLive } from '../../model/task-state.ts';
import { asVolumes } from '../../model/volumes/directories.ts';
import { mountAbove } from '../../model/volumes/hidden-paths.ts';
import { isNamedVolume } from '../../model/volumes/mounts.ts';
import { mountSource } from '../../model/volumes/policy-rules.ts';
import { expandTemplate, taskTemplateData } from '../../model/task-template.ts';
import type { Task } from '../../model/objects.ts';
import type { DataItem } from './data-list.ts';
import { isMountedAs } from './mount-policies.ts';
import type { StateView } from './view.ts';

export interface HiddenPart {
  readonly taskId: string;
  /** In the container. */
  readonly path: string;
}

function isBelow(view: StateView, task: Task, path: string, name: string): boolean {
  const [service, node] = [view.get('service', task.serviceId), view.get('node', task.nodeId)];
  const mount = mountAbove(asVolumes(task.spec).container.mounts, path);
  if (!service || !node || !mount) return false;
  if (!isNamedVolume(mount)) return isMountedAs(service, mountSource(service.spec, mount), name);
  const source = expandTemplate(mount.source ?? '', taskTemplateData(task, node.description));
  return source.ok && source.value === name;
}

export function hiddenParts(view: StateView, { name, nodeId, serviceIds }: DataItem): HiddenPart[] {
  return [...view.tasksOfNode(nodeId)]
    .filter(
      (task) => task.status.container?.hiddenPaths && isLive(task) && serviceIds.includes(task.serviceId),
    )
    .flatMap((task) =>
      (task.status.container?.hiddenPaths ?? [])
        .filter((path) => isBelow(view, task, path, name))
        .map((path) => ({ taskId: task.id, path })),
    );
}
