/**
 * PURE: the kernel half of the network plan: VXLAN devices and their forwarding entries.
 *
 * Tasks and gateways have static entries. The devices also learn, for addresses that the cluster's state does not have: those of
 * attached containers, and the random ones that engines 28.0 to 29.2 give on connect. Frames to these would be flooded.
 *
 * Invariants: a device without swarmd's alias is never touched; forwarding entries go in one batch a device.
 */
import {
  FLOOD_MAC,
  type ForwardingEntry,
  type NetworkStep,
  type ObservedDevice,
  type ObservedNetworks,
  type VxlanDevice,
} from './types.ts';

/** Steps for one VXLAN device. `fresh`: its bridge is being made by an earlier step of the same plan. */
export function diffDevice(
  wanted: VxlanDevice,
  nodeId: string,
  observed: ObservedNetworks,
  fresh: boolean,
): NetworkStep[] {
  const { networkId, name } = wanted;
  const alias = `swarmd:${nodeId}`;
  const found = observed.devices.find((device) => device.name === name);
  if (found !== undefined && !found.alias.startsWith('swarmd:')) {
    const message = `the network device ${name} exists and is not swarmd's; remove it with "ip link del ${name}"`;
    return [{ kind: 'blocked', networkId, message }];
  }
  const current = found !== undefined && sameDevice(found, wanted, alias) ? found : undefined;
  const run = (...argv: string[]): NetworkStep => ({ kind: 'run', networkId, argv });
  const steps: NetworkStep[] = [];
  if (found !== undefined && current === undefined) steps.push(run('ip', 'link', 'del', 'dev', name));
  if (current === undefined) {
    const type = ['type', 'vxlan', 'id', String(wanted.vni), 'local', wanted.local];
    const options = ['dstport', String(wanted.port), 'learning'];
    steps.push(run('ip', 'link', 'add', name, 'mtu', String(wanted.mtu), ...type, ...options));
    steps.push(run('ip', 'link', 'set', 'dev', name, 'alias', alias));
  }
  if (current?.learning === false) {
    const argv = ['ip', 'link', 'set', 'dev', name, 'type', 'vxlan', 'learning'];
    steps.push({ kind: 'run', networkId, argv, optional: true });
  }
  if (current === undefined || fresh || current.master !== wanted.bridge || !current.up) {
    steps.push(run('ip', 'link', 'set', 'dev', name, 'master', wanted.bridge, 'up'));
  }
  if (fresh || observed.bridges.get(wanted.bridge) !== wanted.bridgeMac) {
    steps.push(run('ip', 'link', 'set', 'dev', wanted.bridge, 'address', wanted.bridgeMac));
  }
  steps.push(...forwardingSteps(wanted, current?.forwarding ?? []));
  return steps;
}

/** The step that turns the entries `current` of a device into those wanted; none when they are the same. */
export function forwardingSteps(wanted: VxlanDevice, current: readonly ForwardingEntry[]): NetworkStep[] {
  const input = forwardingBatch(wanted.name, wanted.forwarding, current);
  if (input === '') return [];
  return [{ kind: 'run', networkId: wanted.networkId, argv: ['bridge', '-force', '-batch', '-'], input }];
}

function sameDevice(found: ObservedDevice, wanted: VxlanDevice, alias: string): boolean {
  return (
    found.alias === alias &&
    found.vni === wanted.vni &&
    found.local === wanted.local &&
    found.port === wanted.port &&
    found.mtu === wanted.mtu
  );
}

/** What of `entries` is not, as the same object, in `others`: entries of tasks that did not change are. */
function without(entries: readonly ForwardingEntry[], others: readonly ForwardingEntry[]): ForwardingEntry[] {
  const known = new Set(others);
  return entries.filter((entry) => !known.has(entry));
}

/** The line for `bridge -batch` that removes an entry. */
export function forwardingRemoval(device: string, { mac, peer }: ForwardingEntry): string {
  return `fdb del ${mac} dev ${device} dst ${peer} self`;
}

/** The lines for `bridge -batch`, '' when nothing differs. A stale entry goes before a new one comes. */
function forwardingBatch(
  device: string,
  wanted: readonly ForwardingEntry[],
  current: readonly ForwardingEntry[],
): string {
  const [come, gone] = [without(wanted, current), without(current, wanted)];
  if (come.length + gone.length === 0) return '';
  const key = (entry: ForwardingEntry): string => `${entry.mac} ${entry.peer}`;
  const have = new Set(gone.map(key));
  const want = new Set(come.map(key));
  const replaced = new Set(come.map((entry) => entry.mac).filter((mac) => mac !== FLOOD_MAC));
  const lines: string[] = [];
  for (const entry of gone) {
    if (want.has(key(entry)) || replaced.has(entry.mac)) continue;
    lines.push(forwardingRemoval(device, entry));
  }
  for (const entry of come) {
    if (have.has(key(entry))) continue;
    lines.push(
      entry.mac === FLOOD_MAC
        ? `fdb append ${entry.mac} dev ${device} dst ${entry.peer} self permanent`
        : `fdb replace ${entry.mac} dev ${device} dst ${entry.peer} self static`,
    );
  }
  return lines.length === 0 ? '' : `${lines.join('\n')}\n`;
}
