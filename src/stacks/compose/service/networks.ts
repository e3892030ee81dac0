/** Reads a service's `networks` and `network_mode`. */
import { didYouMean } from '../../../base/nearest-name.ts';
import type { NetworkId } from '../../../model/ids.ts';
import { isNamesOnly } from '../../../model/network/names-only.ts';
import { predefinedNetwork } from '../../../model/network/predefined-networks.ts';
import type { NetworkAttachmentConfig, PortConfig, RuntimeKind } from '../../../model/spec.ts';
import { composeError } from '../compose-error.ts';
import type { Declared, LoadContext } from '../load-context.ts';
import { bool, get, isNull, mappingWith, optional, text, textList, textMap, warn } from '../yaml/reader.ts';
import { serviceNetworkKeys } from './keys.ts';
import type { MappingNode, YamlNode } from '../yaml/tree.ts';
import { isSharedMode } from './sharing.ts';
import { compact } from '../../../base/compact.ts';

/** The attachments to `networks`, or else to the stack's default network. */
export function readServiceNetworks(
  name: string,
  service: MappingNode,
  path: string,
  context: LoadContext,
  declared: Declared,
  defaultNetworkName: string,
): NetworkAttachmentConfig[] {
  const node = get(service, 'networks');
  const requested = new Map<string, YamlNode | null>();
  if (node?.kind === 'mapping') for (const [key, { value }] of node.entries) requested.set(key, value);
  else if (node !== undefined) for (const key of textList(node, `${path}.networks`)) requested.set(key, null);
  if (requested.size === 0) return [{ target: defaultNetworkName as NetworkId, aliases: [name] }];
  const attachments = [...requested].map(([key, value]) => {
    const network = declared.networks.get(key);
    const at = `${path}.networks.${key}`;
    if (network === undefined && key !== 'default') {
      const near = didYouMean(key, declared.networks.keys());
      const mark = (value ?? node ?? service).mark;
      throw composeError(
        mark,
        `${at}: the network "${key}" is not declared under top-level \`networks\`.${near}`,
      );
    }
    const target = network?.name ?? defaultNetworkName;
    const given = value === null || isNull(value) ? { aliases: [] } : readAttachment(value, at, context);
    // Predefined networks have no DNS aliases, so the service's name is not added.
    const aliases = NODE_NETWORKS.has(target) ? given.aliases : [...new Set([...given.aliases, name])];
    return { ...given, target: target as NetworkId, aliases };
  });
  return sorted(attachments);
}

/** Sorted, so that reordering the file does not change the spec. */
function sorted(attachments: readonly NetworkAttachmentConfig[]): NetworkAttachmentConfig[] {
  return attachments.toSorted((a, b) => (a.target < b.target ? -1 : 1));
}

/** The attachments of a predefined `network_mode`, with the `listed` networks, which must be for names only. */
export function withNamesOnly(
  onNode: readonly NetworkAttachmentConfig[],
  listed: readonly NetworkAttachmentConfig[],
  service: MappingNode,
  path: string,
): NetworkAttachmentConfig[] {
  const mode = optional(service, path, 'network_mode', text);
  if (mode === 'host' && listed.every(isNamesOnly)) return sorted([...onNode, ...listed]);
  const advice = mode === 'host' ? 'remove them, or give them `x-names-only: true`' : 'remove them';
  throw composeError(
    service.entries.get('network_mode')?.mark ?? service.mark,
    `${path}.network_mode: a service on network "${mode}" cannot join other networks; ${advice}`,
  );
}

/** The engine's predefined networks. */
export const NODE_NETWORKS: ReadonlySet<string> = new Set(['host', 'bridge', 'none', 'default']);

function readAttachment(
  node: YamlNode,
  path: string,
  context: LoadContext,
): Omit<NetworkAttachmentConfig, 'target'> {
  const options = mappingWith(node, path, serviceNetworkKeys, context.warnings);
  return {
    aliases: optional(options, path, 'aliases', textList) ?? [],
    ...compact({
      ipv4Address: optional(options, path, 'ipv4_address', text),
      ipv6Address: optional(options, path, 'ipv6_address', text),
      driverOptions: optional(options, path, 'driver_opts', textMap),
      namesOnly: optional(options, path, 'x-names-only', bool) === true ? true : undefined,
    }),
  };
}

/** Why a `network_mode` other than a predefined network has no effect. */
const modeWarnings: readonly (readonly [RegExp, string])[] = [
  [/^(bridge|default)?$/, "the service is on the stack's networks instead"],
  [/^/, 'name a network under `networks`'],
];

/**
 * The attachments that `network_mode` implies; null if `networks` applies instead. An unsupported mode is a warning.
 */
export function readNetworkMode(
  service: MappingNode,
  path: string,
  runtime: RuntimeKind,
  context: LoadContext,
): NetworkAttachmentConfig[] | null {
  const mode = optional(service, path, 'network_mode', text);
  if (mode === undefined) return null;
  // sharing.ts replaces the networks, unless it has to ignore the mode.
  if (isSharedMode(mode)) return null;
  const mark = service.entries.get('network_mode')?.mark ?? service.mark;
  const at = `${path}.network_mode`;
  if (predefinedNetwork(mode) === null) {
    const reason = modeWarnings.find(([pattern]) => pattern.test(mode))?.[1] ?? '';
    warn(context.warnings, mark, at, `"${mode}" has no effect in a cluster: ${reason}`);
    return null;
  }
  if (runtime === 'docker') return [{ target: mode as NetworkId, aliases: [] }];
  if (mode === 'none') throw composeError(mark, `${at}: a process always has a network`);
  return [];
}

/** The published ports that remain valid with a predefined `network_mode`; warns about the others. */
export function portsOnNode(
  ports: readonly PortConfig[],
  mode: string,
  service: MappingNode,
  path: string,
  context: LoadContext,
): PortConfig[] {
  // A task that is known on the cluster's networks by its node's address can be balanced to as well.
  if (mode === 'host' && get(service, 'networks') !== undefined) return [...ports];
  const kept = ports.filter(({ publishMode }) => publishMode === 'host' && mode === 'host');
  if (kept.length < ports.length) {
    const why = mode === 'host' ? 'the task listens directly on its node' : 'the task is unreachable';
    const mark = service.entries.get('ports')?.mark ?? service.mark;
    warn(context.warnings, mark, `${path}.ports`, `ignored with \`network_mode: ${mode}\`: ${why}`);
  }
  return kept;
}
