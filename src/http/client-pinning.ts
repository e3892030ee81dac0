/**
 * TLS to a manager for a client that knows only the digest of the cluster's root, as a token carries it.
 * Invariant: nothing is sent before the server has shown an API certificate that this root signed.
 */
import { X509Certificate } from 'node:crypto';
import { type ConnectionOptions, connect, type PeerCertificate, type TLSSocket } from 'node:tls';
import { onAbort } from '../base/abort.ts';
import { SwarmdError } from '../base/errors.ts';
import { SERVER_UNIT } from '../model/access/identity.ts';
import { unauthenticated } from '../model/access/token.ts';
import { rootDigest } from '../pki/join-token.ts';
import { parseTarget } from './target.ts';

const HANDSHAKE_MS = 15_000;

/** Fetches the certificates that the server at `host` sends, and returns the one with this digest as PEM. */
export async function fetchRoot(host: string, digest: string, signal?: AbortSignal): Promise<string> {
  const socket = await handshake(host, { rejectUnauthorized: false }, signal);
  let certificate = socket.getPeerCertificate(true);
  socket.destroy();
  // A root is its own issuer.
  for (const seen = new Set(); certificate?.raw !== undefined && !seen.has(certificate);) {
    if (rootDigest(certificate.raw) === digest) return new X509Certificate(certificate.raw).toString();
    seen.add(certificate);
    certificate = certificate.issuerCertificate;
  }
  throw unauthenticated(
    'foreign',
    `the server at ${host} does not have the root certificate that the token names, so the token was not sent. It belongs to another cluster, its root was rotated, or it has certificates of its own; for the last two, put its CA in ca.pem and name the directory in SWARMD_CERT_PATH`,
  );
}

/** Connects to a manager of the cluster whose root is `ca`. Any of them will do, so the host's name is not checked. */
export function connectPinned(host: string, ca: string, signal?: AbortSignal): Promise<TLSSocket> {
  // Every worker has a certificate from the same root.
  const checkServerIdentity = (_name: string, { subject }: PeerCertificate): Error | undefined =>
    subject.OU === SERVER_UNIT
      ? undefined
      : new SwarmdError('UNAVAILABLE', `${host} is not a manager's API; use the port of its --api-addr`);
  return handshake(host, { ca, checkServerIdentity, rejectUnauthorized: true }, signal);
}

function handshake(host: string, options: ConnectionOptions, signal?: AbortSignal): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const target = { ...(parseTarget(host) as { host: string; port: number }), allowHalfOpen: true };
    const socket = connect({ ...target, ...options }).setNoDelay();
    const timer = setTimeout(
      () => socket.destroy(new SwarmdError('UNAVAILABLE', `no TLS handshake with ${host} within 15 s`)),
      HANDSHAKE_MS,
    ).unref();
    // A connection to a silent host would keep the process alive.
    const link =
      signal && onAbort(signal, () => socket.destroy(new SwarmdError('CANCELLED', 'the client is closed')));
    const settle = (): void => {
      clearTimeout(timer);
      link?.[Symbol.dispose]();
    };
    socket.once('close', settle);
    socket.on('error', reject).once('secureConnect', () => {
      settle();
      resolve(socket);
    });
  });
}
