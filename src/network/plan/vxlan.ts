/**
 * Plans VXLAN devices and their forwarding database (FDB). A device without swarmd's alias is never touched.
 *
 * Tasks and gateways have static entries. The devices also learn MAC addresses that the cluster state lacks, whose
 * frames would otherwise be flooded: those of attached containers, and the random ones that engines 28.0 to 29.2 assign
 * on connect.
 */
import {
  FLOOD_MAC,
  type ForwardingEntry,
  type NetworkStep,
  type ObservedDevice,
  type ObservedNetworks,
  type VxlanDevice,
} from './types.ts';
import type { BatchOperation, FdbEntry, KernelOperation } from './operations.ts';

/** The steps for one VXLAN device. `fresh`: an earlier step of the same plan creates its bridge. */
export function diffDevice(
  desired: VxlanDevice,
  nodeId: string,
  observed: ObservedNetworks,
  fresh: boolean,
): NetworkStep[] {
  const { networkId, name } = desired;
  const alias = `swarmd:${nodeId}`;
  const found = observed.devices.find((device) => device.name === name);
  if (found !== undefined && !found.alias.startsWith('swarmd:')) {
    const message = `the network device ${name} exists and is not swarmd's; remove it with "ip link del ${name}"`;
    return [{ kind: 'blocked', networkId, message }];
  }
  const current = found !== undefined && sameDevice(found, desired, alias) ? found : undefined;
  const steps: NetworkStep[] = [];
  const add = (operation: KernelOperation, optional = false): void => {
    steps.push({ kind: 'kernel', networkId, operations: [operation], optional });
  };
  if (current === undefined) {
    if (found !== undefined) add({ kind: 'delete-link', device: name });
    const { vni, local, port, mtu } = desired;
    add({ kind: 'add-vxlan', device: name, vni, local, port, mtu });
    add({ kind: 'set-link', device: name, alias });
  }
  if (current?.learning === false) add({ kind: 'enable-learning', device: name }, true);
  if (current === undefined || fresh || current.master !== desired.bridge || !current.up) {
    add({ kind: 'set-link', device: name, master: desired.bridge, up: true });
  }
  if (fresh || observed.bridges.get(desired.bridge) !== desired.bridgeMac) {
    add({ kind: 'set-link', device: desired.bridge, mac: desired.bridgeMac });
  }
  steps.push(...forwardingSteps(desired, current?.forwarding ?? []));
  return steps;
}

/** One step that turns a device's `current` FDB entries into the desired ones; empty if they are equal. */
export function forwardingSteps(desired: VxlanDevice, current: readonly ForwardingEntry[]): NetworkStep[] {
  const operations = diffForwarding(desired.name, desired.forwarding, current);
  return operations.length === 0 ? [] : [{ kind: 'kernel', networkId: desired.networkId, operations }];
}

function sameDevice(found: ObservedDevice, desired: VxlanDevice, alias: string): boolean {
  return (
    found.alias === alias &&
    found.vni === desired.vni &&
    found.local === desired.local &&
    found.port === desired.port &&
    found.mtu === desired.mtu
  );
}

/** Set difference by object identity, which cheaply skips the memoised entries of unchanged tasks. */
function without(entries: readonly ForwardingEntry[], others: readonly ForwardingEntry[]): ForwardingEntry[] {
  const known = new Set(others);
  return entries.filter((entry) => !known.has(entry));
}

/** The operations that turn `current` into `desired`, deletions first. */
function diffForwarding(
  device: string,
  desired: readonly ForwardingEntry[],
  current: readonly ForwardingEntry[],
): BatchOperation[] {
  const [added, removed] = [without(desired, current), without(current, desired)];
  const key = (entry: ForwardingEntry): string => `${entry.mac} ${entry.peer}`;
  const [addedKeys, removedKeys] = [new Set(added.map(key)), new Set(removed.map(key))];
  const replaced = new Set(added.map((entry) => entry.mac).filter((mac) => mac !== FLOOD_MAC));
  const stale = removed.filter((entry) => !addedKeys.has(key(entry)) && !replaced.has(entry.mac));
  const missing = added.filter((entry) => !removedKeys.has(key(entry)));
  const fdb = ({ mac, peer }: ForwardingEntry): FdbEntry => ({ kind: 'fdb', device, mac, peer });
  return [
    ...stale.map((entry): BatchOperation => ({ kind: 'delete-entry', entry: fdb(entry) })),
    ...missing.map((entry): BatchOperation => ({ kind: 'add-entry', entry: fdb(entry) })),
  ];
}
