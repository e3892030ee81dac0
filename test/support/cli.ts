/** Runs the command line in this process, against the fake API. */
import { PassThrough, Readable } from 'node:stream';
import { ManualClock } from './fakes/manual-clock.ts';
import { main } from '../../src/cli/main.ts';
import type { CliEnv, KeyboardInput } from '../../src/cli/context.ts';
import { FakeApi } from './fakes/api.ts';

export interface CliResult {
  readonly exitCode: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** A command line with a fake cluster behind it. */
export class TestCli {
  readonly api = new FakeApi();
  readonly env: Record<string, string | undefined> = {};
  readonly hosts: string[] = [];
  stdin = '';
  cwd = '/nowhere';
  home = '/home/user';
  isTty = false;
  isInputTty = false;
  color = false;
  executable: string | null = null;
  startNode: CliEnv['startNode'] = () => Promise.reject(new Error('no daemon in this test'));
  startBackground: CliEnv['startBackground'] = () => {
    throw new Error('no daemon in this test');
  };
  /** What commands that talk to a task read. */
  typing: KeyboardInput = {
    input: (async function* () {})(),
    isTty: false,
    size: () => null,
    onResize: () => {},
    setRaw: () => {},
    close: () => {},
  };
  readonly takenPorts = new Set<number>();
  /** Sees what is printed on stdout as it is. */
  onOutput: (text: string) => void = () => {};
  onBytes: (bytes: Buffer) => void = () => {};
  readonly interrupt = new AbortController();

  /** Answers of the daemon's engine; without a replacement there is none. */
  askEngine: (path: string, headers: Readonly<Record<string, string>>) => { status: number; body: unknown } =
    () => ({ status: 503, body: null });

  /** The outside world that commands see; `write` takes what they print. */
  cliEnv(write: (stream: 'stdout' | 'stderr', text: string | Uint8Array) => void = () => {}): CliEnv {
    return {
      terminal: {
        stdout: { write: (text) => write('stdout', text) },
        stderr: { write: (text) => write('stderr', text) },
        isTty: this.isTty,
        isInputTty: this.isInputTty,
        columns: 100,
        color: this.color,
      },
      env: this.env,
      cwd: this.cwd,
      home: this.home,
      isRoot: false,
      clock: new HastyClock(this.api.nowMs + 60_000),
      version: '0.0.0-test',
      executable: this.executable,
      interrupt: this.interrupt.signal,
      connect: (endpoint) => {
        this.hosts.push(typeof endpoint === 'string' ? endpoint : endpoint.host);
        return this.api;
      },
      queryEngine: (_host, path, headers) => Promise.resolve(this.askEngine(path, headers)),
      dial: () => Promise.reject(new Error('the test has no remote daemon')),
      startNode: this.startNode,
      startBackground: this.startBackground,
      readStdin: async () => Buffer.from(this.stdin),
      openStdio: () => ({ input: Readable.from([]), output: new PassThrough() }),
      sshSettings: () => ({ connectMs: 1_000, prompts: 'forbidden' }),
      openKeyboard: () => this.typing,
      readLine: async () => this.stdin.split('\n')[0] ?? '',
      isPortFree: async (port) => !this.takenPorts.has(port),
      isPortOpen: async () => true,
    };
  }

  /** Runs `swarmd ...args`. Time passes by itself: every timer fires at once. */
  async run(...args: readonly string[]): Promise<CliResult> {
    const printed = { stdout: '', stderr: '' };
    const cliEnv = this.cliEnv((stream, text) => {
      printed[stream] += textOf(text);
      if (stream === 'stdout') this.onOutput(textOf(text));
      if (stream === 'stdout') this.onBytes(Buffer.from(text));
    });
    const exitCode = await main(['node', 'swarmd', ...args], cliEnv);
    return { exitCode, ...printed };
  }
}

function textOf(text: string | Uint8Array): string {
  return typeof text === 'string' ? text : Buffer.from(text).toString('utf8');
}

/** A clock on which waiting takes no time: a timer moves it to its end. */
class HastyClock extends ManualClock {
  override setTimer(delayMs: number, callback: () => void): { cancel(): void } {
    const timer = super.setTimer(delayMs, callback);
    setImmediate(() => this.advance(delayMs));
    return timer;
  }
}
