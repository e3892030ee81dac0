/** Reads what a request presents: a bearer token, a client certificate, or nothing. */
import { hash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { isIP, type Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { SwarmdError } from '../../base/errors.ts';
import { type Caller, holderName } from '../../model/access/caller.ts';
import { CLIENT_UNIT, type Credential, LEGACY_CLIENT_UNIT } from '../../model/access/identity.ts';
import { parseToken, unauthenticated } from '../../model/access/token.ts';
import { unmapped } from '../../model/network/ip-address.ts';

/** What a connection proves without a token: a caller, a credential to verify, or why it proves nothing. */
export type Proof = Caller | Credential | SwarmdError;

/** The client's address and its proof. */
export interface Peer {
  readonly from: string;
  readonly proof: Proof;
  /** It is an authenticated router, which names the client of each request. */
  readonly isRouter?: boolean;
}

/** A header such as `Basic ...` belongs to a proxy in front of the daemon, unless it holds one of swarmd's tokens. */
const OTHER_SCHEME = /^(?!bearer|.*\bSWM[a-z]{3}-)\S+ /i;

/** The proof of a request. A token decides over the connection's own, even a bad one. */
export function proofOf({ headers: { authorization } }: IncomingMessage, peer: Peer): Proof {
  if (authorization === undefined || OTHER_SCHEME.test(authorization)) return peer.proof;
  const token = /^bearer +(.*)$/i.exec(authorization)?.[1];
  if (token === undefined)
    return unauthenticated('malformed', 'the Authorization header is malformed: write "Bearer TOKEN"');
  try {
    parseToken(token);
    return { kind: 'token', token };
  } catch (error) {
    return error as SwarmdError;
  }
}

export function isCredential(proof: Proof): proof is Credential {
  return !(proof instanceof SwarmdError) && 'kind' in proof;
}

function addressOf({ remoteAddress = '' }: Socket): string {
  return unmapped(remoteAddress);
}

/** The peer of a connection whose handshake is complete. `hasOwnCa`: the listener trusts a CA of the operator's. */
export function tlsPeer(socket: TLSSocket, hasOwnCa: boolean): Peer {
  const from = addressOf(socket);
  return { from, proof: certificateProof(socket, from, hasOwnCa) };
}

/** The peer of a connection to the dashboard's port, where a browser must never act by a certificate that it holds. */
export function tokenOnlyPeer(socket: Socket): Peer {
  return { from: addressOf(socket), proof: unauthenticated('missing', 'sign in, or send a token') };
}

/** The peer of one request. Routers replace any `X-Real-IP` that a client sends. */
export function clientBehind(peer: Peer, { headers }: IncomingMessage): Peer {
  const from = peer.isRouter === true ? headers['x-real-ip'] : undefined;
  return typeof from === 'string' && isIP(from) !== 0 ? { from, proof: peer.proof } : peer;
}

function certificateProof(socket: TLSSocket, from: string, hasOwnCa: boolean): Proof {
  // A resumed session without a certificate counts as `authorized`, so its absence is checked first.
  const certificate = socket.getPeerX509Certificate();
  if (certificate === undefined)
    return unauthenticated('missing', 'the API over TCP needs a token or a client certificate');
  if (!socket.authorized) {
    const code = String(socket.authorizationError);
    return code === 'CERT_HAS_EXPIRED'
      ? unauthenticated('expired', 'the client certificate has expired; ask an admin for a new one')
      : unauthenticated(
          'foreign',
          `the client certificate is not trusted (${code}): it belongs to another cluster, or the root was rotated; create a new one with "swarmd api-cert", or for kubectl with "swarmd kubeconfig"`,
        );
  }
  const { CN, OU } = certificate.toLegacyObject().subject as { CN?: unknown; OU?: unknown };
  const name = typeof CN === 'string' ? holderName(CN) : 'client';
  // Also with the operator's CA, which may be the cluster's root: a certificate with a role is never admin by default.
  if (OU === CLIENT_UNIT) return { kind: 'certificate', hash: hash('sha256', certificate.raw) };
  if (hasOwnCa) return { name, via: 'certificate', from, role: 'admin', stacks: null };
  // Node certificates have the same CA.
  if (OU !== LEGACY_CLIENT_UNIT)
    return unauthenticated(
      'foreign',
      'this certificate is not for the API; create one with "swarmd api-cert"',
    );
  const serial = certificate.serialNumber.toLowerCase();
  return { kind: 'legacy', name, serial, expiresAt: certificate.validToDate.getTime() };
}
