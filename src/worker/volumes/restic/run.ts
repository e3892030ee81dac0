/** One run of restic. Its output is handled line by line, and it has ended when the promise settles. */
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { onAbort } from '../../../base/abort.ts';
import type { Clock } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import { usableMemoryBytes } from '../../../system/host-memory.ts';
import { CONFINED, confinedCommand, EXIT_UNAVAILABLE, type Needs } from './confine.ts';
import { EXIT_INCOMPLETE, Failures, type RetryPolicy } from './failures.ts';

/** For an interrupted restic to remove its lock. */
const STOP_GRACE_MS = 2_000;
const SETUP_MS_MAX = 60_000;
/** A server that is sold with 2 GB reports a little less, and does not count as small. */
const SMALL_HOST_BYTES = 1.5 * 1024 ** 3;

export interface Run {
  readonly program: string | null;
  readonly root: string;
  readonly needs: readonly Needs[];
  /** What errors start with. */
  readonly name: string;
  readonly secrets: readonly string[];
  readonly retryPolicy?: RetryPolicy | undefined;
  /** It takes no lock, so it can be killed at once. */
  readonly isReader?: boolean;
  /** Ends it after a line of output. That is a success unless it has written to its standard error. */
  readonly isEnough?: ((line: string) => boolean) | undefined;
  /** Whether a backup may lack these files. */
  readonly mayLack?: ((paths: Iterable<string>) => Promise<boolean>) | undefined;
  /** Gets restic's output instead of `onLine`. */
  readonly output?: NodeJS.WritableStream | undefined;
  readonly onLine?: ((line: string) => void) | undefined;
}

/**
 * On a small host, restic trades speed for memory. It has buffers and a compressor for each CPU, and the packs that
 * it uploads wait in its /tmp, which is in memory.
 */
export function memoryNeeds(hostBytes: number): Needs {
  if (hostBytes > SMALL_HOST_BYTES) return {};
  return { env: { GOGC: '20', GOMAXPROCS: '1', RESTIC_PACK_SIZE: '4' } };
}

/** Rejects unless the program runs under a root of its own. */
export function requireConfinement(
  program: string | null,
  root: string,
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  return runRestic(
    { program, root, needs: [{ args: ['version'] }], name: program ?? 'sh', secrets: [] },
    clock,
    signal,
  );
}

export async function runRestic(run: Run, clock: Clock, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  const { argv, env } = confinedCommand(run.program, run.root, [
    memoryNeeds(usableMemoryBytes()),
    ...run.needs,
    { hasRawOutput: run.output !== undefined },
  ]);
  const child = spawn(argv[0], argv.slice(1), {
    env,
    cwd: '/',
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe', run.output ? 'pipe' : 'ignore'],
  }) as ChildProcessByStdio<null, Readable, Readable>;
  const failures = new Failures(run.secrets, run.retryPolicy ?? 'once-working', clock.monotonicMs());
  const { pid } = child;
  if (pid === undefined) {
    failures.add(errorMessage((await once(child, 'error'))[0]), clock.monotonicMs());
    throw failures.toError(run.name, 1, false);
  }
  let wasConfined = false;
  let isStopping = false;
  let exit: number | string | undefined;
  let [wasEnough, isSilent] = [false, true];
  const end = (): void => {
    if (child.exitCode === null && child.signalCode === null) process.kill(-pid, 'SIGKILL');
  };
  const kill = (): void => {
    end();
    for (const stream of child.stdio) stream?.destroy();
  };
  let timer = clock.setTimer(SETUP_MS_MAX, () => {
    failures.add('a file system does not answer', clock.monotonicMs());
    exit = EXIT_UNAVAILABLE;
    kill();
  });
  const stop = (): void => {
    if (isStopping) return;
    isStopping = true;
    timer.cancel();
    timer = clock.setTimer(wasConfined && !run.isReader ? STOP_GRACE_MS : 0, kill);
    if (wasConfined) child.kill('SIGINT');
  };
  let rawChunks = 0;
  child.stdio[3]?.on('data', () => failures.addOutput(String(++rawChunks)));
  if (run.output) child.stdio[3]?.pipe(run.output, { end: false });
  createInterface(child.stdout).on('line', (line) => {
    if (isStopping) return;
    if (wasConfined) {
      failures.addOutput(line);
      wasEnough ||= run.isEnough?.(line) === true;
      if (wasEnough) end();
      return run.onLine?.(line);
    }
    wasConfined = line === CONFINED;
    if (wasConfined) timer.cancel();
  });
  createInterface(child.stderr).on('line', (line) => {
    isSilent = false;
    failures.add(line, clock.monotonicMs());
    if (failures.isHopeless) stop();
  });
  using _listener = onAbort(signal, stop);
  await once(child, 'close');
  timer.cancel();
  signal.throwIfAborted();
  if (wasEnough && isSilent && child.signalCode !== null) return;
  exit ??= child.signalCode ?? child.exitCode ?? 1;
  if (exit === EXIT_INCOMPLETE && failures.files !== null && (await run.mayLack?.(failures.files))) exit = 0;
  if (exit !== 0 || isStopping) throw failures.toError(run.name, exit, wasConfined);
}
