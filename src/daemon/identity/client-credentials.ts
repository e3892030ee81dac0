/** The credentials with which a node dials managers. */
import type { ClientCredentials } from '../../rpc/types.ts';
import type { Credentials } from './identity.ts';

const known = new WeakMap<Credentials, ClientCredentials>();

/** The same object for the same certificate, so that all dials share one TLS context. */
export function toManager(credentials: Credentials): ClientCredentials {
  return known.getOrInsertComputed(credentials, () => ({
    kind: 'node',
    ...credentials,
    expectRole: 'manager',
  }));
}
