/** The environment of a command. Terminal, variables, clock and daemon are injected, so that tests can replace them. */
import type { Duplex, Readable, Writable } from 'node:stream';
import type { Clock } from '../base/clock.ts';
import type { ApiClient, ApiMethod, ApiParams, ApiResult } from '../model/api.ts';
import type { TerminalSize } from '../model/task-io.ts';
import type { NodeOptions, RunningNode, StartMode } from '../membership/options.ts';
import type { SshSettings } from '../host/remote/ssh.ts';

/** Where a command prints. Control characters in text are escaped (`withEscapedOutput`); bytes pass unchanged. */
export interface Terminal {
  readonly stdout: { write(text: string | Uint8Array): unknown };
  readonly stderr: { write(text: string | Uint8Array): unknown };
  /** Whether stdout is a terminal, so that lines may be redrawn. */
  readonly isTty: boolean;
  readonly isInputTty?: boolean;
  readonly columns: number;
  readonly color: boolean;
}

/** Standard input as a byte stream, open until `close`. */
export interface KeyboardInput {
  readonly input: AsyncIterable<Uint8Array>;
  /** Whether the input is a terminal, which raw mode makes deliver single keys without echo. */
  readonly isTty: boolean;
  /** The terminal's current size; null without a terminal. */
  size(): TerminalSize | null;
  onResize(listener: () => void): void;
  setRaw(isRaw: boolean): void;
  /** Restores the terminal's mode and stops reading. */
  close(): void;
}

export type DaemonConnection = ApiClient & {
  /** Only with several addresses: the one that answered last. */
  hostInUse?(): string;
  /** Authenticates over ssh, and chooses among several addresses, now instead of at the first call. */
  logIn?(signal: AbortSignal): Promise<void>;
  close(): void;
};

/** A command's connection. A call without a signal of its own ends when the command is interrupted. */
export interface ApiConnection extends ApiClient, Pick<DaemonConnection, 'hostInUse'> {
  call<M extends ApiMethod>(
    method: M,
    params: ApiParams<M>,
    options?: { readonly signal: AbortSignal },
  ): Promise<ApiResult<M>>;
}

/** A daemon and what is needed to reach it. */
export interface Endpoint {
  /** A unix://, tcp:// or ssh:// address. */
  readonly host: string;
  /** More managers to try. They need `clusterId` or a token, which say what cluster they must belong to. */
  readonly otherHosts?: readonly string[];
  readonly clusterId?: string;
  /** Directory of the client's certificates, for tcp://. */
  readonly certPath?: string;
  /** The setting that gave `certPath`, for messages. */
  readonly certPathSource?: string;
  /** The API token to present. */
  readonly token?: string;
  /** Verifies a tcp:// daemon while there is neither a token nor a `certPath`. */
  readonly rootDigest?: string;
  /** ssh fails instead of prompting. */
  readonly neverPrompts?: true;
}

/** A daemon started in the background. */
export interface BackgroundDaemon {
  readonly pid: number;
  /** The exit code once it has ended, null while it runs. */
  exitCode(): number | null;
}

/** Everything that a command uses besides its arguments. */
export interface CliEnv {
  readonly terminal: Terminal;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  readonly home: string;
  readonly isRoot: boolean;
  /** Set by `--format json`: errors are printed as JSON. */
  readonly jsonErrors?: boolean;
  /** Set for a project's command: makes the commands that a message advises reach the same stack. */
  readonly completeAdvice?: (text: string) => string;
  readonly clock: Clock;
  readonly version: string;
  /** Absolute path of the single executable; null in a checkout and in the npm package. */
  readonly executable: string | null;
  /** Aborts at SIGINT, SIGTERM or SIGUSR2; the details of its reason name the `signal`. */
  readonly interrupt: AbortSignal;
  /** After an interrupt: a signal that aborts at the next one, which would otherwise end the process. */
  nextInterrupt?(): AbortSignal;
  connect(endpoint: Endpoint | string): DaemonConnection;
  /** Sends a Docker API GET request to the engine of the daemon at `endpoint`. */
  queryEngine(
    endpoint: Endpoint,
    path: string,
    headers: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<{ readonly status: number; readonly body: unknown }>;
  /** Opens a byte stream to the API of a daemon, without sending its token. */
  dial(endpoint: Endpoint): Promise<Duplex>;
  startNode(options: NodeOptions, mode: StartMode): Promise<RunningNode>;
  /** Runs this program again in a session of its own, its output appended to `logFile`. */
  startBackground(args: readonly string[], logFile: string): BackgroundDaemon;
  readStdin(): Promise<Uint8Array>;
  /** Standard input and output as byte streams with back-pressure. */
  openStdio(): { readonly input: Readable; readonly output: Writable };
  sshSettings(): SshSettings;
  openKeyboard(): KeyboardInput;
  /** Reads one line of standard input; '' at the end of input. */
  readLine(): Promise<string>;
  /** Whether a TCP port of this machine can be listened on. */
  isPortFree(port: number): Promise<boolean>;
  /** Whether something accepts connections on a TCP port of this machine. */
  isPortOpen(port: number): Promise<boolean>;
}
