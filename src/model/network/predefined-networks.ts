/**
 * The networks `host` and `none`, which exist on every node. Each is represented by one cluster object so that services
 * can refer to it. The object belongs to no stack and is created on first use.
 */
import type { NetworkDriver, NetworkSpec } from '../spec.ts';

const drivers: ReadonlyMap<string, NetworkDriver> = new Map([
  ['host', 'host'],
  ['none', 'null'],
]);

/** The spec of the predefined network `name`, or null if there is none. */
export function predefinedNetwork(name: string): NetworkSpec | null {
  const driver = drivers.get(name);
  if (driver === undefined) return null;
  const flags = { internal: false, attachable: false, ingress: false };
  return { name, labels: {}, driver, driverOptions: {}, ...flags };
}

/** Whether `found` is the cluster object of the predefined network `spec`. */
export function isPredefinedNetwork(found: NetworkSpec, spec: NetworkSpec): boolean {
  return predefinedNetwork(spec.name) !== null && found.driver === spec.driver;
}
