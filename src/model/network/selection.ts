/** Which tasks a selector service selects, and at which of their ports. */
import { targetPortsOf } from '../routes/route.ts';
import { STACK_LABEL, type Task } from '../objects.ts';
import type { Labels, PortConfig, PortProtocol, ServiceSpec } from '../spec.ts';
import { taskOrdinal } from '../workload/identity.ts';
import { type ExposedPort, isExternal, type SelectorPort } from './selector.ts';
import { withChanges } from '../meta.ts';

/** A service's spec, or as much of it as a task records. */
export type Selectable = Pick<ServiceSpec, 'labels' | 'task'>;

export const stackOf = ({ labels }: { readonly labels: Labels }): string => labels[STACK_LABEL] ?? '';

export function selectableOf({ serviceAnnotations: { labels }, spec, podMetadata }: Task): Selectable {
  if (podMetadata === undefined) return { labels, task: spec };
  const container = { ...spec.container, labels: withChanges(spec.container.labels, podMetadata.labels) };
  return { labels, task: { ...spec, container } };
}

/** Whether the selector service selects tasks of this spec, whatever their ordinal. */
export function selectsSpec(
  service: ServiceSpec,
  other: Selectable & Pick<ServiceSpec, 'selector'>,
): boolean {
  const { selector } = service;
  if (selector === undefined || isExternal(selector) || other.selector !== undefined) return false;
  const { container, networks } = other.task;
  return (
    stackOf(service) === stackOf(other) &&
    Object.entries(selector.labels).every(([key, value]) => container.labels[key] === value) &&
    networks.some(({ target }) => service.task.networks.some((own) => own.target === target))
  );
}

export function selectsTask(service: ServiceSpec, task: Task): boolean {
  const ordinal = service.selector?.ordinal;
  return selectsSpec(service, selectableOf(task)) && (ordinal === undefined || ordinal === taskOrdinal(task));
}

export interface ProtocolPort {
  readonly protocol: PortProtocol;
  readonly port: number;
}

/** The ports of a selector service to which its published ports and routes lead. */
export function frontPorts({ endpoint, routes = [] }: ServiceSpec): ProtocolPort[] {
  const all = [
    ...endpoint.ports.map(({ protocol, targetPort }) => ({ protocol, port: targetPort })),
    ...targetPortsOf(routes).map((port) => ({ protocol: 'tcp' as const, port })),
  ];
  return [...new Map(all.map((one) => [`${one.port}/${one.protocol}`, one])).values()];
}

/** The entry of the selector for one of its ports. Without a list, it leads to the same port. */
export function selectorPortOf({ selector }: ServiceSpec, { protocol, port }: ProtocolPort): SelectorPort {
  const listed = selector?.ports.find((one) => one.protocol === protocol && one.port === port);
  return listed ?? { protocol, port, target: port };
}

/** The task's port for a port of a selector. Undefined if it exposes none of that name. */
export function resolveTarget(
  { protocol, target }: SelectorPort,
  exposed: readonly ExposedPort[] = [],
): number | undefined {
  if (typeof target === 'number') return target;
  return exposed.find((one) => one.name === target && one.protocol === protocol)?.port;
}

/** Whether other nodes reach a task with these ports at `port`. One that is bound to an address stays private. */
export function isOpenToIngress(ports: readonly PortConfig[], { protocol, port }: ProtocolPort): boolean {
  return ports.some(
    (one) => one.protocol === protocol && one.targetPort === port && one.hostIps === undefined,
  );
}
