/**
 * Networks that every node has of its own. One object of the cluster stands for each, so that services can name it; it
 * belongs to no stack and is made when a service first asks.
 */
import type { NetworkDriver, NetworkSpec } from '../spec.ts';

const drivers: ReadonlyMap<string, NetworkDriver> = new Map([
  ['host', 'host'],
  ['none', 'null'],
]);

/** The network of that name, or null when nodes have none of their own. */
export function predefinedNetwork(name: string): NetworkSpec | null {
  const driver = drivers.get(name);
  if (driver === undefined) return null;
  const flags = { internal: false, attachable: false, ingress: false };
  return { name, labels: {}, driver, driverOptions: {}, ...flags };
}

/** Whether `found` is the cluster's object for the nodes' own network `spec`. */
export function isPredefinedNetwork(found: NetworkSpec, spec: NetworkSpec): boolean {
  return predefinedNetwork(spec.name) !== null && found.driver === spec.driver;
}
