/**
 * Maintains a running process task's access, or lack of access, to the API socket across daemon restarts.
 *
 * A task with API access gets its own socket in its directory, owned by its user and relayed to the daemon's: a bind
 * mount of the daemon's socket would go stale at the next restart. For other tasks, a socket outside the data directory
 * is masked again whenever it is replaced.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { chmod, chown, type FileHandle, open, rm, stat } from 'node:fs/promises';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { ProcessRecord, ProcessRun } from '../task-directory.ts';
import { maskSocket, needsSocketMask, TASK_SOCKET } from './hidden-paths.ts';
import { firstInside, isSetUp } from '../session.ts';
import { mountCommand } from './namespaces.ts';

const runFile = promisify(execFile);

/** The size of `sun_path` on Linux, without its terminator. */
const SUN_PATH_LENGTH = 107;

/** `SWARMD_HOST` of a task with API access. If its own socket's path is too long, a symlink at `socketPath` is used. */
export function apiHostOf(directory: string, socketPath: string): string {
  const own = join(directory, TASK_SOCKET);
  return `unix://${Buffer.byteLength(own) <= SUN_PATH_LENGTH ? own : socketPath}`;
}

interface TaskApiSocketOptions {
  readonly directory: string;
  readonly record: ProcessRecord;
  readonly run: ProcessRun;
  /** The daemon's API socket. */
  readonly socketPath: string;
}

export class TaskApiSocket {
  readonly #options: TaskApiSocketOptions;
  readonly #connections = new Set<Socket>();
  #listener: { readonly server: Server; readonly directory: FileHandle } | null = null;
  /** Inode and ctime of the socket that was last masked. */
  #masked = '';
  #refreshing: Promise<void> | null = null;
  #isClosed = false;

  constructor(options: TaskApiSocketOptions) {
    this.#options = options;
  }

  /** Starts the relay or masks the socket, as needed. Cheap if nothing has changed. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#refresh().finally(() => {
      this.#refreshing = null;
    });
    return this.#refreshing;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#refreshing?.catch(() => {});
    const listener = this.#listener;
    this.#listener = null;
    // Closing removes the socket file by its path, which goes through the descriptor.
    listener?.server.close();
    for (const connection of this.#connections) connection.destroy();
    await listener?.directory.close();
  }

  async #refresh(): Promise<void> {
    const { directory, record, run, socketPath } = this.#options;
    if (this.#isClosed) return;
    if (record.apiAccess === true && this.#listener === null) await this.#listen();
    if (run.hidesDaemon === true && needsSocketMask(record, directory, socketPath)) await this.#mask();
  }

  async #listen(): Promise<void> {
    const { uid, gid } = this.#options.record;
    const directory = await open(this.#options.directory, 'r');
    // This path fits `sun_path`, however long the data directory's is.
    const path = `/proc/self/fd/${directory.fd}/${TASK_SOCKET}`;
    const server = createServer({ allowHalfOpen: true }, (client) => this.#relay(client));
    try {
      await rm(path, { force: true });
      await once(server.listen(path), 'listening');
      await chmod(path, 0o600);
      if (uid !== null && gid !== null) await chown(path, uid, gid);
    } catch (error) {
      server.close();
      await directory.close();
      throw error;
    }
    // A failed accept (EMFILE, for example) affects only that client.
    server.on('error', () => {});
    this.#listener = { server, directory };
  }

  #relay(client: Socket): void {
    const daemon = connect({ path: this.#options.socketPath, allowHalfOpen: true });
    for (const [from, to] of [
      [client, daemon],
      [daemon, client],
    ] as const) {
      this.#connections.add(from);
      from.on('error', () => {});
      from.once('close', () => {
        this.#connections.delete(from);
        to.destroySoon();
      });
      from.pipe(to);
    }
  }

  async #mask(): Promise<void> {
    const { run, socketPath } = this.#options;
    const file = await stat(socketPath).catch(() => null);
    const identity = `${file?.ino}/${file?.ctimeMs}`;
    if (file === null || identity === this.#masked) return;
    const inside = await firstInside(run);
    if (inside === null || !isSetUp(inside)) return;
    const [program = '', ...args] = mountCommand(inside, maskSocket(socketPath));
    await runFile(program, args);
    this.#masked = identity;
  }
}
