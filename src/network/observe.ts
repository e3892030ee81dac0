/** Looks at all that the plan of task networks is compared with. */
import type { EngineNetworks } from './engine-networks.ts';
import type { KernelView } from './kernel-view.ts';
import type { DesiredNetworks, ObservedNetworks } from './plan-state.ts';

/** What `desired` has to be compared with. Rejects when the engine or the kernel cannot be looked at. */
export async function observeNetworks(
  desired: DesiredNetworks,
  engine: EngineNetworks | null,
  view: KernelView,
  signal: AbortSignal,
): Promise<ObservedNetworks> {
  const networks = engine === null ? [] : await engine.list(signal);
  const routes = engine === null ? [] : await view.routes(signal);
  if (!desired.overlay) {
    return { networks, routes, devices: [], bridges: new Map(), sysctls: new Map() };
  }
  const keys = desired.sysctls.map(({ key }) => key);
  const [links, sysctls] = await Promise.all([view.links(signal), view.settings(keys, signal)]);
  return { networks, routes, ...links, sysctls };
}
