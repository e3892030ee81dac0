/**
 * Runs jobs concurrently, and adds more while processors are idle.
 *
 * Tests of real daemons spend much of their time waiting for heartbeats and grace periods, and the others only compute.
 * A fixed number at a time would either waste the waits or overload the machine.
 */
import { availableParallelism, cpus, getPriority } from 'node:os';
import { setInterval } from 'node:timers/promises';

const SAMPLE_MS = 500;
/** One more job starts after a sample in which this many processors were idle. */
const IDLE_CPUS_MIN = 0.4;

export interface PoolOptions {
  /** Jobs that run at a time however busy the machine is. */
  readonly jobsMin: number;
  readonly jobsMax: number;
  /** Periodic samples of the number of idle processors. */
  readonly idleCpus: AsyncIterable<number>;
}

/** Whether this run was started under `nice`. */
export const hasLowPriority: boolean = getPriority() > 0;

/**
 * The time that all processors together have been idle since the boot, or busy at a lower priority than this
 * run's.
 */
export function idleMs(): number {
  return cpus().reduce((sum, { times }) => sum + times.idle + (hasLowPriority ? 0 : times.nice), 0);
}

async function* sampleIdleCpus(): AsyncGenerator<number> {
  let before = idleMs();
  for await (const _ of setInterval(SAMPLE_MS, null, { ref: false })) {
    const now = idleMs();
    yield (now - before) / SAMPLE_MS;
    before = now;
  }
}

function machineOptions(): PoolOptions {
  const jobsMin = Math.min(availableParallelism(), 4);
  return { jobsMin, jobsMax: jobsMin + 2, idleCpus: sampleIdleCpus() };
}

/**
 * Runs jobs that are sorted longest first, and resolves when all have finished. Idle processors get the shortest
 * ones, which are soon out of the way when a long job has ended its wait.
 */
export async function runPool(
  jobs: readonly (() => Promise<void>)[],
  { jobsMin, jobsMax, idleCpus }: PoolOptions = machineOptions(),
): Promise<void> {
  const queue = [...jobs];
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let running = 0;
  const start = (end: 'shift' | 'pop'): void => {
    const job = queue[end]();
    if (job !== undefined) {
      running++;
      job().then(() => {
        running--;
        if (end === 'shift' || running === 0) start('shift');
      }, reject);
    }
    if (running === 0) resolve();
  };
  const grow = async (): Promise<void> => {
    for await (const idle of idleCpus) {
      if (queue.length === 0) return;
      if (idle >= IDLE_CPUS_MIN && running < jobsMax) start('pop');
    }
  };
  for (let count = 0; count < jobsMin; count++) start('shift');
  grow().catch(reject);
  await promise;
}
