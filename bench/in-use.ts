/**
 * Memory of a manager in use, by process.
 *
 * `npm run bench -- in-use [--rounds 10]`. Builds the executable, unless SWARMD_TEST_BINARY names one. Needs
 * root, an engine and restic. Cleans up after itself.
 */
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { buildExecutable } from './lib/bed.ts';
import { measureUsage, missingForUsage } from './lib/node-in-use.ts';
import { type ProcessMemory, total } from './lib/node-memory.ts';
import { print, printHeading, printTable } from './lib/results.ts';

function row(name: string, processes: readonly ProcessMemory[]): string[] {
  const keys = ['pssMiB', 'rssMiB', 'anonymousMiB'] as const;
  return [name, ...keys.map((key) => total(processes, key).toFixed(1))];
}

const rounds = Number(parseArgs({ options: { rounds: { type: 'string', default: '10' } } }).values.rounds);
const missing = missingForUsage();
if (!Number.isInteger(rounds) || rounds < 2) missing.push('a whole number of --rounds, at least 2');
if (missing.length > 0) {
  print(`NEEDS ${missing.join('; ')}`);
  process.exit(2);
}
using directory = mkdtempDisposableSync(join(tmpdir(), 'swarmd-in-use-'));
const executable = process.env['SWARMD_TEST_BINARY'] || (await buildExecutable(directory.path));
printHeading(`a manager in use: ${rounds} rounds`);
const { inUse, backup, rested, daemonCpuSeconds } = await measureUsage(executable, rounds);
const phases = { 'in use': inUse, 'peak of a backup': backup, 'after 30 s of rest': rested };
printTable([
  ['MiB', 'PSS', 'RSS', 'anonymous'],
  ...Object.entries(phases).flatMap(([phase, processes]) => [
    row(phase, processes),
    ...Map.groupBy(processes, ({ name }) => name)
      .entries()
      .map(([name, same]) => row(`  ${name}`, same)),
  ]),
]);
print(`CPU time of the daemon: ${daemonCpuSeconds.toFixed(1)} s`);
