/** Monitors the kernel with `ip monitor` and `nft monitor`. A tool that exits is restarted, unless it is not installed. */
import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import type { Clock, Timer } from '../../../base/clock.ts';
import { systemErrorCode } from '../../../base/errors.ts';
import { SYSTEM_ENVIRONMENT } from '../commands.ts';
import type { KernelEvent, KernelMonitor } from '../monitor.ts';
import { ROUTE_PROTOCOL } from '../../plan/routes.ts';

const RESTART_MS = 1_000;

const MONITORS = [
  // Routes are not monitored: one is deleted with every task. The periodic check finds those that others deleted.
  ['ip', '-o', 'monitor', 'link', 'rule'],
  // Only table deletions are monitored; the periodic check verifies the contents.
  ['nft', 'monitor', 'destroy', 'tables'],
] as const;

/** Parses one line of monitor output; null if it is irrelevant. */
export function parseKernelEvent(line: string): KernelEvent | null {
  const deleted = /^Deleted .*(\b(sw|vx)\d+: <| proto (\w+))/.exec(line);
  if (deleted !== null) {
    return deleted[3] === undefined || deleted[3] === String(ROUTE_PROTOCOL) ? { kind: 'drift' } : null;
  }
  if (/^delete table \w+ swarmd$/.test(line)) return { kind: 'drift' };
  const port = /^\d+: ([^:@\s]+)(@\S+)?: <.* master (sw\d+) /.exec(line);
  if (port === null || port[1] === undefined || port[3] === undefined || /^vx\d+$/.test(port[1])) return null;
  return { kind: 'port', device: port[1], bridge: port[3] };
}

export class IprouteMonitor implements KernelMonitor {
  readonly #clock: Clock;
  readonly #listener: (event: KernelEvent) => void;
  readonly #children = new Map<string, ChildProcess>();
  readonly #timers = new Map<string, Timer>();
  #closed = false;

  constructor(clock: Clock, listener: (event: KernelEvent) => void) {
    this.#clock = clock;
    this.#listener = listener;
    for (const argv of MONITORS) this.#start(argv);
  }

  async close(): Promise<void> {
    this.#closed = true;
    for (const timer of this.#timers.values()) timer.cancel();
    const exits = [...this.#children.values()].map((child) => {
      const { promise, resolve } = Promise.withResolvers<void>();
      child.once('close', () => resolve());
      child.kill('SIGKILL');
      return promise;
    });
    await Promise.all(exits);
  }

  #start([command, ...args]: readonly [string, ...string[]]): void {
    const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'ignore'], env: SYSTEM_ENVIRONMENT });
    this.#children.set(command, child);
    createInterface({ input: child.stdout }).on('line', (line) => {
      const event = parseKernelEvent(line);
      if (event !== null && !this.#closed) this.#listener(event);
    });
    let absent = false;
    child.once('error', (error) => {
      absent = systemErrorCode(error) === 'ENOENT';
      if (absent) this.#children.delete(command);
    });
    child.once('close', () => {
      this.#children.delete(command);
      if (this.#closed || absent) return;
      const timer = this.#clock.setTimer(RESTART_MS, () => this.#start([command, ...args]));
      this.#timers.set(command, timer);
    });
  }
}
