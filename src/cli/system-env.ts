/** The real `CliEnv`: terminal, environment, signals and child processes. Every command loads it, so it loads little. */
import { closeSync, openSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join } from 'node:path';
import { isatty } from 'node:tty';
import { systemClock } from '../base/clock.ts';
import { SwarmdError } from '../base/errors.ts';
import { dataDirError } from '../membership/data-dir/errors.ts';
import { createDirectory } from '../membership/data-dir/create.ts';
import { type SshSettings, sshSettingsOf } from '../host/remote/ssh.ts';
import { printable } from '../host/remote/text.ts';
import { executable, selfCommand, version } from '../system/program.ts';
import { keepThreadPoolAwake } from '../system/thread-pool.ts';
import { Connections } from './connection/connections.ts';
import type { BackgroundDaemon, CliEnv, Terminal, KeyboardInput } from './context.ts';
import { BACKGROUND, RESTART_SIGNAL } from './daemon/process-marks.ts';

/** Creates the environment of this process. `close` removes the signal handlers and closes ssh connections. */
export function systemEnv(): { readonly cli: CliEnv; close(): void } {
  let interrupt = new AbortController();
  const signals = ['SIGINT', 'SIGTERM', RESTART_SIGNAL] as const;
  const sshSettings = (): SshSettings => sshSettingsOf(process.env, hasControllingTerminal());
  const connections = new Connections(sshSettings, {
    lastHostsPath,
    notify: (line) => void process.stderr.write(`${printable(line)}\n`),
  });
  const close = (): void => {
    for (const signal of signals) process.off(signal, onSignal);
    connections.close();
  };
  const onSignal = (signal: NodeJS.Signals): void => {
    // A second signal reaches the default handler, which terminates the process.
    for (const one of signals) process.off(one, onSignal);
    interrupt.abort(new SwarmdError('CANCELLED', 'interrupted', { details: { signal } }));
  };
  for (const signal of signals) process.on(signal, onSignal);
  process.stdout.on('error', exitUnlessClosedPipe);
  keepThreadPoolAwake();
  const cli: CliEnv = {
    terminal: realTerminal(),
    env: process.env,
    cwd: process.cwd(),
    home: homedir(),
    isRoot: process.getuid?.() === 0,
    clock: systemClock(),
    version,
    executable,
    interrupt: interrupt.signal,
    nextInterrupt: () => {
      interrupt = new AbortController();
      for (const signal of signals) process.on(signal, onSignal);
      return interrupt.signal;
    },
    queryEngine: connections.queryEngine,
    dial: connections.dial,
    connect: connections.connect,
    sshSettings,
    openStdio: () => ({ input: process.stdin, output: process.stdout }),
    startNode: async (options, mode) => {
      // Loaded lazily: the daemon is most of the program, and client commands start faster without it.
      const { startNode } = await import('../daemon/daemon.ts');
      const { protectOnlySelfFromOom } = await import('../system/oom-score.ts');
      protectOnlySelfFromOom();
      ignoreOutputErrors();
      return startNode(options, mode);
    },
    startBackground,
    readStdin,
    openKeyboard,
    readLine,
    isPortFree,
    isPortOpen,
  };
  return { cli, close };
}

function lastHostsPath(): string {
  const cacheHome = process.env['XDG_CACHE_HOME'] ?? '';
  return join(isAbsolute(cacheHome) ? cacheHome : join(homedir(), '.cache'), 'swarmd', 'last-hosts.json');
}

/** Ignores EPIPE, which `swarmd … | head` causes by closing the pipe early. */
function exitUnlessClosedPipe(error: NodeJS.ErrnoException): void {
  if (error.code === 'EPIPE') return;
  process.stderr.write(`Error: cannot write the output: ${error.message}\n`);
  process.exit(1);
}

/** A daemon outlives a full disk under its log, and a reader that has gone. It writes again once it can. */
function ignoreOutputErrors(): void {
  process.stdout.off('error', exitUnlessClosedPipe);
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {});
}

/** Whether to use color: only on a capable terminal, and not if NO_COLOR is set (no-color.org). */
export function wantsColor(isTty: boolean, env: Readonly<Record<string, string | undefined>>): boolean {
  return isTty && (env['NO_COLOR'] ?? '') === '' && env['TERM'] !== 'dumb';
}

function realTerminal(): Terminal {
  const isTty = process.stdout.isTTY;
  return {
    stdout: process.stdout,
    stderr: process.stderr,
    isTty,
    isInputTty: isatty(0),
    columns: process.stdout.columns || 110,
    color: wantsColor(isTty, process.env),
  };
}

function openLog(path: string): number {
  try {
    createDirectory(dirname(path), 0o700);
    return openSync(path, 'a', 0o600);
  } catch (error) {
    throw dataDirError(dirname(path), error);
  }
}

function startBackground(args: readonly string[], logFile: string): BackgroundDaemon {
  const log = openLog(logFile);
  const [program, ...leading] = selfCommand();
  const child = process.getBuiltinModule('node:child_process').spawn(program, [...leading, ...args], {
    detached: true,
    stdio: ['ignore', log, log],
    env: { ...process.env, [BACKGROUND]: '1' },
  });
  closeSync(log);
  let exitCode: number | null = null;
  child.on('exit', (code) => {
    exitCode = code ?? 1;
  });
  child.on('error', () => {
    exitCode = 127;
  });
  child.unref();
  return { pid: child.pid ?? 0, exitCode: () => exitCode };
}

function openKeyboard(): KeyboardInput {
  const { stdin, stdout } = process;
  const listeners: (() => void)[] = [];
  return {
    input: stdin as AsyncIterable<Uint8Array>,
    isTty: stdin.isTTY,
    size: () => (stdout.isTTY ? { columns: stdout.columns, rows: stdout.rows } : null),
    onResize: (listener) => {
      stdout.on('resize', listener);
      listeners.push(listener);
    },
    setRaw: (isRaw) => {
      if (stdin.isTTY) stdin.setRawMode(isRaw);
    },
    close: () => {
      if (stdin.isTTY) stdin.setRawMode(false);
      for (const listener of listeners) stdout.off('resize', listener);
      // An open stdin would keep the process alive.
      stdin.destroy();
    },
  };
}

async function readStdin(): Promise<Uint8Array> {
  if (process.stdin.isTTY) process.stderr.write('Reading from standard input; press Ctrl-D to finish.\n');
  const chunks: Uint8Array[] = [];
  for await (const chunk of process.stdin) chunks.push(chunk as Uint8Array);
  return Buffer.concat(chunks);
}

async function readLine(): Promise<string> {
  const lines = (await import('node:readline')).createInterface({ input: process.stdin });
  try {
    for await (const line of lines) return line;
    return '';
  } finally {
    lines.close();
  }
}

function isPortFree(port: number): Promise<boolean> {
  return new Promise((done) => {
    const server = createServer();
    server.once('error', () => done(false));
    server.listen(port, '0.0.0.0', () => server.close(() => done(true)));
  });
}

function isPortOpen(port: number): Promise<boolean> {
  return new Promise((done) => {
    const socket = connect({ host: '127.0.0.1', port });
    socket.once('error', () => done(false));
    socket.once('connect', () => {
      socket.destroy();
      done(true);
    });
  });
}

/** Whether ssh can prompt: it uses the controlling terminal, wherever the standard streams lead. */
function hasControllingTerminal(): boolean {
  try {
    closeSync(openSync('/dev/tty', 'r'));
    return true;
  } catch {
    return false;
  }
}
