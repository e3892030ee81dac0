/** Remembers which cluster network each of swarmd's engine networks carries, or has carried. */
import type { NodeNetworks } from '../model/network/node-networks.ts';
import { builtinEngineName } from '../model/network/predefined-networks.ts';
import type { AssignedNetwork } from '../model/session/messages.ts';
import { engineNetworkName } from './plan/networks.ts';

/** The engine keeps as many past events. */
const FORMER_MAX = 256;

export function withCarried(
  before: NodeNetworks['carried'],
  networks: readonly AssignedNetwork[],
): NodeNetworks['carried'] {
  const current = new Map(
    networks
      .filter((one) => builtinEngineName(one) === null)
      .map((one) => [
        engineNetworkName(one),
        { id: one.id, name: one.name, driver: one.driver ?? 'overlay' },
      ]),
  );
  const former = [...before].filter(([name]) => !current.has(name));
  return new Map([...former.slice(-FORMER_MAX), ...current]);
}
