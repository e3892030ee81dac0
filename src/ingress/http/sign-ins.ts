/**
 * The sign-ins on one connection of a client. NTLM and Negotiate authenticate a connection, not a request, and take
 * several requests to do so. @see RFC 4559 §6
 *
 * Invariant: from its first such request on, the client reaches that service over connections that serve nobody else.
 */
import type { Forward } from '../routing/types.ts';
import { routerLimits } from './limits.ts';
import type { Pools } from './tasks/pools.ts';
import type { Target } from './tasks/target.ts';

/** A trusted proxy may send the requests of many clients over one connection. */
function keyOf({ route, clientAddress }: Forward): string {
  return `${route.service.id} ${route.record.targetPort} ${clientAddress}`;
}

export class SignIns {
  /** Oldest first. */
  readonly #reserved = new Map<string, { readonly target: Target; readonly pools: Pools }>();

  /** The affinity token of the task at which the request's client has signed in. */
  tokenFor(request: Forward): string | undefined {
    return this.#reserved.get(keyOf(request))?.target.token;
  }

  /** The client's own connections to `target`; undefined if the request may use the shared ones. */
  poolsFor(request: Forward, target: Target): Pools | undefined {
    const key = keyOf(request);
    const known = this.#reserved.get(key);
    if (known?.target === target) return known.pools;
    this.#end(key);
    if (!request.signsInConnection) return undefined;
    const [oldest = ''] = this.#reserved.keys();
    if (this.#reserved.size >= routerLimits.signInsMax) this.#end(oldest);
    const pools = target.reserve();
    this.#reserved.set(key, { target, pools });
    return pools;
  }

  close(): void {
    for (const key of this.#reserved.keys()) this.#end(key);
  }

  #end(key: string): void {
    const known = this.#reserved.get(key);
    known?.target.release(known.pools);
    this.#reserved.delete(key);
  }
}
