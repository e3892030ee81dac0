/**
 * A second socket of the API, for containers. It has the owner and mode of the engine's socket, so that whoever may use
 * that one in a container may use this one. It exists only once a container needs it.
 */
import { chmod, chown, type FileHandle, open, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { SwarmdError } from '../base/errors.ts';
import { HttpServer, type HttpServerOptions } from '../http/server.ts';
import { TASK_SOCKET_NAME, type TaskApi } from '../worker/runtime/api-socket.ts';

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

  /** @param started resolves when the daemon knows its cluster; until then it would claim to be in none, so calls wait. */
  constructor(dataDir: string, http: HttpServerOptions, started: () => Promise<unknown>) {
    const { endpoint } = http;
    const call: typeof endpoint.call = async (method, params, signal) => {
      await started();
      return await endpoint.call(method, params, signal);
    };
    this.daemonSocketPath = http.socketPath;
    this.#dataDir = dataDir;
    this.#http = { ...http, endpoint: { ...endpoint, call } };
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
      return { directory, server: await HttpServer.listen({ ...this.#http, socketPath }) };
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
    // A daemon that is not root stays the owner. Where it cannot give the group either, the mode must not widen access.
    const owner = process.getuid?.() === 0 ? engine.uid : -1;
    await chown(path, owner, engine.gid).then(
      () => chmod(path, engine.mode & 0o777),
      () => {},
    );
  }
}
