/** Each kind of object as a restricted caller gets it. The caller has checked that the object is visible. */
import { MASK, maskNetworkSpec, maskService, maskTaskSpec } from '../../model/access/masks.ts';
import type { HistoryEvent } from '../../model/history/event.ts';
import type { NodeView, ServiceView } from '../../model/api.ts';
import type { Forecast } from '../../model/forecast.ts';
import type { ImageView } from '../../model/images/objects.ts';
import type { Config, Network, Secret } from '../../model/objects.ts';
import { localVolumes } from '../../model/placement/local-volumes.ts';
import { containersOf } from '../../model/pod.ts';
import type { StackChanges, StackView } from '../../model/stack/api.ts';
import type { TaskView } from '../../model/status/conditions.ts';
import type { Sight } from './sight.ts';

export function shownService(sight: Sight, service: ServiceView): ServiceView {
  const { conditions, dependencyStatus: status } = service;
  const shown = {
    ...service,
    ...(conditions === undefined ? {} : { conditions: sight.redact(conditions) }),
    ...(status?.wait === undefined
      ? {}
      : { dependencyStatus: { ...status, wait: sight.redact(status.wait) } }),
  };
  return sight.seesValues ? shown : maskService(shown);
}

export function shownTask(sight: Sight, task: TaskView): TaskView {
  const { status, conditions, origin } = task;
  // Most tasks have a status of one word.
  const hasProse = status.error !== '' || status.message.includes(' ') || origin?.kind === 'ended';
  const shown = hasProse
    ? { ...task, ...sight.redact({ status, ...(conditions && { conditions }), ...(origin && { origin }) }) }
    : task;
  return sight.seesValues ? shown : { ...shown, spec: maskTaskSpec(task.spec) };
}

/** A shared network has its name, kind and addresses, which is enough to attach a service to it. */
export function shownNetwork(sight: Sight, network: Network): Network {
  if (!sight.owns(network))
    return { ...network, spec: { ...maskNetworkSpec(network.spec), labels: {}, driverOptions: {} } };
  return sight.seesValues ? network : { ...network, spec: maskNetworkSpec(network.spec) };
}

export function shownPayload<T extends Secret | Config>(sight: Sight, object: T): T {
  if (!sight.owns(object)) return { ...object, spec: { ...object.spec, labels: {}, data: '' } };
  return sight.seesValues ? object : { ...object, spec: { ...object.spec, data: '' } };
}

export function shownNode(sight: Sight, node: NodeView): NodeView {
  if (!sight.isScoped) return node;
  const { containers: _containers, ...rest } = node;
  const { goneContainers: _gone, volumes, warnings, ...description } = node.description;
  const used = volumes === undefined ? new Set() : volumesInUse(sight, node);
  const own = (names: readonly string[]): string[] => names.filter((name) => used.has(name));
  const { visible } = sight;
  return {
    ...rest,
    attachments: node.attachments.filter(({ networkId }) => visible.get('network', networkId) !== undefined),
    description: {
      ...description,
      ...(volumes && { volumes: { ...volumes, local: own(volumes.local), other: own(volumes.other) } }),
      ...(warnings && { warnings: warnings.filter((warning) => sight.redact(warning) === warning) }),
    },
  };
}

function volumesInUse({ visible }: Sight, { id }: NodeView): Set<string | undefined> {
  return new Set(
    [...visible.tasksOfNode(id)].flatMap((task) => [
      ...localVolumes(task).map(({ name }) => name),
      ...containersOf(task.spec).flatMap(({ mounts }) => mounts.map(({ source }) => source)),
    ]),
  );
}

/** The messages about a repository's files may quote their values. */
export function shownStack(sight: Sight, stack: StackView): StackView {
  const { source, atomic } = stack;
  const shown = atomic === undefined ? stack : { ...stack, atomic: sight.redact(atomic) };
  if (source === undefined) return shown;
  const text = (message: string): string => (sight.seesValues ? sight.redact(message) : MASK);
  const { applied, problem } = source;
  return {
    ...shown,
    source: {
      ...source,
      applied: { ...applied, warnings: applied.warnings.map(text) },
      ...(problem && { problem: { ...problem, message: text(problem.message) } }),
    },
  };
}

export function shownChanges(sight: Sight, changes: StackChanges): StackChanges {
  const isHidden = (task: string): boolean => sight.redact(task) !== task;
  return {
    ...changes,
    changes: changes.changes.map((change) =>
      change.restarts === undefined
        ? change
        : { ...change, restarts: change.restarts.filter((task) => !isHidden(task)) },
    ),
    warnings: sight.redact(changes.warnings),
  };
}

/** The state does not have the service that a forecast creates, so this goes by the names of the neighbours. */
export function shownForecast(sight: Sight, forecast: Forecast): Forecast {
  const neighbours = new Set(
    [...sight.view.all('service')].filter((one) => !sight.owns(one)).map(({ spec }) => spec.name),
  );
  const isOwn = ({ service }: { readonly service: string }): boolean => !neighbours.has(service);
  const { moves, shortages } = forecast;
  return { ...forecast, moves: sight.redact(moves.filter(isOwn)), shortages: shortages.filter(isOwn) };
}

/** Null if neither a service nor a revision in scope needs the image, and something else does. */
export function shownImage(sight: Sight, image: ImageView): ImageView | null {
  const usedBy = image.usedBy.filter((user) => {
    const service = sight.view.byName('service', user);
    return service === undefined
      ? sight.seesStack(sight.view.get('revision', user)?.stack)
      : sight.owns(service);
  });
  return usedBy.length > 0 || image.usedBy.length === 0 ? { ...image, usedBy } : null;
}

export function shownEvent(sight: Sight, event: HistoryEvent): HistoryEvent {
  // A node's event names no other object, and a host may have the name of a service.
  if (event.kind === 'node') return event;
  const { message, attributes, cause } = event;
  return { ...event, ...sight.redact({ message, attributes, ...(cause && { cause }) }) };
}
