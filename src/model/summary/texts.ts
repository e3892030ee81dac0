/** What a service runs and publishes, as listings and summaries show it. */
import { hostAndPort } from '../network/port-addresses.ts';
import type { PortConfig, ServiceSpec } from '../spec.ts';
import { selectorLabelsText } from '../network/port-syntax.ts';
import type { Selector } from '../network/selector.ts';

/** The short form of an image reference: without `docker.io/`, `library/` and the digest. */
export function familiarImage(image: string): string {
  const withoutDigest = image.split('@')[0] ?? '';
  return withoutDigest.replace(/^docker\.io\//, '').replace(/^library\//, '');
}

/** What the selector stands for: `app=db`, a name, or addresses. */
export function selectorText({ labels, externalName, addresses }: Selector): string {
  return externalName ?? addresses?.join(',') ?? selectorLabelsText(labels);
}

/** What a service runs, for the IMAGE column: the image, or the command of a process. */
export function workOf(spec: ServiceSpec['task']): string {
  if (spec.runtime === 'docker') return familiarImage(spec.container.image);
  const [program = ''] = [...(spec.container.command ?? []), ...(spec.container.args ?? [])];
  return `process:${program}`;
}

/** The same of a service, which may instead select tasks. */
export function serviceWorkOf({ selector, task }: ServiceSpec): string {
  return selector === undefined ? workOf(task) : `selector:${selectorText(selector)}`;
}

/** Ports of the PORTS column: `*:8080->80/tcp`. Host ports are shown by the tasks. */
export function portsText(ports: readonly PortConfig[]): string {
  return ports
    .filter((port) => port.publishMode === 'ingress')
    .flatMap(({ hostIps = ['*'], publishedPort, targetPort, protocol }) =>
      hostIps.map(
        (ip) => `${hostAndPort(ip, publishedPort === 0 ? '' : publishedPort)}->${targetPort}/${protocol}`,
      ),
    )
    .join(', ');
}
