/**
 * The interfaces of node-to-node RPC.
 *
 * An open connection is symmetric: either side may call, open streams and send notifications. This layer only
 * authenticates the peer; authorization is up to the handlers.
 */
import type { Channel } from '../base/channel.ts';
import type { PeerIdentity } from '../pki/node-certificate.ts';

export type { PeerIdentity };

/** Options of one call. Aborting `signal` rejects with CANCELLED and aborts the remote handler's signal. */
export interface RpcCallOptions {
  readonly signal: AbortSignal;
  /** Milliseconds until the call rejects with TIMEOUT. By default there is no timeout. */
  readonly timeoutMs?: number;
}

/** One authenticated, multiplexed connection to a peer. */
export interface RpcConnection {
  /** Unique in this process. */
  readonly id: number;
  /** The identity in the peer's certificate; null for a client without one, which may only join. */
  readonly peer: PeerIdentity | null;
  /** `host:port` of the other end of the socket. */
  readonly remoteAddress: string;
  /**
   * Calls `method` on the peer and resolves with its response. Rejects with the peer's SwarmdError (same code, message
   * and details), UNAVAILABLE when the connection is lost, TIMEOUT, CANCELLED, or RESOURCE_EXHAUSTED when too many
   * calls are in flight or the message is too large.
   */
  call(method: string, params: unknown, options: RpcCallOptions): Promise<unknown>;
  /** Opens a bidirectional stream. Never throws: errors surface when the stream is read or written. */
  openStream(method: string, params: unknown, options: { readonly signal: AbortSignal }): RpcStream;
  /**
   * Sends a one-way message. Returns false, and counts a drop, if the connection is closed, the send buffer is full or
   * the message is too large. Notifications of one event-loop iteration share a frame.
   */
  notify(method: string, data: Uint8Array): boolean;
  /** Sends a batch of notifications at once, without waiting for the end of the event-loop iteration. */
  notifyNow(method: string, messages: readonly Uint8Array[]): void;
  /** Suspends pings for `silenceMs` from now, while something else monitors the peer. 0 resumes them. */
  allowSilence(silenceMs: number): void;
  /** Replaces the limit `pingTimeoutMs` for this connection. */
  setPingTimeout?(timeoutMs: number): void;
  /**
   * Has the kernel close the connection after this long without an acknowledgement, by default `idleTcpTimeoutMs`. False
   * if it cannot.
   */
  setTcpTimeout?(timeoutMs?: number): boolean;
  /** Closes the connection; pending calls and streams end with UNAVAILABLE. Idempotent. */
  close(reason: string): void;
  /** Resolves with the reason once the connection is closed, whoever closed it. */
  readonly closed: Promise<string>;
}

/** An idle TCP connection that detects host failure by kernel keepalive probes. See keepalive-connection.ts. */
export interface KeepaliveConnection {
  /** Resolves when it closes, with the milliseconds for which the peer's host had been unresponsive. */
  readonly lost: Promise<number>;
  /** Idempotent. */
  close(): void;
  /** Pings the peer's daemon and resolves on the echo. Only on the side that opened the connection. */
  ping?(): Promise<void>;
  /**
   * Echoes the pings received since the last call; false if there were none. Only on the accepting side, and only if
   * libc is available.
   */
  echoPings?(): boolean;
}

/**
 * A bidirectional message stream with credit-based flow control in each direction.
 *
 * Iterate it once. Iteration finishes when the peer ends its side, and throws the peer's error, or UNAVAILABLE when the
 * connection is lost. Leaving the loop early destroys the stream.
 */
export interface RpcStream extends Channel<unknown, unknown> {
  /**
   * Sends one message, waiting for credit; rejects with the stream's error, or CANCELLED by `signal`. The caller may
   * reuse the message's memory once the write has settled.
   */
  write(message: unknown, signal?: AbortSignal): Promise<void>;
}

/** The context of a request, passed to its handler. */
export interface RpcContext {
  readonly connection: RpcConnection;
  /** Aborts when the caller cancels, the stream closes or the connection is lost. */
  readonly signal: AbortSignal;
}

/** Handles one call. Errors other than SwarmdError reach the caller as INTERNAL. */
export type RpcCallHandler = (params: unknown, context: RpcContext) => Promise<unknown>;
/**
 * Handles one stream. Resolving closes both directions once pending writes are sent, and later messages from the peer
 * are discarded. Rejecting destroys the stream with that error.
 */
export type RpcStreamHandler = (params: unknown, stream: RpcStream, context: RpcContext) => Promise<void>;
/** Handles one notification. It should not throw: errors are only logged. */
export type RpcNotificationHandler = (data: Uint8Array, context: RpcContext) => void;

/** The handlers of one side, by method name. */
export interface RpcHandlers {
  readonly calls: Readonly<Record<string, RpcCallHandler>>;
  readonly streams: Readonly<Record<string, RpcStreamHandler>>;
  readonly notifications: Readonly<Record<string, RpcNotificationHandler>>;
}

/** A server's TLS credentials. The chain sent to clients is `certificatePem`, then `rootPem`. */
export interface ServerCredentials {
  readonly rootPem: string;
  readonly certificatePem: string;
  readonly keyPem: string;
}

/** How a client authenticates itself and verifies the server. */
export type ClientCredentials =
  | {
      readonly kind: 'node';
      readonly rootPem: string;
      readonly certificatePem: string;
      readonly keyPem: string;
      /** Refuse a server that is not a manager. */
      readonly expectRole?: 'manager';
      /** Refuse a server with another node id. */
      readonly expectNodeId?: string;
      /** Accept a server whose certificate has expired. Nothing secret may be sent to it. */
      readonly acceptsExpired?: true;
    }
  | {
      /** For a node whose certificate has expired: presents none, and trusts a manager of these roots. */
      readonly kind: 'trusted-roots';
      readonly rootPem: string;
    }
  | {
      /** For a joining node: trusts a manager whose root certificate has the digest in the join token. */
      readonly kind: 'pinned-root';
      /** The 50 base36 digits between the dashes of the join token. */
      readonly digest: string;
    };

/** Lets a connection attempt wait in the accept queue of a busy server. */
export interface Queueing {
  /** Added to the attempt's timeout. */
  readonly waitMs: number;
  /** The server's kernel has accepted the TCP connection, so the server is reachable. */
  onQueued(): void;
}
