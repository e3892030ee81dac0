/**
 * Runs seeds on a pool of processes. Runs are independent, so their order does not matter; a process that dies fails
 * the whole job.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { BrokenVariant } from './broken.ts';
import type { FaultKind } from './draws.ts';
import type { MutantName } from './mix/mutants/all.ts';
import { simulate, type SimulationOptions, type SimulationResult } from './simulation.ts';

/** The settings common to all seeds. Null leaves a choice to the seed. */
export interface SeedJob {
  readonly events: number;
  readonly mix: boolean;
  readonly broken: BrokenVariant | null;
  readonly stake: MutantName | null;
  readonly faults: readonly FaultKind[] | null;
  readonly managers: number | null;
  readonly workers: number | null;
}

export function optionsOf(
  seed: number,
  { events, mix, broken, stake, faults, managers, workers }: SeedJob,
): SimulationOptions {
  const draws = {
    ...(faults === null ? {} : { faults: new Set(faults) }),
    ...(managers === null ? {} : { managers }),
    ...(workers === null ? {} : { workers }),
  };
  return { seed, events, mix, broken, stake, draws };
}

/**
 * Runs `count` seeds from `first` in `processes` processes. `take` receives each result, and returns whether to
 * continue.
 */
export async function runSeeds(
  first: number,
  count: number,
  job: SeedJob,
  processes: number,
  take: (result: SimulationResult) => boolean,
): Promise<void> {
  let next = first;
  let shouldContinue = true;
  const more = (): number | null => (shouldContinue && next < first + count ? next++ : null);
  const ended = (result: SimulationResult): void => {
    shouldContinue = take(result) && shouldContinue;
  };
  if (processes <= 1) {
    for (let seed = more(); seed !== null; seed = more()) ended(await simulate(optionsOf(seed, job)));
    return;
  }
  await Promise.all(Array.from({ length: processes }, () => runInProcess(job, more, ended)));
}

async function runInProcess(
  job: SeedJob,
  more: () => number | null,
  ended: (result: SimulationResult) => void,
): Promise<void> {
  const child = fork(fileURLToPath(new URL('seed-worker.ts', import.meta.url)), [JSON.stringify(job)], {
    execArgv: ['--min-semi-space-size=32'],
  });
  try {
    for (let seed = more(); seed !== null; seed = more()) ended(await runSeed(child, seed));
  } finally {
    child.disconnect();
  }
}

function runSeed(child: ChildProcess, seed: number): Promise<SimulationResult> {
  return new Promise((resolve, reject) => {
    const onExit = (code: number | null): void =>
      reject(new Error(`the process that ran seed ${seed} ended with ${code}`));
    child.once('exit', onExit);
    child.once('message', (result) => {
      child.off('exit', onExit);
      resolve(result as SimulationResult);
    });
    child.send(seed);
  });
}
