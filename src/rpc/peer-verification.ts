/**
 * Authenticates the peer of a TLS connection by node identity instead of host name. TLS proves that the peer holds the
 * key of its certificate; these functions decide whether that certificate is trusted.
 */
import type { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import type { Times } from '../base/steady-time.ts';
import { ok, type Result, refuse } from '../base/result.ts';
import { rootDigest } from '../pki/join-token.ts';
import { describeCertificateRefusal, verifyNodeCertificate } from '../pki/node-certificate.ts';
import type { ClientCredentials, PeerIdentity } from './types.ts';

/** The longest chain that swarmd sends: the node's certificate, one intermediate and two roots. */
const chainLengthMax = 4;

/** Verifies the server against the client's credentials and returns its identity. */
export function verifyServer(
  socket: TLSSocket,
  credentials: ClientCredentials,
  times: Times,
): Result<PeerIdentity> {
  const certificate = socket.getPeerX509Certificate();
  if (certificate === undefined) return refuse('it presented no certificate');
  if (credentials.kind === 'pinned-root') return verifyPinned(certificate, credentials.digest, times);
  const expected =
    credentials.kind === 'node' ? credentials : ({ ...credentials, expectRole: 'manager' } as const);
  return verifyMember(certificate, expected, times);
}

function verifyMember(
  certificate: X509Certificate,
  credentials: Omit<Extract<ClientCredentials, { kind: 'node' }>, 'kind' | 'certificatePem' | 'keyPem'>,
  times: Times,
): Result<PeerIdentity> {
  const verified = verifyNodeCertificate(
    certificate,
    credentials.rootPem,
    credentials.acceptsExpired === true ? 'any-time' : times,
    presentedChain(certificate),
  );
  if (!verified.ok) return refuse(describeCertificateRefusal(verified.reason));
  const { role, nodeId, clusterId } = verified.value;
  const { expectRole, expectNodeId } = credentials;
  if (expectRole !== undefined && role !== expectRole) {
    return refuse(`it is a ${role}, not a ${expectRole}; give the address of a ${expectRole}`);
  }
  if (expectNodeId !== undefined && nodeId !== expectNodeId) {
    return refuse(`it is node ${nodeId}, not ${expectNodeId}; the address belongs to another node now`);
  }
  // Without an expiry, the connection is not closed for it.
  return credentials.acceptsExpired === true ? ok({ nodeId, role, clusterId }) : verified;
}

function verifyPinned(certificate: X509Certificate, digest: string, times: Times): Result<PeerIdentity> {
  const presented = presentedChain(certificate);
  const root = presented.find((one) => rootDigest(one.raw) === digest);
  if (root === undefined) {
    return refuse(
      "its root certificate does not have the digest in the join token; the token or the address is of another cluster, or the cluster's root was rotated since: print the token again",
    );
  }
  const verified = verifyNodeCertificate(certificate, root, times, presented);
  if (!verified.ok) return refuse(describeCertificateRefusal(verified.reason));
  if (verified.value.role !== 'manager') return refuse('it is a worker; join at the address of a manager');
  return verified;
}

/** The certificates that the peer sent after its own. */
function presentedChain(certificate: X509Certificate): X509Certificate[] {
  const presented: X509Certificate[] = [];
  let at: X509Certificate | undefined = certificate.issuerCertificate;
  while (at !== undefined && presented.length < chainLengthMax - 1) {
    presented.push(at);
    at = at.issuerCertificate;
  }
  return presented;
}

/** Verifies the client and returns its identity, or null if it presented no certificate. */
export function verifyClient(socket: TLSSocket, rootPem: string, times: Times): Result<PeerIdentity | null> {
  const certificate = socket.getPeerX509Certificate();
  if (certificate === undefined) return ok(null);
  const verified = verifyNodeCertificate(certificate, rootPem, times, presentedChain(certificate));
  return verified.ok ? verified : refuse(describeCertificateRefusal(verified.reason));
}
