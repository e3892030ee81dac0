/** Collects the observed state that the network plan is compared with, and waits for a slow engine. */
import { onAbort } from '../base/abort.ts';
import type { Clock } from '../base/clock.ts';
import { SwarmdError } from '../base/errors.ts';
import type { EngineNetwork } from '../model/network/engine-networks.ts';
import type { KernelView } from './kernel/view.ts';
import type { DesiredNetworks, ObservedNetworks } from './plan/types.ts';

/** While a pass waits for the engine, routing changes are applied at this interval, milliseconds. */
export const ENGINE_WAIT_POLL_MS = 100;

/** Runs `work` at intervals until `pending` settles; runs never overlap. Resolves with whether it ran at all. */
export async function whilePending(
  pending: Promise<unknown>,
  clock: Clock,
  work: () => Promise<void>,
): Promise<boolean> {
  const settled = Promise.allSettled([pending]).then((): boolean => true);
  for (let hasRun = false; ; hasRun = true) {
    const tick = Promise.withResolvers<boolean>();
    const timer = clock.setTimer(ENGINE_WAIT_POLL_MS, () => tick.resolve(false));
    const isSettled = await Promise.race([settled, tick.promise]);
    timer.cancel();
    if (isSettled) return hasRun;
    await work();
  }
}

/**
 * Observes what is relevant to `desired`. `listing` is the engine's networks, undefined without an engine. Rejects if
 * the engine or the kernel cannot be read.
 */
export async function observeNetworks(
  desired: DesiredNetworks,
  listing: Promise<EngineNetwork[]> | undefined,
  view: KernelView,
  signal: AbortSignal,
): Promise<ObservedNetworks> {
  const networks = (await listing) ?? [];
  const routes = listing === undefined ? [] : await view.routes(signal);
  if (!desired.overlay) {
    return { networks, routes, devices: [], bridges: new Map(), sysctls: new Map() };
  }
  const keys = desired.sysctls.map(({ key }) => key);
  const [links, sysctls] = await Promise.all([view.links(signal), view.settings(keys, signal)]);
  const hasOtherMtu = desired.devices.some(({ networkId, mtu }) =>
    networks.some((network) => network.networkId === networkId && network.mtu !== mtu),
  );
  if (!hasOtherMtu) return { networks, routes, ...links, sysctls };
  const ports = (await view.ports(signal)).filter(({ name }) => /^(veth|swt)/.test(name));
  return { networks, routes, ...links, sysctls, usedBridges: new Set(ports.map(({ bridge }) => bridge)) };
}

/** Awaits `work`, but rejects as soon as `signal` aborts. The work itself continues. */
export async function abortable(work: Promise<void>, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  const { promise, reject } = Promise.withResolvers<never>();
  using _listener = onAbort(signal, () =>
    reject(new SwarmdError('CANCELLED', 'waiting for a task network was cancelled')),
  );
  await Promise.race([work, promise]);
}
