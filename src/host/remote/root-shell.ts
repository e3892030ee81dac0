/** Runs scripts as root on one host: this machine, or another over a single ssh connection (ControlMaster). */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { failedPrecondition, SwarmdError } from '../../base/errors.ts';
import { isConnectionLost, type Launcher, Session } from './session.ts';
import type { SshAddress } from './ssh-address.ts';
import { SSH_CONNECT_MS, type SshSettings, sshLauncher } from './ssh.ts';

/** Timeout for a script that only inspects a host. */
export const INSPECT_MS = 60_000;

/** A directory whose path fits into a socket's address and contains nothing that ssh would expand. */
const PLAIN_DIRECTORY = /^[\w./-]{1,60}$/;

export interface RunOptions {
  readonly signal: AbortSignal;
  readonly timeoutMs?: number;
  /** Supplies the script's standard input once it runs. */
  readonly input?: () => Readable;
}

export class RootShell {
  /** Starts further root shells without authenticating again. */
  readonly launcher: Launcher;
  readonly close: () => void;

  private constructor(launcher: Launcher, close: () => void) {
    this.launcher = launcher;
    this.close = close;
  }

  /** Throws PERMISSION_DENIED unless the user is root or has passwordless sudo. A null `address` is this machine. */
  static async open(
    address: SshAddress | null,
    settings: SshSettings,
    signal: AbortSignal,
  ): Promise<RootShell> {
    const user =
      address === null
        ? new RootShell({ name: 'this machine', argv: ['sh'], startMs: SSH_CONNECT_MS }, () => {})
        : await RootShell.#logIn(address, settings, signal);
    try {
      const check = 'if [ "$(id -u)" = 0 ]; then echo root; elif sudo -n sh -c :; then echo sudo; fi';
      const access = (await user.run(check, { signal })).trim();
      if (access === 'root') return user;
      const { name, argv } = user.launcher;
      if (access !== 'sudo')
        throw new SwarmdError(
          'PERMISSION_DENIED',
          `root access to ${name} is required; use root or a user with passwordless sudo`,
        );
      const elevated = argv.toSpliced(-1, 0, 'sudo', '-n') as [string, ...string[]];
      return new RootShell({ ...user.launcher, argv: elevated }, user.close);
    } catch (error) {
      user.close();
      throw error;
    }
  }

  static async #logIn(address: SshAddress, settings: SshSettings, signal: AbortSignal): Promise<RootShell> {
    const directory = mkdtempSync(join(PLAIN_DIRECTORY.test(tmpdir()) ? tmpdir() : '/tmp', 'swarmd-ssh-'));
    const removeDirectory = (): void => rmSync(directory, { recursive: true, force: true });
    const path = `ControlPath=${join(directory, 's')}`;
    try {
      // The master lasts as long as its input is open, so it ends even if this process is killed.
      const launcher = sshLauncher(address, settings, [path, 'ControlMaster=yes', 'ControlPersist=no']);
      const master = await Session.start(launcher, 'cat >/dev/null', signal);
      return new RootShell(sshLauncher(address, settings, [path, 'ControlMaster=no']), () => {
        // In this order, because ssh removes its socket as it exits, and a removal that races with it gives up.
        removeDirectory();
        master.kill();
      });
    } catch (error) {
      removeDirectory();
      throw error;
    }
  }

  get name(): string {
    return this.launcher.name;
  }

  /** Returns the script's output. If it fails, throws FAILED_PRECONDITION with its error output. */
  async run(script: string, { signal, timeoutMs = INSPECT_MS, input }: RunOptions): Promise<string> {
    const session = await Session.start(this.launcher, script, signal);
    // The script detects incomplete input by its checksum.
    if (input !== undefined) pipeline(input(), session.input).catch(() => {});
    else session.input.end();
    const timeout = new SwarmdError('TIMEOUT', `${this.name} did not finish a step in ${timeoutMs / 1000} s`);
    const result = await session.within(session.collect(), timeoutMs, timeout, signal);
    if (result.status === 0) return result.output;
    signal.throwIfAborted();
    if (isConnectionLost(result))
      throw new SwarmdError(
        'UNAVAILABLE',
        `the connection to ${this.name} was lost\n${result.errors}`.trim(),
      );
    throw failedPrecondition(`${this.name}: ${result.errors || `exit status ${result.status}`}`);
  }
}
