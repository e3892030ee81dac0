/** Keeps the node's WireGuard tunnel in step with its encrypted networks. */
import type { AssignedNetwork } from '../model/session/messages.ts';
import { tunnelAddress } from './plan/family.ts';
import type { OverlaySettings } from './plan/types.ts';
import type { TunnelPeer } from './wireguard.ts';
import type { OverlayDependencies } from './overlay-options.ts';

/** Configures the WireGuard tunnel, before the encrypted networks that need it. */
export async function syncTunnel(
  networks: Iterable<AssignedNetwork>,
  { nodeId, pathMtu }: OverlaySettings,
  { wireguard, logger }: Pick<OverlayDependencies, 'wireguard' | 'logger'>,
  signal: AbortSignal,
): Promise<void> {
  if (wireguard === null || signal.aborted) return;
  const peers = new Map<string, TunnelPeer>();
  const encrypted = [...networks].filter((network) => network.encrypted === true);
  for (const peer of encrypted.flatMap((network) => network.peers)) {
    const { address, wireguardKey: key } = peer;
    if (key !== undefined) peers.set(peer.nodeId, { address, key, tunnel: tunnelAddress(peer.nodeId) });
  }
  try {
    const sorted = [...peers.values()].toSorted((a, b) => (a.tunnel < b.tunnel ? -1 : 1));
    if (encrypted.length > 0) await wireguard.configure(tunnelAddress(nodeId), pathMtu, sorted, signal);
    else await wireguard.remove(signal);
  } catch (error) {
    if (!signal.aborted)
      logger.warn('failed to configure WireGuard; encrypted networks cannot reach other nodes', { error });
  }
}
