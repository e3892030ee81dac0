/** What a node knows of its cluster networks without asking a manager. */
import type { AssignedNetwork, EndpointRecord, ServiceRecord } from '../session/messages.ts';

export interface NodeNetworks {
  readonly nodeId: string;
  readonly address: string;
  readonly networks: ReadonlyMap<string, AssignedNetwork>;
  readonly services: ReadonlyMap<string, ServiceRecord>;
  readonly endpoints: ReadonlyMap<string, EndpointRecord>;
  /** By the engine's name, also for networks that the node has left: stopped containers and past events name them. */
  readonly carried: ReadonlyMap<
    string,
    { readonly id: string; readonly name: string; readonly driver: string }
  >;
  /** Why the node has failed to build the network, or to connect or disconnect the container. */
  failure(networkId: string, container: string): string | undefined;
}

/** Those of a node that is in no cluster. */
export const NO_NETWORKS: NodeNetworks = {
  nodeId: '',
  address: '',
  networks: new Map(),
  services: new Map(),
  endpoints: new Map(),
  carried: new Map(),
  failure: () => undefined,
};
