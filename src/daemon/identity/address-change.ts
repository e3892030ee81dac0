/** Updates the identity of a node that restarts with different addresses. */
import { resolveAdvertiseHost } from '../addresses.ts';
import type { Identity } from './identity.ts';
import type { AddressChange } from '../types.ts';

const EVERYWHERE: readonly string[] = ['', '0.0.0.0', '::'];

/**
 * `identity` with the given addresses, or the same object if nothing changes. Port 0 keeps the recorded port. A value
 * that tracked another keeps doing so: the advertised port follows the listen port, and the data path address follows
 * the advertised address.
 */
export function movedIdentity(identity: Identity, move: AddressChange): Identity {
  const listen =
    move.listen === undefined
      ? identity.listen
      : { host: move.listen.host, port: move.listen.port || identity.listen.port };
  const followsListener = identity.advertise.port === identity.listen.port;
  const advertise = {
    host: advertisedHost(identity, move, listen.host),
    port: (move.advertise?.port ?? 0) || (followsListener ? listen.port : identity.advertise.port),
  };
  const followsAdvertised = identity.dataPathAddress === identity.advertise.host;
  const dataPathAddress =
    move.dataPathAddress ?? (followsAdvertised ? advertise.host : identity.dataPathAddress);
  const isSame =
    sameEndpoint(listen, identity.listen) &&
    sameEndpoint(advertise, identity.advertise) &&
    dataPathAddress === identity.dataPathAddress;
  return isSame ? identity : { ...identity, listen, advertise, dataPathAddress };
}

function advertisedHost(identity: Identity, move: AddressChange, listenHost: string): string {
  const given = move.advertise?.host ?? '';
  if (given !== '') return resolveAdvertiseHost(given, listenHost);
  const followsListener = identity.advertise.host === identity.listen.host;
  return followsListener && !EVERYWHERE.includes(listenHost) ? listenHost : identity.advertise.host;
}

function sameEndpoint(a: Identity['listen'], b: Identity['listen']): boolean {
  return a.host === b.host && a.port === b.port;
}
