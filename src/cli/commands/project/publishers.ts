/** A replica's ports, as `compose ps` lists them. */
import { exposedPorts, parseExposed } from '../../../model/network/expose.ts';
import { hostAndPort } from '../../../model/network/port-addresses.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { hasStarted } from '../../../model/stack/compose-names.ts';
import type { PortConfig } from '../../../model/spec.ts';
import { hostPortOf } from '../../output/rows.ts';

/** A port in Compose's JSON. A port that is only exposed has no `URL`, and the published port 0. */
export interface Publisher {
  readonly URL: string;
  readonly TargetPort: number;
  readonly PublishedPort: number;
  readonly Protocol: string;
}

const ALL_ADDRESSES = '0.0.0.0';

/** A replica that does not run has no publishers, but its text names the ports that its service keeps. */
export function portFields(service: Service, task?: Task): { Ports: string; Publishers: Publisher[] } {
  const { ports } = service.endpoint.ports.length > 0 ? service.endpoint : service.spec.endpoint;
  const ingress = ports.filter(({ publishMode }) => publishMode === 'ingress').flatMap(publishersOf);
  if (task === undefined || !hasStarted(task)) return { Ports: textsOf(ingress).join(', '), Publishers: [] };
  const published = [...ingress, ...onHost(task)];
  const exposed = onlyExposed(task, published);
  return {
    Ports: [...textsOf(published), ...rangesOf(exposed)].join(', '),
    Publishers: [...published, ...exposed].sort((a, b) => a.TargetPort - b.TargetPort),
  };
}

function publishersOf({
  hostIps = [ALL_ADDRESSES],
  targetPort,
  publishedPort,
  protocol,
}: PortConfig): Publisher[] {
  return hostIps.map((URL) => ({
    URL,
    TargetPort: targetPort,
    PublishedPort: publishedPort,
    Protocol: protocol,
  }));
}

function onHost(task: Task): Publisher[] {
  const mappings = task.spec.runtime === 'process' ? [] : (task.status.ports ?? []);
  return mappings.flatMap((mapping) => {
    const port = hostPortOf(task, mapping);
    return port === undefined ? [] : publishersOf({ ...port, publishedPort: mapping.hostPort });
  });
}

function onlyExposed({ spec, status }: Task, published: readonly Publisher[]): Publisher[] {
  const ports = new Set([...exposedPorts(spec.container.labels), ...(status.exposedPorts ?? [])]);
  for (const { TargetPort, Protocol } of published) ports.delete(`${TargetPort}/${Protocol}`);
  return [...ports]
    .flatMap((port) => parseExposed(port) ?? [])
    .sort((a, b) => a.protocol.localeCompare(b.protocol) || a.first - b.first)
    .map(({ first, protocol }) => ({ URL: '', TargetPort: first, PublishedPort: 0, Protocol: protocol }));
}

function textsOf(published: readonly Publisher[]): string[] {
  return published.map(
    ({ URL, PublishedPort, TargetPort, Protocol }) =>
      `${hostAndPort(URL === ALL_ADDRESSES ? '*' : URL, PublishedPort || '')}->${TargetPort}/${Protocol}`,
  );
}

/** Joins neighbors: `80/tcp`, `5000-5010/udp`. */
function rangesOf(sorted: readonly Publisher[]): string[] {
  const ranges: { first: number; last: number; protocol: string }[] = [];
  for (const { TargetPort: port, Protocol: protocol } of sorted) {
    const open = ranges.at(-1);
    if (open?.protocol === protocol && open.last === port - 1) open.last = port;
    else ranges.push({ first: port, last: port, protocol });
  }
  return ranges.map(({ first, last, protocol }) => `${first}${last > first ? `-${last}` : ''}/${protocol}`);
}
