/** The credentials with which a node dials managers. */
import type { ClientCredentials } from '../../rpc/types.ts';
import type { Credentials } from './identity.ts';

type NodeCredentials = Extract<ClientCredentials, { kind: 'node' }>;

const known = new WeakMap<Credentials, NodeCredentials>();

/** The same object for the same certificate, so that all dials share one TLS context. */
export function toManager(credentials: Credentials): NodeCredentials {
  return known.getOrInsertComputed(credentials, () => ({
    kind: 'node',
    ...credentials,
    expectRole: 'manager',
  }));
}
