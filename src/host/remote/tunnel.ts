/**
 * The near end of a tunnel: any number of connections to a host's daemon over one shell session, so that a command
 * authenticates once. See `tunnel-server.ts` for the protocol.
 */
import { type ClientHttp2Session, connect, constants } from 'node:http2';
import type { Duplex } from 'node:stream';
import { onAbort } from '../../base/abort.ts';
import { shellQuote } from '../../base/shell-word.ts';
import { SwarmdError } from '../../base/errors.ts';
import { type Exit, type Launcher, Session } from './session.ts';
import { SYSTEM_PATH } from './text.ts';
import {
  ERROR_HEADER,
  HTTP2_OPTIONS,
  joinStreams,
  NO_PERMISSION,
  TUNNEL_GREETING,
  TUNNEL_WINDOW_BYTES,
} from './tunnel-server.ts';

const NOT_INSTALLED = 69;

/** Where a tunnel leads. */
export interface TunnelOptions {
  readonly launcher: Launcher;
  /** Replaces `launcher` after an established connection was lost, when nobody expects a prompt. */
  readonly relauncher?: Launcher;
  /** Null: the socket of the host's default data directory. */
  readonly socketPath: string | null;
  /** Replaces that default. */
  readonly dataDir?: string;
}

interface Link {
  readonly shell: Session;
  readonly http2: ClientHttp2Session;
}

/** Connects on first use, and again after the connection was lost. A first attempt that failed is never repeated. */
export class Tunnel {
  readonly #options: TunnelOptions;
  readonly #closed = new AbortController();
  #link: Promise<Link> | null = null;
  #wasEstablished = false;

  constructor(options: TunnelOptions) {
    this.#options = options;
  }

  /** Resolves once the host's `dial-stdio` runs. If `signal` aborts first, the tunnel is closed. */
  async open(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    using _listener = onAbort(signal, () => this.#closed.abort(signal.reason));
    await this.#connected();
  }

  /** A new connection to the daemon. */
  async dial(): Promise<Duplex> {
    const link = this.#connected();
    const { http2 } = await link;
    try {
      return await this.#request(http2);
    } catch (error) {
      if (!http2.destroyed || this.#closed.signal.aborted) throw error;
      // Nothing has been sent. Ctrl-C also ends ssh, just when a command begins to clean up.
      if (this.#link === link) this.#link = null;
      return await this.#request((await this.#connected()).http2);
    }
  }

  async #request(http2: ClientHttp2Session): Promise<Duplex> {
    const { name } = this.#options.launcher;
    const lost = new SwarmdError('UNAVAILABLE', `the connection to ${name} was lost`);
    if (http2.destroyed || http2.closed) throw lost;
    const stream = http2.request({ ':method': 'CONNECT', ':authority': 'swarmd' });
    return await new Promise((resolve, reject) => {
      stream.on('error', () => {});
      stream.once('close', () => reject(lost));
      stream.once('response', (headers) => {
        if (headers[':status'] !== 200) {
          reject(socketError(name, headers[ERROR_HEADER]));
          stream.close(constants.NGHTTP2_CANCEL);
          return;
        }
        // As a socket does: when the daemon has closed its side, this side closes too.
        stream.once('end', () => stream.end());
        resolve(stream);
      });
    });
  }

  close(): void {
    this.#closed.abort(new SwarmdError('CANCELLED', 'the connection is closed'));
  }

  #connected(): Promise<Link> {
    this.#link ??= this.#connect().catch((error: unknown) => {
      if (this.#wasEstablished) this.#link = null;
      throw error;
    });
    return this.#link;
  }

  async #connect(): Promise<Link> {
    const { launcher, relauncher = launcher } = this.#options;
    const { signal } = this.#closed;
    const shell = await Session.start(
      this.#wasEstablished ? relauncher : launcher,
      dialScript(this.#options),
      signal,
    );
    if (!(await shell.expect(TUNNEL_GREETING, signal))) throw startError(launcher.name, await shell.exited);
    const transport = joinStreams(shell.output, shell.input);
    const http2 = connect('http://swarmd', {
      createConnection: () => transport,
      ...HTTP2_OPTIONS,
    });
    const end = (): void => {
      transport.destroy();
      shell.kill();
    };
    http2.once('connect', () => {
      if (!http2.destroyed) http2.setLocalWindowSize(TUNNEL_WINDOW_BYTES);
    });
    // Every open stream reports the failure to its own caller.
    http2.on('error', () => {});
    const link = this.#link;
    http2.once('close', () => {
      if (this.#link === link) this.#link = null;
      signal.removeEventListener('abort', end);
      shell.kill();
    });
    signal.addEventListener('abort', end);
    void shell.exited.then(end);
    this.#wasEstablished = true;
    return { shell, http2 };
  }
}

function dialScript({ socketPath, dataDir }: TunnelOptions): string {
  const args = [
    ...(dataDir === undefined ? [] : ['--data-dir', dataDir]),
    'dial-stdio',
    ...(socketPath === null ? [] : [socketPath]),
  ];
  const dial = `"$swarmd" ${args.map(shellQuote).join(' ')}`;
  return `PATH=$PATH:${SYSTEM_PATH}
swarmd=$(command -v swarmd) || exit ${NOT_INSTALLED}
${dial}
status=$?
[ $status = ${NO_PERMISSION} ] && sudo -n -l "$swarmd" >/dev/null 2>&1 && exec sudo -n ${dial}
exit $status`;
}

function startError(name: string, { status, errors }: Exit): SwarmdError {
  if (status === NOT_INSTALLED)
    return new SwarmdError(
      'UNAVAILABLE',
      `swarmd is not installed on ${name}; install it there, or use "swarmd node add"`,
    );
  if (status === NO_PERMISSION) return socketError(name, 'EACCES');
  // Version 0.1.0 lacks the command, and only this text tells that from other usage errors.
  if (errors.includes("unknown command 'dial-stdio'"))
    return new SwarmdError(
      'UNAVAILABLE',
      `swarmd on ${name} is too old for ssh:// addresses; install 0.2.0 or newer there`,
    );
  return new SwarmdError('UNAVAILABLE', `cannot run swarmd on ${name}: ${errors || `exit status ${status}`}`);
}

function socketError(name: string, code: unknown): SwarmdError {
  if (code === 'EACCES') {
    const advice = 'log in as root or as a user with passwordless sudo';
    return new SwarmdError(
      'PERMISSION_DENIED',
      `no permission to use the daemon's socket on ${name}; ${advice}`,
    );
  }
  const advice = 'start it there, or name its socket: ssh://user@host/path/to/swarmd.sock';
  return new SwarmdError('UNAVAILABLE', `no swarmd daemon is running on ${name}; ${advice}`);
}
