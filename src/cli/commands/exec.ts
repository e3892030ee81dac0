/** `exec`, `attach` and `port-forward`: access to a running task on any node. */
import { createServer, type Server, type Socket } from 'node:net';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import type { TaskChannel } from '../../model/task-io.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../command.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { runTerminalSession } from '../terminal-session.ts';
import { parseDetachKeys } from '../flags/detach-keys.ts';
import { withApi, withConnectionFlags } from '../connection/host.ts';
import { fullRef, knownRef } from '../connection/short-names.ts';
import { printError, printLine } from '../output/format.ts';

export const DETACH_KEYS = 'ctrl-p,ctrl-q';
const TASK_ARGUMENT =
  "task (id or name such as web.1), a project's container, or a service with one running task";

export interface ExecFlags {
  readonly interactive?: boolean;
  readonly tty?: boolean;
  readonly detach?: boolean;
  readonly env: readonly string[];
  readonly user?: string;
  readonly workdir?: string;
  readonly container?: string;
  readonly detachKeys: string;
}

export function registerExec(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('exec', 'run a command inside a running task')
    .argument('<task>', TASK_ARGUMENT)
    .argument('<command...>', 'command and arguments')
    .flag('-i, --interactive', 'forward standard input')
    .flag('-t, --tty', 'allocate a pseudo-terminal')
    .flag('-d, --detach', 'start the command in the background')
    .list('-e, --env <NAME=VALUE>', 'set an environment variable')
    .value('-u, --user <user[:group]>', 'user to run as')
    .value('-w, --workdir <dir>', 'working directory inside the task')
    .value('-c, --container <name>', 'sidecar or init container to run in')
    .value('--detach-keys <keys>', 'key sequence that detaches and leaves the command running', DETACH_KEYS)
    .stopAtOperand();
  withConnectionFlags(command).run(run, ([ref = '', ...words], self) =>
    exec(run.cli, self, (api) => fullRef(run.cli, api, ref), words),
  );
}

function detachKeysOf(command: SwarmdCommand, text: string): Uint8Array {
  const keys = parseDetachKeys(text);
  if (keys !== null) return keys;
  throw new UsageError(`--detach-keys takes keys such as ${DETACH_KEYS}, not "${text}"`, fullName(command));
}

export async function exec(
  cli: CliEnv,
  command: SwarmdCommand,
  findTask: (api: ApiConnection) => Promise<string>,
  words: readonly string[],
  flags: ExecFlags = command.opts<ExecFlags>(),
): Promise<number> {
  const {
    interactive = false,
    tty = false,
    detach = false,
    env,
    user,
    workdir,
    container,
    detachKeys,
  } = flags;
  const purpose = {
    kind: 'exec',
    // Also accept `exec TASK -- COMMAND`, as kubectl does.
    command: words[0] === '--' && words.length > 1 ? words.slice(1) : words,
    env,
    tty,
    detach,
    stdin: interactive,
    ...(user === undefined ? {} : { user }),
    ...(workdir === undefined ? {} : { dir: workdir }),
    ...(container === undefined ? {} : { container }),
  } as const;
  const options = {
    stdin: interactive && !detach,
    tty: tty && !detach,
    detachKeys: detachKeysOf(command, detachKeys),
  };
  return withApi(command, cli, async (api) => {
    const ref = await findTask(api);
    return await runTerminalSession(
      cli,
      (size) => {
        const sized = size === null ? purpose : { ...purpose, size };
        return api.openChannel({ ref, purpose: sized }, { signal: cli.interrupt });
      },
      options,
    );
  });
}

export function registerAttach(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('attach', 'attach to the output, and optionally the input, of a running task')
    .argument('<task>', TASK_ARGUMENT)
    .flag('-i, --interactive', 'forward standard input; the service must keep stdin open')
    .flag('-t, --tty', 'use raw mode, for a task that has a terminal')
    .value('--detach-keys <keys>', 'key sequence that detaches from the task', DETACH_KEYS);
  withConnectionFlags(command).run(run, async ([typed = ''], self) => {
    const { interactive = false, tty = false, detachKeys } = self.opts<ExecFlags>();
    const options = { stdin: interactive, tty, detachKeys: detachKeysOf(self, detachKeys) };
    const { cli } = run;
    return await withApi(self, cli, async (api) => {
      const ref = await fullRef(cli, api, typed);
      const purpose = { kind: 'attach', stdin: interactive } as const;
      try {
        const open = (): TaskChannel => api.openChannel({ ref, purpose }, { signal: cli.interrupt });
        return await runTerminalSession(cli, open, options);
      } catch (error) {
        // Ctrl-C is the normal way to stop following a task's output.
        if (cli.interrupt.aborted) return 0;
        throw error;
      }
    });
  });
}

