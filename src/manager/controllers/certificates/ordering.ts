/** How the leader places an order: it waits for the routers, then asks the CA. */
import type { Clock } from '../../../base/clock.ts';
import type { StateView } from '../../state/view.ts';
import type { AcmeOrders } from './acme.ts';
import type { PlaceOrder } from './keeper.ts';
import { awaitRouters } from './routers.ts';

/** The ACME library is loaded for the first order. */
export function acmeOrdering(view: StateView, clock: Clock): PlaceOrder {
  let loading: Promise<AcmeOrders> | undefined;
  return async (host, acme, account, signal) => {
    loading ??= import('./acme.ts').then((loaded) => new loaded.AcmeOrders(clock));
    const [orders] = await Promise.all([loading, awaitRouters({ view, clock }, host, signal)]);
    return await orders.order({ host, acme, accountKeyPem: account.keyPem }, signal);
  };
}
