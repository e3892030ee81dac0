/**
 * The Services that a pod resolves in other stacks (ADR 118).
 *
 * - Only a Service's name under `svc.cluster.local` leads there, and the names below it.
 * - Of the namesakes that the pod's stack reaches, exactly one answers.
 */
import {
  compareHolders,
  isOfferedTo,
  isStrangerTo,
  type NameHolder,
  reaches,
} from '../model/network/reach.ts';
import type { AssignedNetwork, ServiceRecord } from '../model/session/messages.ts';
import { RecordIndex } from './record-index.ts';

/** A Service of another stack, and the network on which it is reached. */
export interface Offered {
  readonly service: ServiceRecord;
  readonly network: AssignedNetwork;
}

function holderOf({ service: { stack, offer } }: Offered): NameHolder {
  return { stack, isPrivate: offer?.onlyTo !== undefined, createdAt: offer?.createdAt ?? 0 };
}

/** Its owner keeps the index up to date. */
export class OfferedNames {
  readonly services = new RecordIndex<ServiceRecord>(({ offer }) =>
    offer === undefined ? [] : [offer.name],
  );

  /** The Service that has `name` for a task on the networks `own`. */
  find(
    name: string,
    own: readonly AssignedNetwork[],
    networks: ReadonlyMap<string, AssignedNetwork>,
  ): Offered | undefined {
    const found = [...this.services.get(name)].flatMap((service) => {
      const { offer, selector, stack } = service;
      const network = selector?.networks
        .map(({ networkId }) => networks.get(networkId))
        .find((one) => one?.reach?.stack === stack);
      if (offer === undefined || network === undefined) return [];
      const asker = own.find((from) => reaches(from, network) && isOfferedTo(offer, from.reach?.stack ?? ''));
      if (asker?.reach === undefined) return [];
      const yields = offer.onlyTo !== undefined || isStrangerTo(offer, asker.reach.stack);
      return { service, network, yields };
    });
    return found.sort(
      (a, b) => Number(a.yields) - Number(b.yields) || compareHolders(holderOf(a), holderOf(b)),
    )[0];
  }
}
