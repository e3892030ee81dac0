/** The addresses of tasks, services and containers on a network. */
import type { NetworkId, ServiceId } from '../ids.ts';

export interface NetworkAttachment {
  readonly networkId: NetworkId;
  /** Address with prefix length: `10.0.1.5/24`. */
  readonly address: string;
  /** The same on a dual-stack network: `fd00::5/64`. */
  readonly address6?: string;
}

/** A task's address that its service retains (ADR 141). */
export interface LastingAddress extends NetworkAttachment {
  /** Not the current task's. Callers may remember it, so it forwards to the ready tasks. */
  readonly isSpare?: true;
}

/** An address of a removed service, which the next service of that name gets if it is still free. */
export interface FormerAddress extends LastingAddress {
  readonly service: string;
  readonly serviceId: ServiceId;
  readonly isVirtual?: true;
}

/** The settings of a container's connection that only its own node uses. */
export interface EndpointOptions {
  /** `NAME:ALIAS`: this container resolves the alias as it would the name. */
  readonly links?: readonly string[];
  readonly driverOptions?: Readonly<Record<string, string>>;
  readonly gatewayPriority?: number;
}

/** A standalone container that is attached to an attachable network. */
export interface AttachedContainer extends NetworkAttachment {
  /** Id on the node's engine. */
  readonly container: string;
  /** The requested IPv4 address. */
  readonly asked?: string;
  /** DNS names on the network: the container's name, then its host name and aliases. */
  readonly names?: readonly string[];
  /** Its own name servers (`--dns`). */
  readonly nameservers?: readonly string[];
  /** From feature level 9. */
  readonly options?: EndpointOptions;
}
