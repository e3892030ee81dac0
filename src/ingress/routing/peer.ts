/** The other end of a connection. It is made once per connection, so that its requests need not parse its address. */
import { type AddressSet, type ClientAddress, readAddress } from './addresses.ts';
import { hostOf } from './authority.ts';

export class Peer {
  readonly address: ClientAddress;
  readonly isTls: boolean;
  /** Undefined without TLS, and if the client sent none. */
  readonly serverName: string | undefined;
  #proxies: AddressSet | undefined;
  #isTrusted = false;

  /** Takes a socket's `remoteAddress` and `servername`. */
  constructor(remoteAddress: string | undefined, isTls: boolean, serverName?: string | false | null) {
    this.address = readAddress(remoteAddress ?? '');
    this.isTls = isTls;
    this.serverName = serverName ? (hostOf(serverName) ?? serverName) : undefined;
  }

  isAmong(proxies: AddressSet): boolean {
    if (proxies !== this.#proxies) {
      this.#proxies = proxies;
      this.#isTrusted = proxies.has(this.address);
    }
    return this.#isTrusted;
  }
}
