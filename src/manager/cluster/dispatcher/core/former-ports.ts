/** In a safe update, an old task gets traffic at the ports that it was created for (ADR 143). */
import type { PortTarget } from '../../../../model/network/selector-records.ts';
import type { Service, Task } from '../../../../model/objects.ts';
import { routeKey } from '../../../../model/routes/route.ts';
import { withRoutedPorts } from '../../../../model/routes/task-ports.ts';
import type { EndpointRecord } from '../../../../model/session/messages.ts';
import type { PortConfig, PortProtocol } from '../../../../model/spec.ts';
import { updatesSafely } from '../../../../model/workload/safe-update.ts';

export function withFormerPorts(
  record: EndpointRecord,
  service: Service | undefined,
  task: Task,
): EndpointRecord {
  const formerPorts = service === undefined ? [] : formerPortsOf(service, task);
  if (formerPorts.length === 0) return record;
  const mapped = formerPorts.flatMap(({ protocol, port, target }) =>
    record.ports
      .filter((one) => one.protocol === protocol && one.targetPort === target)
      .map((one) => ({ ...one, targetPort: port })),
  );
  return { ...record, formerPorts, ports: [...record.ports, ...mapped] };
}

/** Only the same route or published port links two targets, so that no request reaches another's server. */
export function formerPortsOf(
  { spec, previousSpec, endpoint }: Service,
  { endpointSpec }: Task,
): PortTarget[] {
  if (!updatesSafely(spec) || endpointSpec === undefined) return [];
  const routed = (spec.routes ?? []).flatMap((route) =>
    (previousSpec?.routes ?? [])
      .filter((old) => route.targetPort !== 0 && routeKey(old) === routeKey(route))
      .map((old) => move('tcp', route.targetPort, old.targetPort)),
  );
  const published = endpoint.ports
    .filter(isIngress)
    .flatMap(({ protocol, publishedPort, targetPort }) =>
      endpointSpec.ports
        .filter((old) => old.protocol === protocol && old.publishedPort === publishedPort)
        .map((old) => move(protocol, targetPort, old.targetPort)),
    );
  const own = withRoutedPorts(endpointSpec.ports, endpointSpec).filter(isIngress);
  const has = (protocol: PortProtocol, port: number): boolean =>
    own.some((one) => one.protocol === protocol && one.targetPort === port);
  const moves = [...routed, ...published].filter(
    ({ protocol, port, target }) => !has(protocol, port) && has(protocol, target),
  );
  return [...Map.groupBy(moves, ({ protocol, port }) => `${protocol}/${port}`).values()].flatMap((same) =>
    new Set(same.map(({ target }) => target)).size === 1 ? same.slice(0, 1) : [],
  );
}

function move(protocol: PortProtocol, port: number, target: number): PortTarget {
  return { protocol, port, target, ingress: true };
}

function isIngress({ publishMode }: PortConfig): boolean {
  return publishMode === 'ingress';
}
