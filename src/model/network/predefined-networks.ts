/**
 * The networks `host`, `none` and `bridge`, which exist on every node. Each has one cluster object so that
 * services can refer to it. The object belongs to no stack and is created on first use.
 */
import type { NetworkDriver, NetworkSpec } from '../spec.ts';

const drivers: ReadonlyMap<string, NetworkDriver> = new Map([
  ['host', 'host'],
  ['none', 'null'],
]);

/** The spec of the predefined network `name`, or null if there is none. */
export function predefinedNetwork(name: string): NetworkSpec | null {
  const driver = drivers.get(name);
  return driver === undefined ? null : plainSpec(name, driver);
}

/** The name of the engines' default network. It is not reserved: a cluster may have its own of this name. */
export const DEFAULT_BRIDGE = 'bridge';

/** What to create when a service uses `name` and the cluster has no such network; null if engines have none. */
export function builtinNetwork(name: string): NetworkSpec | null {
  return name === DEFAULT_BRIDGE
    ? { ...plainSpec(name, 'bridge'), defaultBridge: true }
    : predefinedNetwork(name);
}

/** Whether it stands for a network that every engine has. */
export function isBuiltinNetwork(spec: Pick<NetworkSpec, 'name' | 'defaultBridge'>): boolean {
  return spec.defaultBridge === true || predefinedNetwork(spec.name) !== null;
}

/** The engine's name for a network that swarmd need not create; null for any other. */
export function builtinEngineName(
  network: Partial<Pick<NetworkSpec, 'driver' | 'defaultBridge'>>,
): string | null {
  if (network.defaultBridge === true) return DEFAULT_BRIDGE;
  return drivers.keys().find((name) => drivers.get(name) === network.driver) ?? null;
}

/** Whether each node's engine has its configuration. Such a network needs feature level 9, also on workers. */
export function isConfiguredByEngine(spec: NetworkSpec): boolean {
  return spec.defaultBridge === true || spec.configFrom !== undefined;
}

function plainSpec(name: string, driver: NetworkDriver): NetworkSpec {
  const flags = { internal: false, attachable: false, ingress: false };
  return { name, labels: {}, driver, driverOptions: {}, ...flags };
}

/** Whether `found` serves as the built-in network `spec`, whose name it has. */
export function isPredefinedNetwork(found: NetworkSpec, spec: NetworkSpec): boolean {
  if (spec.defaultBridge === true) return true;
  return predefinedNetwork(spec.name) !== null && found.driver === spec.driver;
}
