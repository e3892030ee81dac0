/** What each client holds of the node's limits. A client is an IPv4 address or an IPv6 /64, as for rate limits. */
import { clientKey, readAddress } from '../../routing/addresses.ts';
import { Peer } from '../../routing/peer.ts';
import type { SignIns } from '../sign-ins.ts';

export interface Usage {
  readonly key: string;
  connections: number;
  requests: number;
  /** Of HTTP/2 responses. */
  unsentBytes: number;
}

export class CountedPeer extends Peer {
  /** Shared by all connections of the client. */
  readonly usage: Usage;
  /** Of this connection alone; null until its first. */
  signIns: SignIns | null = null;

  constructor(usage: Usage, ...peer: ConstructorParameters<typeof Peer>) {
    super(...peer);
    this.usage = usage;
  }
}

export class Usages {
  readonly #byKey = new Map<string, Usage>();

  /** Counts a connection. */
  add(remoteAddress: string | undefined): Usage {
    const key = clientKey(readAddress(remoteAddress ?? ''));
    const usage = this.#byKey.get(key) ?? { key, connections: 0, requests: 0, unsentBytes: 0 };
    if (usage.connections++ === 0) this.#byKey.set(key, usage);
    return usage;
  }

  remove(usage: Usage): void {
    if (--usage.connections === 0) this.#byKey.delete(usage.key);
  }
}
