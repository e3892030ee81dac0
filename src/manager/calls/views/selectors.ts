/** What a selector service selects now, and its health. */
import { nodeSupports } from '../../../base/feature-level.ts';
import type { NetworkAttachment, Service } from '../../../model/objects.ts';
import { standsForRouter } from '../../../model/routes/inside.ts';
import { withRoutedPorts, taskEndpointSpec } from '../../../model/routes/task-ports.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { HealthCondition } from '../../../model/status/conditions.ts';
import { isLive, isServing } from '../../../model/task-state.ts';
import {
  frontPorts,
  isOpenToIngress,
  resolveTarget,
  selectorPortOf,
} from '../../../model/network/selection.ts';
import type { SelectionStatus, Selector } from '../../../model/network/selector.ts';
import { exposeAdvice } from '../../../model/workload/format-advice.ts';
import { selectedServices, selectedTasks } from '../../state/selector-index.ts';
import type { StateView } from '../../state/view.ts';

export function selectionStatusOf(view: StateView, { spec }: Service): SelectionStatus {
  const tasks = selectedTasks(view, spec).filter(isLive);
  const ready = tasks.filter(
    (task) => isServing(task) && view.get('node', task.nodeId)?.status.state !== 'down',
  );
  const owners = tasks.flatMap(({ serviceId }) => view.get('service', serviceId) ?? []);
  const names = [...selectedServices(view, spec), ...owners]
    .filter(({ pendingDelete }) => !pendingDelete)
    .map((service) => service.spec.name);
  return { services: [...new Set(names)].sort(), selected: tasks.length, ready: ready.length };
}

export function selectorHealth(
  view: StateView,
  spec: ServiceSpec,
  selector: Selector,
  { services, selected, ready }: SelectionStatus,
): HealthCondition {
  const available = (message: string): HealthCondition => ({
    type: 'Available',
    reason: 'Selecting',
    message,
  });
  if (standsForRouter(selector)) return available(`stands for the router${olderNodesText(view, spec)}`);
  const external = selector.externalName ?? selector.addresses?.slice(0, 3).join(', ');
  if (external !== undefined) return available(`stands for ${external || 'no address'}`);
  if (services.length === 0) {
    const labels = Object.entries(selector.labels).map(([key, value]) => `${key}=${value}`);
    return {
      type: 'Unavailable',
      reason: 'SelectsNothing',
      message: 'selects nothing',
      hint: `it needs a service of its stack, on one of its networks, with the container labels ${labels.join(', ')}`,
    };
  }
  const closed = closedPort(spec, selectedServices(view, spec));
  if (closed !== null) return closed;
  if (selected === 0)
    return { type: 'Available', reason: 'ScaledToZero', message: 'selects no task at present' };
  // The selected services report their own trouble.
  if (ready === 0) return { type: 'Progressing', reason: 'Starting', message: 'has no ready task' };
  return available(`selects ${ready} ready ${ready === 1 ? 'task' : 'tasks'} of ${selected}`);
}

function olderNodesText(view: StateView, { task }: ServiceSpec): string {
  const isOwn = ({ networkId }: NetworkAttachment): boolean =>
    task.networks.some(({ target }) => target === networkId);
  const older = [...view.all('node')].find(
    (node) => !nodeSupports(node, 'routerInside') && node.attachments.some(isOwn),
  );
  return older === undefined
    ? ''
    : `, except on nodes that are not upgraded, such as ${older.description.hostname}`;
}

/** The first port that leads to none of the services, or the first published or routed one that misses any. */
function closedPort(spec: ServiceSpec, services: readonly Service[]): HealthCondition | null {
  const degraded = (message: string, hint: string): HealthCondition => ({
    type: 'Degraded',
    reason: 'PortNotExposed',
    message,
    hint,
  });
  const [first] = services;
  if (first === undefined) return null;
  for (const entry of spec.selector?.ports ?? []) {
    if (services.some((other) => resolveTarget(entry, other.spec.endpoint.exposed) !== undefined)) continue;
    return degraded(
      `leads port ${entry.port} to ${entry.target}, which no selected service exposes`,
      `to name the port, ${exposeAdvice(first.spec, `${entry.target}=PORT`)}`,
    );
  }
  for (const front of frontPorts(spec)) {
    for (const { spec: other } of services) {
      const entry = selectorPortOf(spec, front);
      const port = resolveTarget(entry, other.endpoint.exposed);
      const ports = withRoutedPorts(other.endpoint.ports, taskEndpointSpec(other));
      if (port === undefined || isOpenToIngress(ports, { ...front, port })) continue;
      const name = typeof entry.target === 'string' ? `${entry.target}=` : '';
      const text = `${name}${port}${front.protocol === 'tcp' ? '' : `/${front.protocol}`}`;
      return degraded(
        `cannot publish or route port ${front.port} to ${other.name}, whose tasks are not reachable from outside`,
        `${exposeAdvice(other, `${text},ingress`)}; this replaces its tasks`,
      );
    }
  }
  return null;
}