/** A local address and the task port that it forwards to. */
interface Forward {
  readonly host: string;
  readonly localPort: number;
  readonly port: number;
}

/** Parses `8080:80`, `80` (the same port locally) or `0.0.0.0:8080:80`; null if invalid. */
export function parseForward(text: string): Forward | null {
  const match = /^(?:(?:(\[[^\]]+\]|[^:]+):)?(\d{0,5}):)?(\d{1,5})$/.exec(text);
  if (match === null) return null;
  const port = Number(match[3]);
  const localPort = match[2] === undefined ? port : Number(match[2]);
  if (port < 1 || port > 65_535 || localPort > 65_535) return null;
  return { host: (match[1] ?? '127.0.0.1').replace(/^\[|\]$/g, ''), localPort, port };
}

export function registerPortForward(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('port-forward', 'forward local ports to a task')
    .argument('<task>', TASK_ARGUMENT)
    .argument('<[address:]local:port...>', 'local port and task port, such as 8080:80');
  withConnectionFlags(command).run(run, async ([ref = '', ...texts], self) => {
    const forwards = texts.map((text) => {
      const forward = parseForward(text);
      if (forward !== null) return forward;
      throw new UsageError(
        `invalid port mapping "${text}": expected LOCAL:PORT, such as 8080:80`,
        fullName(self),
      );
    });
    return await withApi(self, run.cli, async (api) => {
      // Otherwise only the first connection would show a mistake in the name.
      const target = await knownRef(run.cli, api, ref);
      return await forwardPorts(run.cli, api, target, forwards);
    });
  });
}

/** Forwards connections until interrupted. */
async function forwardPorts(
  cli: CliEnv,
  api: ApiConnection,
  ref: string,
  forwards: readonly Forward[],
): Promise<number> {
  const servers: Server[] = [];
  const sockets = new Set<Socket>();
  try {
    for (const forward of forwards) {
      const server = createServer({ allowHalfOpen: true }, (socket) => {
        sockets.add(socket);
        socket.once('close', () => sockets.delete(socket));
        const failed = (error: unknown): void =>
          printError(cli, `port ${forward.port}: ${errorMessage(error)}`);
        proxyConnection(socket, api, ref, forward.port, cli.interrupt).catch(failed);
      });
      servers.push(server);
      const port = await listen(server, forward);
      printLine(cli, `${forward.host}:${port} forwards to port ${forward.port} of ${ref}`);
    }
    if (!cli.interrupt.aborted) {
      await new Promise((resolve) => cli.interrupt.addEventListener('abort', resolve, { once: true }));
    }
    return 0;
  } finally {
    for (const socket of sockets) socket.destroy();
    for (const server of servers) server.close();
  }
}

function listen(server: Server, { host, localPort }: Forward): Promise<number> {
  return new Promise((resolve, reject) => {
    server.once('error', (cause) => {
      const message = `cannot listen on local port ${localPort}: ${cause.message}; choose another`;
      reject(new SwarmdError('PORT_IN_USE', message, { cause }));
    });
    server.listen(localPort, host, () => {
      const address = server.address();
      resolve(typeof address === 'object' && address !== null ? address.port : localPort);
    });
  });
}

/** Proxies one connection, with half-close in each direction. */
async function proxyConnection(
  socket: Socket,
  api: ApiConnection,
  ref: string,
  port: number,
  signal: AbortSignal,
): Promise<void> {
  const channel = api.openChannel({ ref, purpose: { kind: 'dial', port } }, { signal });
  socket.on('error', () => channel.destroy());
  const sending = async (): Promise<void> => {
    // Keep the socket open for the response after the client has finished sending.
    for await (const bytes of socket.iterator({ destroyOnReturn: false }))
      await channel.write({ kind: 'data', bytes: bytes as Buffer });
    channel.end();
  };
  sending().catch(() => channel.destroy());
  try {
    for await (const frame of channel) {
      if (frame.kind !== 'data' || socket.write(frame.bytes) || socket.destroyed) continue;
      await new Promise<void>((resolve) => {
        socket.once('drain', resolve);
        socket.once('close', () => resolve());
      });
    }
    socket.end();
  } catch (error) {
    const wasClosed = socket.destroyed;
    socket.destroy();
    if (!wasClosed && !signal.aborted) throw error;
  }
}
