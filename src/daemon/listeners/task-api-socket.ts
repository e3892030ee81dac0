/**
 * A second API socket, for containers, created when the first one needs it. It has the owner and mode of the engine's
 * socket, so that any container user who may use that one may use this one.
 */
import { chmod, chown, type FileHandle, open, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { SwarmdError } from '../../base/errors.ts';
import { HttpServer, type HttpServerOptions } from '../../http/server.ts';
import { TASK_SOCKET_NAME, type TaskApi } from '../../worker/runtime/api-socket.ts';
import { withReserve } from '../../system/disk-reserve.ts';

interface Listener {
  readonly server: HttpServer;
  readonly directory: FileHandle;
}

export class TaskApiSocket implements TaskApi {
  readonly daemonSocketPath: string;
  readonly #dataDir: string;
  readonly #http: HttpServerOptions;
  #listener: Promise<Listener> | null = null;
  #isClosed = false;

  /** @param started resolves once the daemon knows its cluster. Calls wait for it, or they would see none. */
  constructor(dataDir: string, http: HttpServerOptions, started: () => Promise<unknown>) {
    const { endpoint, verifier } = http;
    const call: typeof endpoint.call = async (method, params, signal, caller) => {
      await started();
      return await endpoint.call(method, params, signal, caller);
    };
    this.daemonSocketPath = http.socketPath;
    this.#dataDir = dataDir;
    this.#http = {
      ...http,
      endpoint: { ...endpoint, call },
      socketName: 'task socket',
      ...(verifier === undefined ? {} : { verifier: () => started().then(verifier) }),
    };
  }

  async open(): Promise<string> {
    if (this.#isClosed) throw new SwarmdError('UNAVAILABLE', 'the daemon is stopping');
    this.#listener ??= this.#listen().catch((error: unknown) => {
      this.#listener = null;
      throw error;
    });
    await this.#listener;
    const path = join(this.#dataDir, TASK_SOCKET_NAME);
    await this.#copyPermissions(path);
    return path;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const listener = await this.#listener?.catch(() => null);
    await listener?.server.close();
    await listener?.directory.close();
  }

  async #listen(): Promise<Listener> {
    const directory = await open(this.#dataDir, 'r');
    // A socket's address has at most 107 bytes, and the path of the data directory may be longer.
    const socketPath = `/proc/self/fd/${directory.fd}/${TASK_SOCKET_NAME}`;
    try {
      return {
        directory,
        server: await withReserve(this.#dataDir, () => HttpServer.listen({ ...this.#http, socketPath })),
      };
    } catch (error) {
      await directory.close();
      throw error;
    }
  }

  async #copyPermissions(path: string): Promise<void> {
    const { engineHost } = this.#http;
    if (engineHost?.startsWith('unix://') !== true) return;
    const engine = await stat(engineHost.slice('unix://'.length)).catch(() => null);
    if (engine === null) return;
    // A non-root daemon stays the owner. If it cannot set the group either, the mode must not widen access.
    const owner = process.getuid?.() === 0 ? engine.uid : -1;
    await chown(path, owner, engine.gid).then(
      () => chmod(path, engine.mode & 0o777),
      () => {},
    );
  }
}
