/** A child process that simulates each seed that it receives, and responds with the result. */
import { optionsOf, type SeedJob } from './seed-pool.ts';
import { simulate } from './simulation.ts';

const job = JSON.parse(process.argv[2] ?? '') as SeedJob;
// The parent decides when this process exits.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => {});
process.on('message', (seed) => {
  void simulate(optionsOf(seed as number, job)).then((result) => process.send?.(result));
});
