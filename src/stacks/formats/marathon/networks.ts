/** Reads the network mode of an app or pod, from `networks` or from the keys before Marathon 1.5. */
import type { Field } from '../field.ts';
import { filled } from './values.ts';

const modes = ['host', 'container/bridge', 'container'] as const;

export interface Networking {
  readonly mode: (typeof modes)[number] | 'none';
  /** The container networks that have a name of their own. */
  readonly named: readonly Field[];
}

const legacyModes = { HOST: 'host', BRIDGE: 'container/bridge', USER: 'container', NONE: 'none' } as const;

/** The overlay that every DC/OS cluster has; the stack's default network stands for it. */
const DEFAULT_OVERLAY = 'dcos';

function ownNames(names: readonly (Field | undefined)[]): Field[] {
  return names.filter((name): name is Field => name !== undefined && name.text() !== DEFAULT_OVERLAY);
}

export function readNetworking(owner: Field, docker?: Field): Networking {
  const networks = owner.list('networks');
  const [legacy, address] = [filled(docker, 'network'), owner.get('ipAddress')];
  if (networks.length === 0) return readLegacy(legacy, address);
  for (const field of [legacy, address]) field?.notApplicable('`networks` replaces it');
  const [mode = 'host', other] = new Set(
    networks.map((one) => one.get('mode')?.choice(modes) ?? 'container'),
  );
  if (other !== undefined)
    throw owner.required('networks').error(`cannot mix the modes ${mode} and ${other}`);
  for (const network of networks) reportPluginSettings(network, ['labels']);
  const named = ownNames(networks.map((one) => filled(one, 'name')));
  return { mode, named: mode === 'container' ? named : [] };
}

function readLegacy(network: Field | undefined, address: Field | undefined): Networking {
  const written = network?.choice(['HOST', 'BRIDGE', 'USER', 'NONE']);
  if (address === undefined) return { mode: legacyModes[written ?? 'HOST'], named: [] };
  reportPluginSettings(address, ['labels', 'groups']);
  const named = ownNames([filled(address, 'networkName')]);
  return { mode: written === 'BRIDGE' ? 'container/bridge' : 'container', named };
}

function reportPluginSettings(owner: Field, keys: readonly string[]): void {
  for (const field of keys.flatMap((key) => owner.get(key) ?? [])) {
    const values = field.node.kind === 'mapping' ? field.entries() : field.items();
    if (values.length > 0) field.notApplicable('swarmd has no network plugins');
  }
}
