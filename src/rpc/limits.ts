/**
 * The limits of the RPC layer. All nodes of a cluster use the same ones; a peer that violates one loses its connection,
 * and nothing else is affected.
 */
import { openFilesMax } from '../system/open-files.ts';

/** Limits of one connection. */
export interface RpcLimits {
  /**
   * Size of one encoded message (call, response, stream message or notification). Sending a larger one fails with
   * RESOURCE_EXHAUSTED; receiving one closes the connection.
   */
  readonly messageBytesMax: number;
  /** Calls in flight per direction. Further ones fail with RESOURCE_EXHAUSTED. */
  readonly callsInFlightMax: number;
  /** Open streams per direction. Further ones fail with RESOURCE_EXHAUSTED. */
  readonly streamsOpenMax: number;
  /**
   * Flow-control window: unread bytes per stream at which the writer blocks. One message may overshoot it. Each message
   * counts as its size plus {@link streamMessageOverheadBytes}.
   */
  readonly streamWindowBytes: number;
  /** Writes waiting for credit per stream. Further ones fail with RESOURCE_EXHAUSTED. */
  readonly streamWritesWaitingMax: number;
  /**
   * Unsent bytes at which stream writes block, so that they do not delay calls and notifications. It is small because
   * Node joins all unsent bytes into one TLS buffer, and keeps that for the life of the connection.
   */
  readonly streamSendBytes: number;
  /**
   * Unsent bytes at which notifications are dropped (and counted), calls fail with RESOURCE_EXHAUSTED and responses are
   * replaced by that error.
   */
  readonly sendBytesMax: number;
  /** Unsent bytes, including errors and control records, at which the connection is dropped. */
  readonly sendBytesCut: number;
  /** Milliseconds between pings. */
  readonly pingIntervalMs: number;
  /** Milliseconds without a byte from the peer after which the connection is dropped. */
  readonly pingTimeoutMs: number;
  /** TCP_USER_TIMEOUT: milliseconds without an acknowledgement until the kernel drops the connection; 0 disables it. */
  readonly tcpTimeoutMs: number;
  /** TCP_USER_TIMEOUT of a connection whose pings are suspended for longer than this (see `allowSilence`). */
  readonly idleTcpTimeoutMs: number;
  /** Milliseconds to wait for the peer's close frame before destroying the socket. */
  readonly closeTimeoutMs: number;
}

const kib = 1024;
const mib = 1024 * kib;

/** Limits between cluster members. */
export const defaultLimits: RpcLimits = {
  messageBytesMax: 4 * mib,
  callsInFlightMax: 1024,
  streamsOpenMax: 4096,
  streamWindowBytes: 256 * kib,
  streamWritesWaitingMax: 1024,
  streamSendBytes: 16 * kib,
  sendBytesMax: 16 * mib,
  sendBytesCut: 32 * mib,
  pingIntervalMs: 1000,
  pingTimeoutMs: 3000,
  tcpTimeoutMs: 0,
  idleTcpTimeoutMs: 30_000,
  closeTimeoutMs: 1000,
};

/** Server-side limits for a client without a certificate: just enough to join. */
export const anonymousLimits: Pick<RpcLimits, 'messageBytesMax' | 'callsInFlightMax' | 'streamsOpenMax'> = {
  messageBytesMax: 64 * kib,
  callsInFlightMax: 4,
  streamsOpenMax: 0,
};

/** Limits of a listening server. */
export interface ServerLimits {
  /** Sockets in any state; a worker may have two. Further ones are closed at once and counted. */
  readonly connectionsMax: number;
  /** Sockets without a valid certificate (handshakes and joining nodes). Further ones queue or are closed. */
  readonly unauthenticatedMax: number;
  /** Milliseconds from accept to open connection. A slower client is dropped. */
  readonly handshakeTimeoutMs: number;
}

/** Limits of a listening server. */
export const defaultServerLimits: ServerLimits = {
  connectionsMax: 32_768,
  unauthenticatedMax: 256,
  handshakeTimeoutMs: 5000,
};

/** File descriptors kept for the log, the history, the API and tasks; half of all if there are few. */
export const RESERVED_FILES = 1_024;

/** The sockets that a server may hold without running out of file descriptors. */
export function socketsMax(filesMax = openFilesMax()): number {
  const free = Math.max(filesMax - RESERVED_FILES, Math.floor(filesMax / 2));
  return Math.min(defaultServerLimits.connectionsMax, free);
}

/** Milliseconds `connect` waits for TCP, TLS and the upgrade; then UNAVAILABLE. */
export const connectTimeoutMs = 5000;
/** Maximum length of a method name in UTF-8. A longer one is a protocol violation, or INVALID_ARGUMENT locally. */
export const methodBytesMax = 255;
/** Maximum nesting of arrays and maps in a message. Deeper nesting is a protocol violation. */
export const messageDepthMax = 64;
/** Maximum length of an error message on the wire; the rest is truncated. */
export const errorMessageCharactersMax = 8192;
/** Credit charged per stream message on top of its size, so that empty messages are limited too. */
export const streamMessageOverheadBytes = 64;
/** Maximum size of a frame that batches records. A full one is sent without waiting for the event loop. */
export const batchBytes = 64 * kib;
/** Bytes that a client reads of the body of a rejected upgrade. */
export const refusalBytesMax = 4 * kib;
