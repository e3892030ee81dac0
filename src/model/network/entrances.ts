/**
 * An entrance is a route or a published port. While a project's service has tasks of several versions, one
 * entrance may lead to another port in each (ADR 143).
 */
import { type RouteConfig, routeKey } from '../routes/route.ts';
import type { PortConfig } from '../spec.ts';

/** A task's port for each entrance, by `routeKey` or {@link publishedKey}. */
export type Entrances = Readonly<Record<string, number>>;

/** The port of a task that gets no traffic from an entrance. */
export const NO_PORT = 0;

interface Entered {
  readonly entrances?: Entrances;
}

/** The space tells it from the key of any route. */
export function publishedKey({ protocol, publishedPort }: PortConfig): string {
  return `${protocol} ${publishedPort}`;
}

export function portForRoute(
  { entrances }: Entered,
  route: Pick<RouteConfig, 'scheme' | 'host' | 'path' | 'targetPort'>,
): number {
  return entrances?.[routeKey(route)] ?? route.targetPort;
}

/** The published port with the task's own target. */
export function publishedFor({ entrances }: Entered, port: PortConfig): PortConfig {
  const targetPort = port.publishMode === 'ingress' ? entrances?.[publishedKey(port)] : undefined;
  return targetPort === undefined || targetPort === port.targetPort ? port : { ...port, targetPort };
}
