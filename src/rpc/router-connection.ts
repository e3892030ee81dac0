/**
 * The connections on which routers pass the dashboard's requests to a manager's cluster port (ADR 162).
 *
 * They use TLS 1.3 with a pre-shared key and a fresh key exchange. Only the managers and the router's node know
 * that key, so the handshake authenticates both sides, and the router needs no node certificate.
 */
import { constants } from 'node:crypto';
import type { Socket, TcpNetConnectOpts } from 'node:net';
import { connect, createSecureContext, createServer, type SecureContext, type TLSSocket } from 'node:tls';

const SERVER_NAME = 'dashboard.swarmd.internal';
/** OpenSSL takes such a key only with SHA-256. With one small key share, the hello fits into one packet. */
const SETTINGS = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256', ecdhCurve: 'X25519' } as const;

let context: SecureContext | undefined;

/** Whether the first bytes of a connection are a router's. It proves nothing. */
export function isRouterHello(head: Buffer): boolean {
  return head.includes(SERVER_NAME);
}

/** Send nothing before `secureConnect`. No root is trusted, so a server that presents a certificate is refused. */
export function connectAsRouter(options: TcpNetConnectOpts, nodeId: string, key: string): TLSSocket {
  return connect({
    ...options,
    secureContext: (context ??= createSecureContext({ ...SETTINGS, ca: [] })),
    servername: SERVER_NAME,
    rejectUnauthorized: true,
    pskCallback: () => ({ identity: nodeId, psk: Buffer.from(key, 'hex') }),
  }).setNoDelay(true);
}

export interface RouterConnection {
  readonly socket: TLSSocket;
  readonly nodeId: string;
}

/** Resolves with null if the socket closes first. The caller limits the time. */
export function acceptRouter(
  plain: Socket,
  keyOf: (nodeId: string) => string | null,
): Promise<RouterConnection | null> {
  return new Promise((resolve) => {
    let nodeId = '';
    const pskCallback = (_socket: TLSSocket, identity: string): Buffer | null => {
      nodeId = identity;
      const key = keyOf(identity);
      return key === null ? null : Buffer.from(key, 'hex');
    };
    plain.once('close', () => resolve(null));
    // It has no certificate and resumes no session, so only the key can complete a handshake.
    createServer({ ...SETTINGS, ca: [], secureOptions: constants.SSL_OP_NO_TICKET, pskCallback })
      .on('secureConnection', (socket) =>
        resolve({ socket: socket.on('error', () => socket.destroy()), nodeId }),
      )
      .on('tlsClientError', () => plain.destroy())
      .emit('connection', plain);
  });
}
