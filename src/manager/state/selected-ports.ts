/** The ports of a task as selector services see them. */
import type { Task } from '../../model/objects.ts';
import { drainingOf } from '../../model/routes/task-ports.ts';
import { awaitsUnrouting } from '../../model/session/messages.ts';
import { isUpToDate, runSameTasks } from '../../model/task-currency.ts';
import { isSpared } from '../../model/workload/update-policy.ts';
import { resolveTarget, selectorPortOf } from '../../model/network/selection.ts';
import type { ExposedPort } from '../../model/network/selector.ts';
import { selectorsOfTask } from './selector-index.ts';
import type { StateView } from './view.ts';

/** A task that updates spare is up to date whatever it runs. */
function runs(task: Task, service: Parameters<typeof isUpToDate>[0]): boolean {
  const { spec } = service;
  return isSpared(spec, task)
    ? runSameTasks({ task: task.spec, endpoint: task.endpointSpec ?? spec.endpoint }, spec)
    : isUpToDate(service, task);
}

/** Exposed ports change without new tasks, so a task has those of the newest spec that it runs. */
export function exposedPortsOf(view: StateView, task: Task): readonly ExposedPort[] | undefined {
  const service = view.get('service', task.serviceId);
  if (service !== undefined) {
    if (runs(task, service)) return service.spec.endpoint.exposed;
    const { previousSpec: spec, previousSpecVersion: specVersion = 0 } = service;
    if (spec !== undefined && runs(task, { spec, specVersion })) return spec.endpoint.exposed;
  }
  return task.endpointSpec?.exposed;
}

/** Adds to a stopping task the ports at which the routes of selector services may still have requests. */
export function withSelectorDraining(view: StateView, task: Task): Task {
  const { endpointSpec } = task;
  if (endpointSpec === undefined || !awaitsUnrouting(task)) return task;
  const drains = selectorsOfTask(view, task).flatMap(({ spec }) => {
    const draining = drainingOf(spec);
    if (draining === null) return [];
    const entries = draining.ports.map((port) => selectorPortOf(spec, { protocol: 'tcp', port }));
    const exposed = exposedPortsOf(view, task);
    return [{ ...draining, ports: entries.flatMap((entry) => resolveTarget(entry, exposed) ?? []) }];
  });
  if (drains.length === 0) return task;
  const selectorDraining = {
    ports: drains.flatMap(({ ports }) => ports),
    drainMs: Math.max(...drains.map(({ drainMs }) => drainMs)),
  };
  return { ...task, endpointSpec: { ...endpointSpec, selectorDraining } };
}
