/**
 * Connects standalone containers (not tasks) to cluster networks and disconnects them, as assigned by the managers.
 *
 * Only containers that this class connected are disconnected. A failed connect is retried on every pass. A container
 * that no longer exists is not retried, because ids are never reused; the managers then remove its attachment.
 */
import { toSwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { AssignedNetwork } from '../model/session/messages.ts';
import { ContainerResolver } from './container-resolver.ts';
import type { EngineEndpoint, EngineNetworks } from '../model/network/engine-networks.ts';
import { engineNetworkName } from './plan/networks.ts';
import { bareAddress, taskMac } from './plan/family.ts';

interface Attachment extends EngineEndpoint {
  readonly network: string;
  readonly gateway: string;
}

/** The standalone containers of one node. Calls must not overlap. */
export class AttachedContainers {
  readonly #engine: EngineNetworks;
  readonly #logger: Logger;
  /** Current attachments, keyed by network, container and address. */
  readonly #attached = new Map<string, Attachment>();
  /** Ids of containers that no longer exist in the engine, by attachment key. */
  readonly #gone = new Map<string, string>();
  /** The last connect or disconnect error, by attachment key. */
  readonly #failures = new Map<string, string>();
  /** By container id. */
  readonly #resolvers = new Map<string, ContainerResolver>();
  readonly #redirectsDns: boolean;

  constructor(engine: EngineNetworks, logger: Logger, redirectsDns: boolean) {
    this.#redirectsDns = redirectsDns;
    this.#engine = engine;
    this.#logger = logger;
  }

  /** Ids of assigned containers that no longer exist. */
  get gone(): readonly string[] {
    return [...new Set(this.#gone.values())].sort();
  }

  /** Messages for the attachments that currently fail. */
  get errors(): readonly string[] {
    return [...this.#failures.values()];
  }

  failureOf(container: string): string | undefined {
    return this.#failures.entries().find(([key]) => key.includes(` ${container} `))?.[1];
  }

  /**
   * Applies the attachments of `networks`, which must all exist. With `check`, existing attachments are connected
   * again.
   */
  async apply(networks: Iterable<AssignedNetwork>, check: boolean, signal: AbortSignal): Promise<void> {
    const desired = new Map<string, Attachment>();
    for (const network of networks) {
      const name = engineNetworkName(network);
      for (const { container, address, address6, options } of network.containers ?? []) {
        desired.set(`${name} ${container} ${address}`, {
          ...options,
          network: name,
          container,
          address: bareAddress(address),
          ...(address6 !== undefined && { address6: bareAddress(address6) }),
          mac: taskMac(bareAddress(address)),
          gateway: bareAddress(network.gateway),
        });
      }
    }
    for (const [key, { network, container }] of this.#attached) {
      if (desired.has(key)) continue;
      this.#updateGateways(container, desired);
      await this.#try(key, () => this.#engine.disconnect(network, container, signal));
      if (!this.#failures.has(key)) this.#attached.delete(key);
    }
    for (const key of this.#failures.keys())
      if (!desired.has(key) && !this.#attached.has(key)) this.#failures.delete(key);
    for (const key of this.#gone.keys()) if (!desired.has(key)) this.#gone.delete(key);
    for (const [key, one] of desired) {
      if (this.#gone.has(key) || (this.#attached.has(key) && !check)) continue;
      const { network, gateway: _gateway, ...endpoint } = one;
      const { container } = one;
      await this.#try(key, async () => {
        // Before the engine shows the connection, because a client may start the container right then.
        const failure = await this.#openResolver(container, signal);
        if ((await this.#engine.connect(network, endpoint, signal)) === 'gone')
          this.#gone.set(key, container);
        else if (failure !== null && !this.#attached.has(key)) this.#warnAboutDns(container, failure);
      });
      if (this.#gone.has(key)) this.#attached.delete(key);
      else if (!this.#failures.has(key)) this.#attached.set(key, one);
      this.#updateGateways(container, desired);
    }
    const containers = new Set([...desired.values()].map(({ container }) => container));
    for (const [container, resolver] of this.#resolvers) {
      if (containers.has(container)) continue;
      resolver.setGateways([]);
      resolver.close();
      this.#resolvers.delete(container);
    }
  }

  /** The containers keep their networks and name servers. */
  close(): void {
    for (const resolver of this.#resolvers.values()) resolver.close();
  }

  /** Returns the error, if any: a container is connected even if its name servers cannot be changed. */
  async #openResolver(container: string, signal: AbortSignal): Promise<unknown> {
    if (this.#resolvers.has(container)) return null;
    const inspect = async () => (await this.#engine.containerDns?.(container, signal)) ?? null;
    const onError = (error: unknown): void => this.#warnAboutDns(container, error);
    try {
      const dns = await inspect();
      const deps = { inspect, onError, canEnter: this.#redirectsDns };
      if (dns !== null) this.#resolvers.set(container, new ContainerResolver(container, dns, deps));
      return null;
    } catch (error) {
      return error;
    }
  }

  #updateGateways(container: string, desired: ReadonlyMap<string, Attachment>): void {
    const usable = [...desired].filter(
      ([key, one]) => one.container === container && (this.#attached.has(key) || !this.#failures.has(key)),
    );
    this.#resolvers.get(container)?.setGateways(usable.map(([, { gateway }]) => gateway));
  }

  #warnAboutDns(container: string, error: unknown): void {
    this.#logger.warn("a container's resolv.conf cannot be updated, so it may not resolve services", {
      container,
      error,
    });
  }

  async #try(key: string, work: () => Promise<void>): Promise<void> {
    try {
      await work();
      this.#failures.delete(key);
    } catch (error) {
      const failure = toSwarmdError(error, 'RUNTIME');
      if (this.#failures.get(key) !== failure.message) {
        this.#logger.warn('failed to connect or disconnect a container', {
          code: failure.code,
          error: failure,
        });
      }
      this.#failures.set(key, failure.message);
    }
  }
}
