/** Checks the daemon's socket file. A stale socket is replaced; a live one never is. */
import { lstat, unlink } from 'node:fs/promises';
import { createConnection } from 'node:net';
import {
  errorMessage,
  ignoreMissing,
  invalidArgument,
  SwarmdError,
  systemErrorCode,
} from '../base/errors.ts';

/** Longest path a unix socket may have on Linux, bytes. */
const SOCKET_PATH_BYTES_MAX = 107;

/** Throws INVALID_ARGUMENT if the path is too long for a socket. */
export function requireSocketPath(socketPath: string): void {
  if (Buffer.byteLength(socketPath) <= SOCKET_PATH_BYTES_MAX) return;
  throw invalidArgument(
    `the socket path ${socketPath} is longer than ${SOCKET_PATH_BYTES_MAX} bytes; choose a shorter one with --socket`,
  );
}

/**
 * Removes a dead daemon's socket. Throws LOCKED if a daemon may be listening, and never removes other kinds of file.
 */
export async function removeStaleSocket(path: string): Promise<void> {
  const file = await lstat(path).catch((error: unknown) => {
    if (systemErrorCode(error) === 'ENOENT') return null;
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      `the API socket ${path} cannot be created: ${errorMessage(error)}; choose another path with --socket`,
      { cause: error },
    );
  });
  if (file === null) return;
  if (!file.isSocket()) {
    throw invalidArgument(`${path} exists and is not a socket; choose another path with --socket`);
  }
  const failure = await new Promise<string | null>((resolve) => {
    const socket = createConnection(path);
    socket.once('connect', () => {
      socket.destroy();
      resolve(null);
    });
    socket.once('error', (error) => resolve(systemErrorCode(error) ?? error.message));
  });
  // Only ECONNREFUSED proves that nobody listens; a full backlog or missing permissions do not.
  if (failure === 'ECONNREFUSED') await unlink(path).catch(ignoreMissing);
  else if (failure !== 'ENOENT') {
    throw new SwarmdError(
      'LOCKED',
      `another daemon is listening on ${path}; stop it, or choose another --socket and --data-dir`,
      { details: failure === null ? {} : { failure } },
    );
  }
}
