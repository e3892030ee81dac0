/** The DNS names of a task that cannot be derived from its service, slot and ID. */
import type { ClusterNode, Task } from '../objects.ts';
import { expandTemplate, taskTemplateData } from '../task-template.ts';
import type { EndpointRecord } from '../session/messages.ts';

/** The task's host name, if the service sets one, and the short id of its container, which is the default host name. */
export function endpointNames(task: Task, node: ClusterNode): Pick<EndpointRecord, 'names'> {
  if (task.networks.length === 0) return {};
  const { hostname } = task.spec.container;
  const expanded =
    hostname === undefined ? null : expandTemplate(hostname, taskTemplateData(task, node.description));
  const shortId =
    task.spec.runtime === 'docker' ? (task.status.container?.containerId.slice(0, 12) ?? '') : '';
  const names = [expanded?.ok === true ? expanded.value : '', shortId].filter((name) => name !== '');
  return names.length === 0 ? {} : { names };
}

/** The one of a Marathon app's aliases that no selector service takes over. Its SRV records name the tasks by it. */
export function marathonTasksName(label: string): string {
  return `${label}.marathon.containerip.dcos.thisdcos.directory`;
}
