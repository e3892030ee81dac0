/** Compose's `expose`. It opens nothing, but proxies and monitors read it from the engine. */
import type { Labels } from '../spec.ts';
import { PORT_MAX } from './port-syntax.ts';

/** A label of the container: `80,5000-5010/udp`. */
export const EXPOSE_LABEL = 'swarmd.expose';

/** How many exposed ports a task's status lists. An image may expose thousands. */
export const REPORTED_PORTS_MAX = 32;

interface PortRange {
  readonly first: number;
  readonly last: number;
  readonly protocol: string;
}

export function parseExposed(entry: string): PortRange | null {
  const [, from, to = from, protocol = 'tcp'] =
    /^(\d+)(?:-(\d+))?(?:\/(tcp|udp|sctp))?$/.exec(entry.toLowerCase()) ?? [];
  const [first, last] = [Number(from), Number(to)];
  return first >= 1 && first <= last && last <= PORT_MAX ? { first, last, protocol } : null;
}

/** The label's ports in the engine's form, `80/tcp`; at most as many as three protocols have. */
export function exposedPorts(labels: Labels): string[] {
  const ports: string[] = [];
  for (const entry of labels[EXPOSE_LABEL]?.split(',') ?? []) {
    const range = parseExposed(entry);
    if (range === null) continue;
    for (let port = range.first; port <= range.last && ports.length < 3 * PORT_MAX; port++)
      ports.push(`${port}/${range.protocol}`);
  }
  return ports;
}
