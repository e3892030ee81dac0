/**
 * What a machine that stalls costs, in swarmd and in Swarm mode at the same time. Needs root, an engine and PostgreSQL.
 * docs/internals/measurements/failures.md has the method.
 *
 * `npm run bench -- stalls [--executable FILE] [--only swarmd|swarm]` with one of:
 * - `[--cells 'freeze-leader-5,cut-*-20,death-*']`
 * - `--mode overload [--minutes 20] [--load 80]`
 * - `--mode flapping [--minutes 10]`
 *
 * Exits with 1 if a trial could not be measured.
 */
import { matchesGlob, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { swarmdCommand } from '../../test/support/swarmd-command.ts';
import { canRunEngine, endOnSignals } from '../lib/bed.ts';
import { print, printHeading, printTable } from '../lib/results.ts';
import { type Cluster, startCluster, type System, SYSTEMS } from './cluster.ts';
import { COLUMNS, type Outcome, runTrial, type Trial } from './trial.ts';
import { flapping, overload, TABLE } from './trials.ts';
import { startWorkload } from './workload.ts';

const { values } = parseArgs({
  options: {
    mode: { type: 'string', default: 'table' },
    cells: { type: 'string', default: '*' },
    minutes: { type: 'string' },
    load: { type: 'string', default: '80' },
    executable: { type: 'string' },
    only: { type: 'string' },
  },
});
const command = values.executable === undefined ? swarmdCommand : [resolve(values.executable)];
const systems = SYSTEMS.filter((system) => system === (values.only ?? system));
if (systems.length === 0) throw new Error('--only must be swarmd or swarm');

function positive(text: string): number {
  if (!(Number(text) > 0)) throw new Error(`"${text}" is not a positive number`);
  return Number(text);
}

function chosenTrials(): Trial[] {
  const { mode, minutes, load, cells } = values;
  if (mode === 'flapping') return [flapping(positive(minutes ?? '10'))];
  if (mode === 'overload') return [overload(positive(minutes ?? '20'), positive(load), systems.length)];
  if (mode !== 'table') throw new Error('--mode must be table, overload or flapping');
  return cells.split(',').flatMap((pattern) => {
    const matching = TABLE.filter(({ name }) => matchesGlob(name, pattern));
    if (matching.length === 0) throw new Error(`no cell matches "${pattern}"; example: freeze-leader-5`);
    return matching;
  });
}

/** The clusters that are fit for another trial. */
const clusters = new Map<System, Cluster>();

async function measure(system: System, trial: Trial): Promise<Outcome> {
  try {
    let cluster = clusters.get(system);
    if (cluster === undefined) {
      cluster = await startCluster(system, command);
      clusters.set(system, cluster);
      await startWorkload(cluster);
    }
    return await runTrial(cluster, trial);
  } catch (error) {
    process.exitCode = 1;
    return { cells: COLUMNS.map(() => '?').with(-1, String(error)), hasSettled: false };
  }
}

const trials = chosenTrials();
if (!canRunEngine('nothing is measured')) process.exit(1);
endOnSignals();
printHeading('stalls: 3 managers and 2 workers, with default settings');
const heading = ['trial', 'system', ...COLUMNS];
const rows: string[][] = [];
print(heading.join(' | '));
for (const trial of trials) {
  // Removing a cluster blocks this process, so it waits until the other cluster's fault is over.
  const outcomes = await Promise.all(
    systems.map(async (system) => ({ system, ...(await measure(system, trial)) })),
  );
  for (const { system, cells, hasSettled } of outcomes) {
    const row = [trial.name, system, ...cells];
    rows.push(row);
    print(row.join(' | '));
    if (hasSettled && trial.isFatal !== true) continue;
    clusters.get(system)?.bed.remove();
    clusters.delete(system);
  }
}
print();
printTable([heading, ...rows]);
// The exit handlers remove the clusters.
process.exit();
