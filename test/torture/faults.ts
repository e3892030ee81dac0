/** The faults of a torture run and their expected outcomes. */
import { setTimeout as pause } from 'node:timers/promises';
import { type Random, randomBelow } from '../../src/base/random.ts';
import type { Daemon } from '../e2e/lib/daemon.ts';
import { type Cluster, cutOff } from './cluster.ts';

/** The context of a fault. */
export interface Scene {
  readonly cluster: Cluster;
  readonly random: Random;
  /** Index of the target daemon. */
  readonly index: number;
  readonly daemon: Daemon;
  /** Duration of the fault, in milliseconds. */
  readonly lengthMs: number;
  /** Records that the fault now affects `victims`. Called once. */
  begin(name: string, victims: readonly number[]): void;
  /** Counts an outcome. */
  count(what: string): void;
}

/** A fault that undoes its effects before it resolves; it rejects if the expected outcome does not occur. */
export interface Fault {
  readonly name: string;
  run(scene: Scene): Promise<void>;
}

/** Kills the process. */
export const killing: Fault = {
  name: 'kill',
  async run({ daemon, index, lengthMs, begin }) {
    begin('kill', [index]);
    await daemon.kill();
    await pause(lengthMs);
    await daemon.start('daemon');
  },
};

/** Suspends the process. */
export const stopping: Fault = {
  name: 'stop',
  async run({ daemon, index, lengthMs, begin }) {
    begin('stop', [index]);
    process.kill(daemon.pid, 'SIGSTOP');
    await pause(lengthMs);
    process.kill(daemon.pid, 'SIGCONT');
  },
};

/** Terminates the process gracefully. */
export const terminating: Fault = {
  name: 'term',
  async run({ daemon, index, lengthMs, begin }) {
    begin('term', [index]);
    const code = await daemon.stop();
    if (code !== 0) throw new Error(`${daemon.name} was asked to end: exit code ${code}\n${daemon.log()}`);
    await pause(lengthMs);
    await daemon.start('daemon');
  },
};

/** Partitions the host from all others. Needs hosts. */
export const partitioning: Fault = {
  name: 'partition',
  async run({ cluster, index, lengthMs, begin }) {
    begin('partition', [index]);
    if (cluster.bed !== null) await cutOff(cluster.bed, index, () => pause(lengthMs));
  },
};

/** One of `choices`. */
export function oneOf<T>(random: Random, choices: readonly T[]): T {
  return choices[randomBelow(random, choices.length)] as T;
}
