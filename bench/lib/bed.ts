/**
 * The environment of a benchmark: a private host (network namespace) with a container engine, or this machine without
 * one. `close`, or the exit of the process, removes everything started in it.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Daemon, type Place, plainPlace } from '../../test/e2e/lib/daemon.ts';
import { Engine } from '../../test/e2e/lib/engine.ts';
import { makeTestBed } from '../../test/e2e/lib/hosts.ts';
import { makeBusyboxImage } from '../../test/e2e/lib/images.ts';
import { execChecked } from '../../test/e2e/lib/processes.ts';
import { missingFor, thisMachine } from '../../test/support/needs.ts';
import { projectRoot } from '../../tools/imports/check.ts';
import { print } from './results.ts';

/** An environment to measure in. */
export interface BenchBed {
  readonly place: Place;
  /** The address that other nodes would use. */
  readonly address: string;
  /** Null where this machine cannot run one. */
  readonly engine: Engine | null;
  /** Creates a daemon without starting it; `close` stops it. */
  daemon(name: string): Daemon;
  /** Flags of `swarmd init` for this environment. */
  readonly initFlags: readonly string[];
  close(): void;
}

/** An environment with an engine. */
export type EngineBed = BenchBed & { readonly engine: Engine };

/** What this machine lacks to run an engine, one line each. */
export function engineNeeds(): string[] {
  return missingFor('hosts', thisMachine);
}

/** Whether this machine can run an engine; prints what is missing otherwise. */
export function canRunEngine(consequence: string): boolean {
  const missing = engineNeeds();
  if (missing.length === 0) return true;
  print(`NEEDS root and a container engine that it can start itself: ${consequence}. Missing:`);
  for (const line of missing) print(`  - ${line}`);
  print();
  return false;
}

/** Exits on a signal through the exit handlers, which remove the environment. */
export function endOnSignals(): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.once(signal, () => process.exit(130));
}

/** One host with an engine that has the busybox image. */
export async function openEngineBed(): Promise<EngineBed> {
  endOnSignals();
  const bed = await makeTestBed({ hosts: 1 });
  const [host] = bed.hosts;
  if (host === undefined) throw new Error('the test bed has no host');
  const engine = new Engine(host);
  const flags = ['--engine-host', `unix://${engine.socketPath}`];
  const daemons = daemonMaker(host, bed.directory);
  const close = (): void => {
    daemons.destroy();
    bed.remove();
  };
  try {
    await engine.start();
    await makeBusyboxImage(engine);
  } catch (error) {
    close();
    throw error;
  }
  const initFlags = initFlagsAt(host.address, flags);
  return { place: host, address: host.address, engine, daemon: daemons.make, initFlags, close };
}

/** This machine as it is, without an engine. */
export function openPlainBed(): BenchBed {
  endOnSignals();
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-bench-'));
  const daemons = daemonMaker(plainPlace(directory), directory);
  const close = (): void => {
    process.off('exit', close);
    daemons.destroy();
    rmSync(directory, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
  };
  process.on('exit', close);
  const initFlags = [
    '--listen-addr',
    '127.0.0.1:0',
    '--advertise-addr',
    '127.0.0.1',
    '--engine-host',
    'none',
  ];
  return {
    place: plainPlace(directory),
    address: '127.0.0.1',
    engine: null,
    daemon: daemons.make,
    initFlags,
    close,
  };
}

function initFlagsAt(address: string, flags: readonly string[]): string[] {
  return ['--listen-addr', `${address}:12377`, '--advertise-addr', address, ...flags];
}

/** A daemon factory with a private compile cache, so that the caller's cache does not affect the results. */
function daemonMaker(
  place: Place,
  directory: string,
): { make: (name: string) => Daemon; destroy: () => void } {
  const daemons: Daemon[] = [];
  return {
    make: (name) => {
      const daemon = new Daemon(place, name, { env: { XDG_CACHE_HOME: join(directory, 'cache') } });
      daemons.push(daemon);
      return daemon;
    },
    destroy: () => {
      for (const daemon of daemons) daemon.destroy();
    },
  };
}

/** Removes the compiled code that daemons and commands of the bed keep between runs. */
export function forgetCompiledCode(bed: BenchBed): void {
  for (const directory of [bed.place.directory, join(bed.place.directory, '..')])
    rmSync(join(directory, 'cache'), { recursive: true, force: true });
}

/** Process id of the engine's daemon, or of its containerd. */
export function enginePid(engine: Engine, which: 'dockerd' | 'containerd'): number {
  const file = which === 'dockerd' ? 'engine/pid' : 'engine/exec/containerd/containerd.pid';
  return Number(readFileSync(join(engine.host.directory, file), 'utf8').trim());
}

/** Builds the executable in a directory, and returns its path. */
export async function buildExecutable(directory: string, tree = projectRoot): Promise<string> {
  const build = [join(tree, 'tools/dist/main.ts'), '--arch', process.arch, '--only', 'binary'];
  return (await execChecked([process.execPath, ...build, '--out', directory], { timeoutMs: 300_000 })).trim();
}
